// The relay decides whether a job's key is due, and keeps the records. The lock
// is the baton of the group with the job's name.
import { now, sleep } from "./clock.js";
import { BatonError, HeldError, messageOf, passes } from "./errors.js";
import { withOwnExit } from "./exit.js";
import { lead } from "./lead.js";
import { WaitLimit } from "./limit.js";
import type { Relays } from "./relays.js";
import { Route } from "./route.js";
import { checkTimes, JOBS_PATH, processName } from "./session.js";
import { type HeldTerm, unwrapped } from "./term.js";
import type { LeadOptions, OnceOptions, OnceResult, Run } from "./types.js";
import type { Fields } from "./wire.js";

/** A waiting caller with `skip` asks about its key at these intervals. */
const ASK_MS = { first: 50, longest: 1000 };
/** A run's end is retried for so many of the client's timeouts, also without a right. */
const FINISH_TIMEOUTS = 6;

interface Answer {
  status: "finished" | "failed" | "running" | "due" | "begun";
  key: string;
  attempt: number;
}

function keyFields({ key, everyMs, utcOffsetMs }: OnceOptions): Fields {
  if (key == undefined && everyMs == undefined) {
    throw new TypeError("expected a key or everyMs");
  }
  if (key == undefined) {
    // The clock is read once, so that a long wait doesn't change the period.
    const time = new Date();
    utcOffsetMs ??= -60_000 * time.getTimezoneOffset();
    return { everyMs, utcOffsetMs, timeMs: time.getTime() };
  }
  // With `new Date()`, each replica would run the job under a key of its own.
  if (typeof key != "string" && !Number.isSafeInteger(key)) {
    throw new TypeError(
      `expected a key such as "2027-01-31" or 7, not ${key}; everyMs makes keys from the time`,
    );
  }
  return { everyMs, utcOffsetMs, key: `${key}` };
}

/** One call of `once`. */
export class Once<T> {
  readonly #relays: Relays;
  readonly #job: string;
  readonly #question: Fields;
  readonly #skips: boolean;
  readonly #limit: WaitLimit;
  readonly #lock: LeadOptions;

  constructor(relays: Relays, job: string, options: OnceOptions = {}) {
    const { key, everyMs, utcOffsetMs, attempts, skip, ...lock } = options;
    const which = keyFields({ key, everyMs, utcOffsetMs });
    const device = lock.device ?? processName();
    checkTimes(lock);
    this.#relays = relays;
    this.#job = job;
    this.#question = { op: "begin", job, ...which, attempts, device };
    this.#skips = Boolean(skip);
    this.#limit = new WaitLimit(relays, lock.waitMs);
    this.#lock = lock;
  }

  async run(work: (run: Run) => T | Promise<T>): Promise<OnceResult<T>> {
    let result;
    while (!result) {
      result = (await this.#ask()) ?? (await this.#contend(work));
    }
    if (result.status == "failed") {
      const error = new BatonError("FAILED", "no attempt is left");
      const what = `the job ${this.#job} for ${result.key}`;
      this.#relays.reportFailure(what, error);
    }
    return result;
  }

  /** Returns a result if this caller has nothing to run. It writes nothing. */
  async #ask(signal = this.#lock.signal) {
    return this.#resultOf(await this.#begin(signal));
  }

  #resultOf({ status, key }: Answer): OnceResult<T> | undefined {
    const isOver = status == "finished" || status == "failed";
    return isOver || (status == "running" && this.#skips)
      ? { ran: false, status, key }
      : undefined;
  }

  async #begin(signal?: AbortSignal, epoch?: number): Promise<Answer> {
    const route = new Route(this.#relays, signal);
    const attempt = { waitMs: 0, expects: '"status"' };
    for (;;) {
      try {
        return await route.post(
          JOBS_PATH,
          { ...this.#question, epoch },
          attempt,
        );
      } catch (error) {
        await route.retry(error);
        // With the lock, the wait is over, and the attempt may be recorded.
        if (!epoch) {
          this.#limit.failed(error);
        }
      }
    }
  }

  /** Takes the lock. Returns undefined if it was lost before the run began. */
  async #contend(work: (run: Run) => T | Promise<T>) {
    const { signal } = this.#lock;
    const [locking, waiting] = [new AbortController(), new AbortController()];
    const abort = () => locking.abort(signal?.reason);
    const locked = (term: HeldTerm) => {
      waiting.abort();
      return this.#attempt(term, work);
    };
    const ours = { user: this.#job, work: locked, signal: locking.signal };
    signal?.throwIfAborted();
    signal?.addEventListener("abort", abort);
    const skipped = this.#skips && this.#watch(waiting.signal, locking);
    try {
      return await lead(this.#relays, { ...this.#lock, ...ours }, this.#limit);
    } catch (error) {
      const isHeld = error instanceof HeldError && !waiting.signal.aborted;
      waiting.abort();
      const result = (await skipped) || (isHeld && (await this.#ask()));
      if (!result) {
        throw error;
      }
      return result;
    } finally {
      signal?.removeEventListener("abort", abort);
    }
  }

  /**
   * Replicas that start together all find the key due. This ends the wait of a
   * loser when the winner has begun.
   */
  async #watch(waiting: AbortSignal, locking: AbortController) {
    for (let ms = ASK_MS.first; !waiting.aborted; ms *= 2) {
      await sleep(Math.min(ms, ASK_MS.longest), waiting);
      try {
        const result = await this.#ask(waiting);
        if (result && !waiting.aborted) {
          locking.abort();
          return result;
        }
      } catch (error) {
        if (!waiting.aborted) {
          this.#relays.report(error);
        }
      }
    }
  }

  async #attempt(
    term: HeldTerm,
    work: (run: Run) => T | Promise<T>,
  ): Promise<OnceResult<T> | undefined> {
    let answer;
    try {
      answer = await this.#begin(term.signal, term.epoch);
      term.check();
    } catch (error) {
      if (term.right() && (error as BatonError).status != "STALE_EPOCH") {
        throw error;
      }
      return undefined;
    }
    const { status, key, attempt } = answer;
    if (status != "begun") {
      return this.#resultOf(answer);
    }
    let value: T;
    try {
      value = await withOwnExit(
        () => work(term.beginRun(key, attempt)),
        () => this.#conclude(term, { key }, false),
      );
    } catch (error) {
      await this.#finish(term, key, messageOf(unwrapped(error, term))).catch(
        (refusal) => this.#relays.report(refusal),
      );
      throw error;
    }
    await this.#finish(term, key);
    return { ran: true, status: "finished", key, value };
  }

  /** Returns the request for the record, which an exit sends from now on. */
  #conclude(term: HeldTerm, outcome: Fields, hasReturned: boolean): Fields {
    const { epoch } = term;
    const fields = { op: "finish", job: this.#job, epoch, ...outcome };
    term.finish = { fields, hasReturned };
    if (outcome.error == undefined) {
      term.noteSuccess();
    }
    return fields;
  }

  /** Without this record, another replica runs the key again. So no signal ends it. */
  async #finish(term: HeldTerm, key: string, error?: string): Promise<unknown> {
    const fields = this.#conclude(term, { key, error }, true);
    const end = now() + FINISH_TIMEOUTS * this.#relays.timeoutMs;
    for (;;) {
      try {
        return await term.holder.fork().call(JOBS_PATH, fields);
      } catch (refusal) {
        if (!passes(refusal) || (!term.isHeld && now() >= end)) {
          const { status = "UNAVAILABLE", code } = Object(refusal);
          const message = `the work has run, but its end isn't recorded: ${messageOf(refusal)}`;
          throw new BatonError(status, message, code);
        }
      }
    }
  }
}
