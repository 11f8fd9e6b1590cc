import { now, sleep } from "./clock.js";

const FIRST_MS = 250;
const LONGEST_MS = 30_000;
/** Work that has run this long had recovered, so its next failure is a first one. */
const HEALTHY_MS = 60_000;

/** The pauses between the runs of an app's work that keeps failing. */
export class Backoff {
  #failures = 0;
  #resumed = now();

  /** Counts a failure, and returns how many there were in a row. */
  failed(): number {
    if (now() - this.#resumed > HEALTHY_MS) {
      this.#failures = 0;
    }
    return ++this.#failures;
  }

  /** Ends early if the signal aborts. */
  async pause(signal: AbortSignal): Promise<void> {
    const ms = Math.min(FIRST_MS * 2 ** (this.#failures - 1), LONGEST_MS);
    await sleep((ms * (1 + Math.random())) / 2, signal);
    this.#resumed = now();
  }
}
