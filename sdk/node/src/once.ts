// Drives a RunMachine. The job's lock is the baton of the group with its name.
import { setMaxListeners } from "node:events";

import { Candidate, checkMaxRun, type Claim, endOfWait } from "./candidate.js";
import { Driver } from "./driver.js";
import {
  BatonError,
  hasCode,
  messageOf,
  overrun,
  unreachable,
} from "./errors.js";
import { withOwnExit } from "./exit.js";
import {
  type JobAnswer,
  type RunAction,
  type RunEvent,
  RunMachine,
  type RunOutcome,
  type WorkEnd,
} from "./machine/run.js";
import type { Request } from "./machine/session.js";
import {
  checkKey,
  checkOptions,
  GENERATOR_MISTAKE,
  isGenerator,
  refusingGenerators,
} from "./mistakes.js";
import { holding, refuseIfNested, warnIfNested } from "./nesting.js";
import { keyFields } from "./period.js";
import type { Relays } from "./relays.js";
import { Route } from "./route.js";
import { checkTimes, JOBS_PATH, processName } from "./session.js";
import { type HeldTerm, isEndOf, unwrapped } from "./term.js";
import type { Job, OnceOptions, OnceResult, Run } from "./types.js";
import type { Fields } from "./wire.js";

const BACKOFF_MS = { usual: 5000, longest: 86_400_000 };
const SAFE_FORM = "once(job, options, work), with the work last,";
const INTERRUPTED = `the work returned after it was told to stop, and counts as finished. ${SAFE_FORM} counts that as a failed attempt`;

type Answer = JobAnswer & { key?: string; attempt?: number };

export interface Call<T> {
  job: string;
  options: OnceOptions;
  work: (run: Run) => T | Promise<T>;
  /** The work came last, so the call throws unless the work is done or skipped. */
  safe: boolean;
}

/** One call of `once`. */
export class Once<T> extends Driver<RunEvent, RunAction> {
  protected readonly machine: RunMachine;
  readonly #relays: Relays;
  readonly #call: Call<T>;
  readonly #claim: Claim;
  readonly #question: Fields;
  readonly #done = Promise.withResolvers<RunOutcome>();
  #route: Route;
  #pending?: AbortController;
  #isRelayOlder = false;
  #lock?: Candidate;
  #key = "";
  #attempt = 0;
  /** What the work has returned or thrown. */
  #value?: T;
  #thrown?: unknown;
  /** Of the last request, and of the last wait for the lock. */
  #requestError?: unknown;
  #lockError?: unknown;

  constructor(relays: Relays, call: Call<T>) {
    super();
    const { job, options, safe } = call;
    const { key, every, everyMs, timeZone, utcOffsetMs, ...others } = options;
    const { attempts, backoffMs, maxRunMs, skip, skipBusy, ...lock } = others;
    checkTimes(lock);
    checkMaxRun(maxRunMs);
    this.#relays = relays;
    this.#route = new Route(relays);
    this.#call = safe ? checked(call) : call;
    this.#claim = { ...lock, user: job };
    this.#question = {
      op: "begin",
      job,
      ...keyFields({ key, every, everyMs, timeZone, utcOffsetMs }),
      attempts,
      backoffMs: checkedBackoff(backoffMs),
      device: lock.device ?? processName(),
    };
    this.machine = new RunMachine({
      relays: relays.urls.length,
      timeoutMs: relays.timeoutMs,
      waitUntil: endOfWait(lock.waitMs),
      skip,
      skipBusy,
      safe,
    });
  }

  async run(): Promise<OnceResult<T>> {
    const { signal } = this.#claim;
    const stop = () => this.send({ type: "stop" });
    if (signal) {
      signal.throwIfAborted();
      setMaxListeners(0, signal);
      signal.addEventListener("abort", stop);
    }
    this.send({ type: "start" });
    const outcome = await this.#done.promise;
    signal?.removeEventListener("abort", stop);
    return this.#resultOf(outcome);
  }

  get #term(): HeldTerm {
    return this.#lock!.term!;
  }

  get #name(): string {
    return `the job ${this.#call.job} for ${this.#key}`;
  }

  #resultOf(outcome: RunOutcome): OnceResult<T> {
    const key = this.#key;
    switch (outcome) {
      case "succeeded":
        if (this.#lock!.stateRefusal && !this.#call.safe) {
          throw this.#lock!.stateRefusal;
        }
        this.#lock!.warnOfRefusedState();
        return { ran: true, status: "finished", key, value: this.#value as T };
      case "failed":
        this.#noteNoAttemptLeft();
        return { ran: false, status: outcome, key };
      case "finished":
      case "running":
        return { ran: false, status: outcome, key };
      case "threw":
      case "interrupted":
      case "overran":
        throw this.#errorOf(outcome);
      case "unrecorded": {
        const message = `the work has run, but its end isn't recorded: ${messageOf(this.#requestError)}`;
        const { code } = Object(this.#requestError);
        throw new BatonError("UNKNOWN", message, code);
      }
      case "held":
        throw this.#lock!.errorOf("held");
      case "unavailable":
        throw (
          this.#lockError ??
          unreachable(this.#requestError ?? "no relay has recorded the run")
        );
      case "refused":
        throw this.#lockError ?? this.#requestError;
      case "cancelled":
        throw this.#claim.signal?.reason;
    }
  }

  #errorOf(how: WorkEnd): unknown {
    if (how == "overran") {
      return overrun();
    }
    return how == "threw" ? this.#thrown : this.#term.ended.reason;
  }

  #noteNoAttemptLeft(): void {
    if (this.#call.safe) {
      const message = `${this.#name} has failed, and no attempt is left. To run it again, raise the option attempts`;
      throw new BatonError("FAILED", message);
    }
    const message = `no attempt is left. ${SAFE_FORM} throws in this case`;
    this.#relays.reportFailure(this.#name, new BatonError("FAILED", message));
  }

  protected perform(action: RunAction): void {
    switch (action.type) {
      case "ask":
        return void this.#request((signal) => this.#begin(signal));
      case "begin": {
        const { epoch } = this.#term;
        return void this.#request((signal) => this.#begin(signal, epoch));
      }
      case "lock":
        return void this.#takeLock(action.waitUntil);
      case "work":
        return void holding(this.#relays, this.#claim, () => this.#work());
      case "finish": {
        const finish = this.#conclude(action.how, true);
        return void this.#request(() =>
          this.#route.post(JOBS_PATH, finish, { waitMs: 0 }),
        );
      }
      case "unlock":
        this.#pending?.abort();
        return void this.#lock?.release();
      case "warn": {
        const { job } = this.#call;
        const message = `the job ${job}, key ${this.#key}: ${action.message ?? INTERRUPTED}`;
        return this.#relays.alert(message, { topic: `${job} ${action.code}` });
      }
      case "report":
        return this.#relays.report(this.#requestError);
      case "done":
        this.#pending?.abort();
        this.#done.resolve(action.outcome);
    }
  }

  // Requests

  /** Makes one attempt, in place of a pending request. */
  async #request(
    post: (signal: AbortSignal) => Promise<Answer>,
  ): Promise<void> {
    this.#pending?.abort();
    const { signal } = (this.#pending = new AbortController());
    let event: RunEvent | undefined;
    while (!event && !signal.aborted) {
      try {
        const answer = await post(signal);
        this.#key = answer.key ?? this.#key;
        if (answer.status == "begun") {
          this.#attempt = answer.attempt!;
          // A term that has expired unnoticed ends now, before its work begins.
          this.#term.leftMs();
        }
        event = { ...answer, type: "answered" };
      } catch (error) {
        event = signal.aborted ? undefined : await this.#recover(error);
      }
    }
    if (event && !signal.aborted) {
      this.#pending = undefined;
      this.send(event);
    }
  }

  /** Returns no event for a rate limit, which doesn't count as an attempt. */
  async #recover(error: unknown): Promise<RunEvent | undefined> {
    // Relays before 0.6.0 don't say which of their limits pass.
    const insists = this.machine.state == "finishing" && hasCode(error, 429);
    const { failure, cause } = await this.#route.recover(error, insists);
    const isStale =
      cause instanceof BatonError && cause.status == "STALE_EPOCH";
    const holds = this.#lock?.term?.isHeld;
    this.#requestError = cause;
    return this.#route.waitsOut(error)
      ? undefined
      : { type: "failed", failure: isStale ? "stale" : failure, holds };
  }

  /** Without an epoch, it only reads. */
  async #begin(signal: AbortSignal, epoch?: number): Promise<Answer> {
    const { job, options } = this.#call;
    const post = <A>(fields: Fields, expects = '"status"') =>
      this.#route.post<A>(JOBS_PATH, fields, { waitMs: 0, expects, signal });
    const begin = { ...this.#question, epoch };
    if (!this.#isRelayOlder) {
      try {
        return await post(begin);
      } catch (error) {
        if (!hasCode(error, 400)) {
          throw error;
        }
      }
    }
    // Relays before 0.6.0 refuse the backoff, and never say `busy`.
    const answer = await post<Answer>({ ...begin, backoffMs: undefined });
    this.#isRelayOlder = true;
    if (options.backoffMs) {
      const message = "backoffMs has no effect until the relays are upgraded";
      this.#relays.alert(message, { quietMs: Infinity });
    }
    if (options.skipBusy && answer.status == "due") {
      const list = await post<{ jobs: Job[] }>({ op: "list", job }, '"jobs"');
      answer.busy = list.jobs[0]?.runs[0]?.outcome == "running";
    }
    return answer;
  }

  // The lock and the work

  async #takeLock(waitUntil: number): Promise<void> {
    const checkNesting = this.#call.safe ? refuseIfNested : warnIfNested;
    const how = { waitUntil, survivesBlocking: true };
    const lock = (this.#lock = new Candidate(this.#relays, this.#claim, how));
    let term;
    try {
      checkNesting(this.#relays, this.#claim);
      term = await lock.start();
    } catch (error) {
      this.#lockError = error;
      return this.send({ type: "unlocked", outcome: "refused" });
    }
    if (term?.leftMs()) {
      term.ended.addEventListener("abort", () => this.send({ type: "ended" }));
      this.#route = lock.route.fork();
      this.send({ type: "locked" });
    } else if (term) {
      void lock.release();
    }
    const outcome = await lock.done;
    if (outcome == "unavailable" || outcome == "refused") {
      this.#lockError = lock.errorOf(outcome);
    }
    this.send({ type: "unlocked", outcome });
  }

  /** Resolves when the work returns, or at the maximum run time. */
  async #work(): Promise<void> {
    const [lock, term] = [this.#lock!, this.#term];
    const { maxRunMs } = this.#call.options;
    const how = await new Promise<WorkEnd>((resolve) => {
      if (maxRunMs) {
        const finish = this.#finishRequest("overran");
        lock.limitRun(maxRunMs, () => resolve("overran"), [finish]);
      }
      void this.#callWork(term).then(resolve);
    });
    if (how != "overran") {
      lock.liftLimit();
    }
    // The session may have moved, and has a newer token.
    this.#route = lock.route.fork();
    this.send({ type: "returned", how });
  }

  async #callWork(term: HeldTerm): Promise<WorkEnd> {
    const { job, work, safe } = this.#call;
    const run = term.beginRun(this.#key, this.#attempt);
    const onExit = () => {
      const how = this.#judgeReturn();
      this.#conclude(how == "interrupted" && !safe ? "succeeded" : how, false);
    };
    try {
      this.#value = await withOwnExit(() => work(run), onExit);
      if (isGenerator(this.#value)) {
        this.#relays.alert(`the job ${job}: ${GENERATOR_MISTAKE}`);
      }
      return this.#judgeReturn();
    } catch (error) {
      term.noteFailure();
      this.#thrown = unwrapped(error, term);
      if (!term.hasOverrun) {
        return "threw";
      }
      if (!isEndOf(term, error)) {
        this.#relays.reportFailure(this.#name, error);
      }
      return "overran";
    }
  }

  /** Work that can't know of its term's end has run to completion. */
  #judgeReturn(): WorkEnd {
    const term = this.#term;
    if (term.hasOverrun) {
      return "overran";
    }
    const mayKnow = term.mayHaveSeenEnd || this.#claim.signal?.aborted;
    return mayKnow ? "interrupted" : "succeeded";
  }

  /** Returns the request for the record, which an exit sends from now on. */
  #conclude(how: WorkEnd, hasReturned: boolean): Request {
    const lock = this.#lock!;
    if (how == "succeeded" && !lock.record) {
      this.#term.noteSuccess();
    }
    lock.record ??= { finish: this.#finishRequest(how), hasReturned };
    return lock.record.finish;
  }

  #finishRequest(how: WorkEnd): Request {
    const { job } = this.#call;
    const { epoch } = this.#term;
    const error =
      how == "succeeded" ? undefined : messageOf(this.#errorOf(how));
    return { op: "finish", job, epoch, key: this.#key, error };
  }
}

function checked<T>(call: Call<T>): Call<T> {
  checkOptions("once", call.options);
  checkKey(call.options.key);
  return { ...call, work: refusingGenerators(call.work) };
}

function checkedBackoff(ms = BACKOFF_MS.usual): number {
  if (typeof ms != "number" || !(ms >= 0 && ms <= BACKOFF_MS.longest)) {
    throw new RangeError(`expected a backoffMs of up to a day, not ${ms}`);
  }
  return Math.ceil(ms);
}
