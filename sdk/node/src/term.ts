import { now } from "./clock.js";
import { TermEnded } from "./errors.js";
import type { Term } from "./types.js";

/** A baton or a partition in a relay's answer. */
export interface Grant extends Partial<Pick<Term, "slot" | "partition">> {
  epoch: number;
  state?: unknown;
  stateBytes?: number;
  yieldMs?: number;
}

/** Each look at the term reads the clock, because work may resume before a timer. */
export class HeldTerm implements Term {
  readonly #controller = new AbortController();
  readonly epoch: number;
  readonly slot: number;
  readonly partition: number;
  state: unknown;
  #until: number;

  constructor(grant: Grant, until: number) {
    this.epoch = grant.epoch;
    this.slot = grant.slot ?? 0;
    this.partition = grant.partition ?? 0;
    this.state = grant.state;
    this.#until = until;
  }

  get signal(): AbortSignal {
    this.right();
    return this.#controller.signal;
  }

  check(): void {
    this.signal.throwIfAborted();
  }

  /** `time` lets thousands of terms share one reading of the clock. */
  right(time = now()): number {
    const left = this.#until - time;
    if (left <= 0 && !this.#controller.signal.aborted) {
      this.#controller.abort(new TermEnded("expired"));
    }
    return this.#controller.signal.aborted ? 0 : left;
  }

  /** An earlier right holds even if a later answer gives less. */
  extend(until: number): void {
    this.#until = Math.max(this.#until, until);
  }

  /** An expiry that no timer has noticed yet stays the reason. */
  end(reason: unknown): void {
    this.right();
    this.#controller.abort(reason);
  }
}

/** Node's own functions wrap the reason of a signal. */
export function unwrapped(error: unknown, term: Term): unknown {
  const cause =
    error instanceof Error && error.name == "AbortError" && error.cause;
  return cause && cause === term.signal.reason ? cause : error;
}
