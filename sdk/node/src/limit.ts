import { now } from "./clock.js";
import { BatonError, messageOf } from "./errors.js";
import type { Relays } from "./relays.js";

/**
 * Limits one call's wait for a baton. Only an answer tells a held baton from a
 * free one, so the limit cuts no request short. After it, each relay gets one
 * more attempt.
 */
export class WaitLimit {
  readonly #end: number;
  #attemptsLeft: number;

  constructor(relays: Relays, waitMs = Infinity) {
    if (typeof waitMs != "number" || !(waitMs >= 0)) {
      throw new RangeError(`expected a waitMs of 0 or more, not ${waitMs}`);
    }
    this.#end = now() + waitMs;
    this.#attemptsLeft = relays.urls.length;
  }

  get leftMs(): number {
    return Math.max(Math.ceil(this.#end - now()), 0);
  }

  get hasGivenUp(): boolean {
    return this.#attemptsLeft < 0;
  }

  /** Counts an attempt that decided nothing, and throws after the last one. */
  failed(cause: unknown): void {
    if (!this.leftMs && --this.#attemptsLeft < 0) {
      const message = `Baton can't be reached: ${messageOf(cause)}`;
      throw new BatonError("UNAVAILABLE", message);
    }
  }
}
