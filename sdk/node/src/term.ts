import { now } from "./clock.js";
import { TermEnded } from "./errors.js";
import type { Term } from "./types.js";

/** Timers stand still while the machine sleeps, so we read the clock this often. */
const LOOK_MS = 250;

/** Each look at the term reads the clock, because work may resume before a timer. */
export class HeldTerm<State> implements Term<State> {
  readonly #controller = new AbortController();
  #until: number;
  #timer?: NodeJS.Timeout;

  constructor(
    readonly epoch: number,
    readonly slot: number,
    public state: State | undefined,
    until: number,
  ) {
    this.#until = until;
    this.#guard();
  }

  get signal(): AbortSignal {
    this.right();
    return this.#controller.signal;
  }

  check(): void {
    this.signal.throwIfAborted();
  }

  right(): number {
    const left = this.left();
    if (left <= 0) {
      this.end(new TermEnded("expired"));
    }
    return this.#controller.signal.aborted ? 0 : left;
  }

  /** The right also lasts while the work stops. */
  left(): number {
    return this.#until - now();
  }

  /** An earlier right holds even if a later answer gives less. */
  extend(until: number): void {
    this.#until = Math.max(this.#until, until);
  }

  end(reason: unknown): void {
    clearTimeout(this.#timer);
    this.#controller.abort(reason);
  }

  #guard(): void {
    const left = this.right();
    if (left) {
      this.#timer = setTimeout(() => this.#guard(), Math.min(left, LOOK_MS));
    }
  }
}
