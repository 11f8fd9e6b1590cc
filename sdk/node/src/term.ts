import { now, sleep } from "./clock.js";
import { TermEnded } from "./errors.js";
import type { Term } from "./types.js";

/** Timers stand still while the machine sleeps, so we read the clock this often. */
const LOOK_MS = 250;

type Grant = Pick<Term, "epoch"> & Partial<Term>;

/** Each look at the term reads the clock, because work may resume before a timer. */
export class HeldTerm<State> implements Term<State> {
  readonly #controller = new AbortController();
  readonly epoch: number;
  readonly slot: number;
  readonly partition: number;
  state: State | undefined;
  #until: number;

  constructor(grant: Grant, until: number) {
    this.epoch = grant.epoch;
    this.slot = grant.slot ?? 0;
    this.partition = grant.partition ?? 0;
    this.state = grant.state as State | undefined;
    this.#until = until;
  }

  get signal(): AbortSignal {
    this.right();
    return this.#controller.signal;
  }

  check(): void {
    this.signal.throwIfAborted();
  }

  right(): number {
    return this.rightAt(now());
  }

  rightAt(time: number): number {
    const left = this.#until - time;
    if (left <= 0 && !this.#controller.signal.aborted) {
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
    this.#controller.abort(reason);
  }
}

/**
 * Ends terms in time, whatever the renewals wait for. A term that joins them
 * must have a right of at least `shortestMs`.
 */
export async function guard(
  terms: () => HeldTerm<unknown>[],
  signal: AbortSignal,
  shortestMs = LOOK_MS,
): Promise<void> {
  while (!signal.aborted) {
    const time = now();
    const rights = terms().map((term) => term.rightAt(time) || LOOK_MS);
    await sleep(Math.min(LOOK_MS, shortestMs, ...rights), signal);
  }
}

/** Node's own functions wrap the reason of a signal. */
export function unwrapped(error: unknown, term: Term): unknown {
  const cause =
    error instanceof Error && error.name == "AbortError" && error.cause;
  return cause && cause === term.signal.reason ? cause : error;
}
