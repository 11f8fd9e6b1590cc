import { now } from "./clock.js";
import { passes, TermEnded } from "./errors.js";
import type { Route } from "./route.js";
import type { Abortable, Run, Term } from "./types.js";
import { copyBytes, isBinary, isBlob } from "./values.js";
import type { Fields } from "./wire.js";

/** A baton or a partition in a relay's answer. */
export interface Grant extends Partial<Pick<Term, "slot" | "partition">> {
  epoch: number;
  state?: unknown;
  /** True if an earlier term under this grant had one. */
  hadState?: boolean;
  stateBytes?: number;
  yieldMs?: number;
}

/** What a term needs of its session. */
export interface Holder {
  /** Returns a route for a request beside the renewals. */
  fork(signal?: AbortSignal): Route;
  /** Returns the fields that name the term's scope. */
  scopeOf(term: Term): Fields;
  /** Sends a `save` or `publish`. */
  write(term: Term, fields: Fields, signal?: AbortSignal): Promise<void>;
}

/** Each look at the term reads the clock, because work may resume before a timer. */
export class HeldTerm implements Term {
  readonly #controller = new AbortController();
  readonly epoch: number;
  readonly slot: number;
  readonly partition: number;
  state: unknown;
  /** It began with a state or has saved one, which the cluster may still have. */
  hadState: boolean;
  /** The work ran to completion, so a later run must not inherit its state. */
  isFinished = false;
  /** Records a run's end. Work that hasn't returned has exited the process. */
  finish?: { fields: Fields; hasReturned: boolean };
  readonly #holder: Holder;
  #until: number;
  /** Only the run of a job has one. */
  #key?: string;

  constructor(holder: Holder, grant: Grant, until: number) {
    this.#holder = holder;
    this.epoch = grant.epoch;
    this.slot = grant.slot ?? 0;
    this.partition = grant.partition ?? 0;
    this.state = grant.state;
    this.hadState = grant.hadState || grant.state != undefined;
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

  async save(state: unknown, options?: Abortable): Promise<void> {
    const former = this.state;
    // Otherwise the hand-over would replace the progress by an older state.
    this.state = state;
    this.hadState ||= state != undefined;
    const fields = { op: "save", state: this.storedState ?? undefined };
    try {
      await this.#holder.write(this, fields, options?.signal);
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
    this.hadState = this.state != undefined;
    this.#key = key;
    return Object.assign(this, { key, attempt });
  }

  get storedState(): unknown {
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
    return this.#holder.write(this, fields, options?.signal);
  }

  async verify(options?: Abortable): Promise<boolean> {
    const route = this.#holder.fork(options?.signal);
    const answer = await route.call<Fields>("/v1/verify", this.fence);
    return answer.valid === true;
  }

  /** An app that logs a term must not log the session's token, so it is no field. */
  get holder(): Holder {
    return this.#holder;
  }

  get fence(): Fields {
    return { ...this.#holder.scopeOf(this), epoch: this.epoch };
  }

  /** Unlike `right`, it stays true while the work stops. */
  get isHeld(): boolean {
    return now() < this.#until;
  }

  /** Work that returns after its term has ended may have stopped early. */
  noteSuccess(): void {
    this.isFinished = this.right() > 0;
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

/** A yield or close without a state would leave the saved one. */
export const mustErase = ({ state, hadState }: Partial<Grant>): boolean =>
  Boolean(hadState) &&
  (state == undefined ||
    (isBinary(state) && !isBlob(state) && !(state as ArrayBuffer).byteLength));

/** True if the work has only passed on the end of its term. */
export const isEndOf = (term: Term, error: unknown): boolean =>
  term.signal.aborted && unwrapped(error, term) === term.signal.reason;

/** Node's own functions wrap the reason of a signal. */
export function unwrapped(error: unknown, term: Term): unknown {
  const cause =
    error instanceof Error && error.name == "AbortError" && error.cause;
  return cause && cause === term.signal.reason ? cause : error;
}
