/* Gathers the requests for a step into one call. */
import { TIMER_MAX_MS } from "../host/limits.js";
import { steady } from "./time.js";

export class Steps {
  readonly #step: (now: number) => void;
  #due = false;
  #timer?: ReturnType<typeof setTimeout>;
  #timer_at = Infinity;

  /** Each step must ask again for the later ones that it needs. */
  constructor(step: (now: number) => void) {
    this.#step = step;
  }

  /** Takes a step at that time, or else soon. */
  wake(at?: number): void {
    if (!at && !this.#due) {
      this.#due = true;
      queueMicrotask(() => this.take());
    } else if (at && at < this.#timer_at) {
      this.#timer_at = at;
      clearTimeout(this.#timer);
      const ms = Math.min(at - steady(), TIMER_MAX_MS);
      this.#timer = setTimeout(() => this.take(), ms);
    }
  }

  take(): void {
    this.#due = false;
    this.#timer_at = Infinity;
    clearTimeout(this.#timer);
    this.#step(steady());
  }
}
