import { now } from "./clock.js";
import { BatonError, MAX_RUN, overrun, passes, TermEnded } from "./errors.js";
import type { Grant, Request, Result } from "./machine/session.js";
import type { Session } from "./session.js";
import type { Abortable, Run, Term } from "./types.js";
import { copyBytes, isBinary, isBlob } from "./values.js";
import type { Fields } from "./wire.js";

/** What a term needs of its driver. */
interface Holder {
  session: Session;
  handle: string;
  /** The fields that name the baton, slot or partition. */
  scope: Fields;
  /** Updates the term without the event loop. */
  catchUp?(): void;
}

/** Each look at the term reads the clock, because work may resume before a timer. */
export class HeldTerm implements Term {
  readonly #controller = new AbortController();
  readonly epoch: number;
  readonly slot: number;
  readonly partition: number;
  state: unknown;
  /** The end of the maximum run time. */
  deadline = Infinity;
  /** Counts the calls of `publish`. */
  publications = 0;
  /** An app that logs a term must not log the session's handle, so it is private. */
  readonly #holder: Holder;
  #until: number;
  #hadState: boolean;
  /** A last state is on its way, and would replace any later save. */
  #isStateFinal = false;
  #isFinished = false;
  #hasFailed = false;
  /** The work has taken the signal, or a call has shown it the term's end. */
  #isWatched = false;
  /** Only the run of a job has one. */
  #key?: string;

  constructor(holder: Holder, grant: Grant & Result & { until: number }) {
    this.#holder = holder;
    this.epoch = grant.epoch;
    this.slot = grant.slot ?? 0;
    this.partition = grant.partition ?? 0;
    this.state = grant.state;
    this.#hadState = grant.hadState || grant.state != undefined;
    this.#until = grant.until;
  }

  get signal(): AbortSignal {
    this.#isWatched = true;
    return this.ended;
  }

  check(): void {
    if (!this.right()) {
      throw this.#controller.signal.reason;
    }
  }

  right(): number {
    const leftMs = this.leftMs();
    this.#isWatched ||= !leftMs;
    return leftMs;
  }

  /** `signal` for the library, whose looks don't count as the work's. */
  get ended(): AbortSignal {
    this.leftMs();
    return this.#controller.signal;
  }

  /** Likewise for `right`. */
  leftMs(time?: number): number {
    this.#holder.catchUp?.();
    time ??= now();
    const leftMs = Math.min(this.#until, this.deadline) - time;
    if (leftMs <= 0 && !this.#controller.signal.aborted) {
      const isOverrun = time >= this.deadline;
      this.#controller.abort(isOverrun ? overrun() : new TermEnded("expired"));
    }
    return this.#controller.signal.aborted ? 0 : leftMs;
  }

  /** True if the term has ended, and the work may have returned early for that. */
  get mayHaveSeenEnd(): boolean {
    return this.#isWatched && !this.leftMs();
  }

  get hasOverrun(): boolean {
    return this.deadline < Infinity && now() >= this.deadline;
  }

  async save(state: unknown, options?: Abortable): Promise<void> {
    if (this.#isStateFinal) {
      const message = "the work has returned, so its state is final";
      throw new BatonError("STALE_EPOCH", message, 409);
    }
    const former = this.state;
    // Otherwise the hand-over would replace the progress by an older state.
    this.state = state;
    this.#hadState ||= state != undefined;
    const fields = { op: "save", state: this.#storedState ?? undefined };
    try {
      await this.#write(fields, options?.signal);
    } catch (error) {
      // The hand-over would refuse this state, too.
      if (!passes(error) && !options?.signal?.aborted && this.state === state) {
        this.state = former;
      }
      throw error;
    }
  }

  /** All keys of a job share one baton, so a run's stored state names its key. */
  beginRun(key: string, attempt: number): Run {
    const stored = this.state as Fields | undefined;
    const own = stored?.key === key ? stored : {};
    const bytes = own.state_base64;
    this.state =
      typeof bytes == "string" ? Buffer.from(bytes, "base64") : own.state;
    this.#hadState = this.state != undefined;
    this.#key = key;
    return Object.assign(this, { key, attempt });
  }

  takeResult(): Result {
    const stored = this.#storedState ?? undefined;
    const isBytes = isBinary(stored) && !isBlob(stored);
    const isEmpty = isBytes && !(stored as ArrayBuffer).byteLength;
    const state = isEmpty ? undefined : stored;
    const { reason } = this.#controller.signal;
    const failed = this.#hasFailed || reason?.why == MAX_RUN;
    const finished = this.#isFinished;
    this.#isStateFinal = state != undefined || this.#hadState;
    return { state, hadState: this.#hadState, finished, failed };
  }

  get #storedState(): unknown {
    const [key, state] = [this.#key, this.state];
    if (key == undefined || state == undefined) {
      return state;
    }
    return isBinary(state) && !isBlob(state)
      ? { key, state_base64: Buffer.from(copyBytes(state)).toString("base64") }
      : { key, state };
  }

  publish(value: unknown, options?: Abortable): Promise<void> {
    const fields = { op: "publish", value: value ?? null };
    this.publications++;
    return this.#write(fields, options?.signal);
  }

  #write(request: Request, signal?: AbortSignal): Promise<void> {
    const { session, handle, scope } = this.#holder;
    const { partition } = scope;
    const own = { session: handle, partition, epoch: this.epoch };
    return session.write({ ...request, ...own }, signal);
  }

  async verify(options?: Abortable): Promise<boolean> {
    const route = this.#holder.session.route.fork(options?.signal);
    const answer = await route.call<Fields>("/v1/verify", this.fence);
    this.#isWatched ||= !answer.valid;
    return answer.valid === true;
  }

  /** The end of the right, which lasts while the work stops. */
  get until(): number {
    return this.#until;
  }

  get fence(): Fields {
    return { ...this.#holder.scope, epoch: this.epoch };
  }

  get isHeld(): boolean {
    return now() < this.#until;
  }

  /** Work that returns after its term has ended may have stopped early. */
  noteSuccess(): void {
    this.#isFinished = this.leftMs() > 0;
  }

  /** Work that throws after its term has ended may only pass that on. */
  noteFailure(): void {
    this.#hasFailed ||= this.leftMs() > 0;
  }

  /** An earlier right holds even if a later answer gives less. */
  extend(until: number): void {
    this.#until = Math.max(this.#until, until);
  }

  /** An expiry that no timer has noticed yet stays the reason. */
  end(reason: unknown): void {
    this.leftMs();
    this.abort(reason);
  }

  /** For a machine, which has already judged whether the expiry came first. */
  abort(reason: unknown): void {
    this.#controller.abort(reason);
  }
}

/** True if the work has only passed on the end of its term. */
export const isEndOf = (term: HeldTerm, error: unknown): boolean =>
  term.ended.aborted && unwrapped(error, term) === term.ended.reason;

/** Node's own functions wrap the reason of a signal. */
export function unwrapped(error: unknown, term: HeldTerm): unknown {
  const cause =
    error instanceof Error && error.name == "AbortError" && error.cause;
  return cause && cause === term.ended.reason ? cause : error;
}
