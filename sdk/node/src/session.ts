// The loop behind `lead` and `leadPartitions`. A session holds parts: many
// partitions, or one baton. It sends one request at a time, because each renews
// it and lists all its parts: so the last answer is the truth.
import { randomUUID } from "node:crypto";
import { hostname } from "node:os";

import { now, sleep } from "./clock.js";
import { BatonError, hasCode, passes, TermEnded } from "./errors.js";
import { closeAtExit, type Exiting, type LastRequests } from "./exit.js";
import { PATIENCE_MS, type Relays } from "./relays.js";
import { Route } from "./route.js";
import { type Grant, HeldTerm, type Holder } from "./term.js";
import type { LeadOptions, PartitionOptions, Term } from "./types.js";
import { encodeSync, type Fields } from "./wire.js";

const PATH = "/v1/sessions";
export const JOBS_PATH = "/v1/jobs";
/** Timers stand still while the machine sleeps, so we read the clock this often. */
const LOOK_MS = 250;
/** One late answer may be due to a pause or an election. */
const LATE_ANSWERS = 2;
const STOP_MS = { usual: 300_000, longest: 86_400_000 };

export const processName = () => `${hostname()}-${process.pid}`;

export function checkTimes({ ttlMs, stopTimeoutMs: stopMs }: LeadOptions) {
  if (ttlMs !== undefined && !(ttlMs >= 1000 && ttlMs <= 240_000)) {
    throw new RangeError(`expected a ttlMs of 1000 to 240000, not ${ttlMs}`);
  }
  if (stopMs !== undefined && !(stopMs >= 0 && stopMs <= STOP_MS.longest)) {
    throw new RangeError(
      `expected a stopTimeoutMs of up to a day, not ${stopMs}`,
    );
  }
}

/** A caller's work and options, and further fields for the `open`. */
export type Job<T = unknown> = LeadOptions &
  PartitionOptions &
  Fields & { work: (term: HeldTerm) => T | Promise<T> };

/** A relay's answer about one session. */
export interface Role extends Grant {
  session: string;
  error?: string;
  leads: boolean;
  leadsMs: number;
  partitions?: Grant[];
  seen: string;
  crowded?: boolean;
  endReason?: string;
}

/** A baton or partition under one epoch, from its grant until it is passed on. */
export interface Part extends Grant {
  /** Only while the work runs. */
  term?: HeldTerm;
  returned?: Promise<void>;
  /** The predecessor's state is still in the cluster. */
  unread?: boolean;
  /** The work has returned, and not because its right ran out. */
  done?: boolean;
  /** The work has succeeded while its term lasted. */
  isFinished?: boolean;
  /** The outcome of leaving its state in the cluster for the next holder. */
  left?: { refusal?: unknown };
  /** Asked for, or gone. */
  over?: "handoff" | "lost";
}

export abstract class Session implements Holder, Exiting {
  protected readonly route: Route;
  protected readonly work: Job["work"];
  protected readonly waitMs: number;
  /** By partition. A baton is part 0. */
  protected readonly parts = new Map<number, Part>();
  protected session?: string;
  /** The end of the longest right so far. */
  protected until = -Infinity;
  /** No more work may begin. */
  protected leaving = false;
  /** The session is of no more use, so no request follows but its close. */
  protected spent = false;
  /** Ends the caller's call. Without one, the caller may begin another session. */
  protected outcome?: { value?: unknown; error?: unknown };
  readonly #ttlMs: number;
  readonly #opening: Fields;
  /** Fields of the `open` that the caller didn't ask for, and an older relay refuses. */
  #optional?: Fields;
  #sequence = 0;
  /** Since the last prompt answer. */
  #lateAnswers = 0;
  /** Ends a pause or the waiting renewal. */
  #wake = new AbortController();
  #seen?: string;
  /** Why the term ends, by the last answer. */
  #why?: string;
  /** The last answer had no news, so the next renewal may wait. */
  #calm = false;
  #timer?: NodeJS.Timeout;

  constructor(relays: Relays, job: Job, optional: Fields) {
    const { work, ttlMs = 8000, stopTimeoutMs, ...fields } = job;
    checkTimes(job);
    // The session's TTL is a quarter longer than the caller's, and a renewal
    // waits for a tenth of it. So the right never falls below the caller's TTL.
    this.#ttlMs = Math.round(ttlMs * 1.25);
    this.waitMs = Math.floor(this.#ttlMs / 10);
    const ours = { id: randomUUID(), ttlMs: this.#ttlMs, longRight: true };
    this.#opening = { ...fields, ...ours, op: "open", signal: undefined };
    this.#optional = { ...optional, stopMs: STOP_MS.usual };
    if (stopTimeoutMs !== undefined) {
      this.#opening.stopMs = Math.ceil(stopTimeoutMs);
    }
    this.route = new Route(relays);
    this.work = work;
    relays.prefetch();
  }

  /** Makes the most urgent request, or sets `spent`. */
  protected abstract step(): Promise<void>;
  /** Runs the caller's work, and doesn't throw. */
  protected abstract serve(term: HeldTerm): Promise<void>;
  /** Closes the session. All work has returned. */
  protected abstract finish(): Promise<unknown>;
  /** Returns the requests that close the session, for a process that exits. */
  protected abstract lastRequests(): Fields[];
  abstract scopeOf(term: Term): Fields;

  protected get opening(): Fields {
    return { ...this.#optional, ...this.#opening };
  }

  /** For how long the next renewal may wait for news. */
  protected get longestWaitMs(): number {
    return Math.min(this.waitMs, this.leaving ? 1000 : Infinity);
  }

  /** True while answers take too long to renew a right before it expires. */
  protected get isTooSlow(): boolean {
    return this.#lateAnswers >= LATE_ANSWERS;
  }

  /** A right must last for two requests: its own, and the next renewal. */
  #noteLatency(tookMs: number): void {
    if (tookMs < this.#ttlMs / 3) {
      this.#lateAnswers = 0;
    } else if (tookMs > this.#ttlMs / 2) {
      this.#lateAnswers++;
      const message = `an answer took ${Math.round(tookMs)} ms, too long to lead without interruption: raise ttlMs`;
      this.route.relays.report(new BatonError("UNAVAILABLE", message));
    }
  }

  fork(signal?: AbortSignal): Route {
    return this.route.fork(signal);
  }

  async write(term: Term, fields: Fields, signal?: AbortSignal) {
    const { partition } = this.scopeOf(term);
    const body = this.numbered({ ...fields, partition, epoch: term.epoch });
    await this.fork(signal).call(PATH, body);
  }

  /** With its number, a late repeat of a write can't undo a later write. */
  protected numbered(fields: Fields): Fields {
    return { ...fields, session: this.session, sequence: ++this.#sequence };
  }

  get isWorking(): boolean {
    return [...this.parts.values()].some((part) => part.term);
  }

  exit(): LastRequests {
    const warn = (text: string) => this.route.relays.warn(text);
    this.#leave(new TermEnded("stopped"));
    const requests = this.lastRequests().flatMap((fields) => {
      try {
        const path = fields.op == "finish" ? JOBS_PATH : PATH;
        const mayFail = fields.op == "save" && !fields.stopped; // as in saveLast()
        const older = forOlderRelay(fields);
        const olderBody = older && encodeSync(older, () => {});
        return { path, body: encodeSync(fields, warn), olderBody, mayFail };
      } catch (error) {
        warn(`a state is lost at the exit: ${error}`);
        return [];
      }
    });
    return { ...this.route.describe(), requests };
  }

  /** The signal ends the terms, with `reason` or its own. */
  async run(signal?: AbortSignal, reason?: TermEnded) {
    const leave = () => this.#leave(reason ?? signal?.reason);
    signal?.addEventListener("abort", leave);
    const withdraw = closeAtExit(this);
    try {
      while (!this.spent) {
        this.#wake = new AbortController();
        await this.step().catch((error) =>
          this.#dropOptional(error) ? undefined : this.recover(error),
        );
      }
    } catch (error) {
      this.fail(error);
    }
    this.parts.forEach((part) => end(part, "lost"));
    await Promise.all([...this.parts.values()].map((part) => part.returned));
    signal?.removeEventListener("abort", leave);
    await this.finish().finally(withdraw);
    if (this.outcome && "error" in this.outcome) {
      throw this.outcome.error;
    }
    return this.outcome;
  }

  /** Leaves in order. Then `run` throws the first error. */
  protected fail(error: unknown): void {
    this.outcome ??= { error };
    this.#leave(new TermEnded("stopped"));
  }

  /** Renewals go on, because the work needs its right while it stops. */
  #leave(reason: unknown): void {
    this.leaving = true;
    this.parts.forEach((part) => part.term?.end(reason));
    this.#wake.abort();
  }

  /**
   * Makes one attempt. Only one that waits can be aborted: the answer to an
   * `open`, for example, tells which sessions to close.
   */
  protected post<T>(fields: Fields, waits = false): Promise<T> {
    const waitMs = waits ? this.longestWaitMs : undefined;
    const patienceMs = fields.op == "open" ? Infinity : this.waitMs + 500;
    const body = { ...fields, session: this.session, waitMs };
    this.#calm = false;
    return this.route.post(PATH, body, {
      waitMs: waitMs ?? 0,
      leastMs: Math.min(patienceMs, PATIENCE_MS),
      deadline: now() < this.until ? this.until : Infinity,
      signal: waits ? this.#wake.signal : undefined,
      expects: fields.op == "save" ? "{" : '"session', // or "sessions"
      // Thousands of partitions in each answer would make the next yields late.
      skips: fields.op == "yield",
    });
  }

  /** Opens or renews, and follows the answer. `fields` make it a request that doesn't wait. */
  protected async renew(fields?: Fields): Promise<void> {
    const waits = this.#calm && !fields;
    const seen = waits ? this.#seen : undefined;
    const base = this.session ? { op: "renew", seen } : this.opening;
    const sent = now();
    const answer = await this.post<Role>({ ...base, ...fields }, waits);
    this.#noteLatency(now() - sent);
    this.session = answer.session;
    this.#calm = answer.seen == this.#seen;
    this.#seen = answer.seen;
    this.#why = answer.endReason;
    // The right counts from the request, and leaves a margin for late timers.
    const until = sent + answer.leadsMs - this.#ttlMs / 100;
    this.until = Math.max(this.until, until);
    const grants = answer.partitions ?? (answer.leads ? [answer] : []);
    this.take(grants, until, fields?.partition);
    this.#guard();
    if (answer.crowded && this.#calm) {
      await this.pause();
    }
  }

  /** Begins, extends and ends terms. The request has asked for the state of `read`. */
  protected take(grants: Grant[], until: number, read: unknown): void {
    const fresh = until - now() > this.waitMs;
    const gone = new Set(this.parts.values());
    for (const grant of grants) {
      const { partition = 0, epoch, state } = grant;
      const unread = Boolean(grant.stateBytes);
      const part: Part = this.parts.get(partition) ?? { ...grant, unread };
      this.parts.set(partition, part);
      if (part.epoch != epoch) {
        continue;
      }
      gone.delete(part);
      if (partition === read) {
        Object.assign(part, { state, unread: false });
      }
      part.term?.extend(until);
      const idle = !(part.term || part.unread || part.done || part.over);
      if (grant.yieldMs) {
        end(part, "handoff", this.#why);
      } else if (idle && fresh && !this.leaving) {
        part.returned = this.#begin(part, until);
      }
    }
    gone.forEach((part) => end(part, "lost", this.#why));
  }

  async #begin(part: Part, until: number): Promise<void> {
    const term = (part.term = new HeldTerm(this, part, until));
    await this.serve(term);
    part.done = term.signal.reason?.reason != "expired";
    term.end(new TermEnded("closed"));
    const { state, hadState, isFinished } = term;
    Object.assign(part, { term: undefined, state, hadState, isFinished });
    this.#wake.abort();
  }

  /** Ends terms in time, however long a renewal takes. */
  #guard(): void {
    const time = now();
    const parts = [...this.parts.values()];
    const rights = parts.flatMap((part) => part.term?.right(time) || []);
    clearTimeout(this.#timer);
    if (rights.length) {
      const nextMs = Math.min(LOOK_MS, ...rights);
      this.#timer = setTimeout(() => this.#guard(), nextMs).unref();
    }
  }

  /** Returns true if the `open` is worth repeating as an older relay knows it. */
  #dropOptional(error: unknown): boolean {
    if (this.session || !this.#optional || !hasCode(error, 400)) {
      return false;
    }
    this.#optional = undefined;
    return true;
  }

  /** Prepares the next attempt, or throws the error that forbids one. */
  protected async recover(error: unknown): Promise<void> {
    const { aborted, reason } = this.#wake.signal;
    if (hasCode(error, 410)) {
      this.spent = true;
    } else if (!aborted || error !== reason) {
      // A right outlasts any error, and another relay may renew it.
      await this.route.retry(error, now() < this.until);
    }
  }

  protected pause(ms = Math.min(this.waitMs, 1000)): Promise<void> {
    return sleep(ms, this.#wake.signal);
  }

  /** Returns its error, because the close must follow. Older relays and clusters refuse it. */
  protected async saveLast(save: Fields): Promise<unknown> {
    try {
      await this.fork().call(PATH, save, 0, this.#ttlMs);
    } catch (error) {
      return error;
    }
  }

  /**
   * Closes a session even if its state is refused, and returns that error.
   * Without an answer, the sessions expire.
   */
  protected async close(
    fields: Fields,
    mostMs = this.#ttlMs,
  ): Promise<unknown> {
    const route = this.route.fork();
    try {
      const { statesLost } = await route.call<{ statesLost?: number }>(
        PATH,
        { op: "close", ...fields },
        0,
        mostMs,
      );
      if (statesLost) {
        const message = `states of ${this.opening.user} lost without a successor: ${statesLost}; raise the policy's keys_max, shared_bytes_max or value_bytes_max`;
        const error = new BatonError("LIMIT", message);
        route.relays.reportFailure("keeping the last state", error);
      }
    } catch (error) {
      if (passes(error)) {
        return;
      }
      const older = forOlderRelay({ op: "close", ...fields });
      if (older && hasCode(error, 400)) {
        return this.close(older, mostMs);
      }
      route.relays.report(error);
      if (fields.state != undefined) {
        await this.close({ session: fields.session });
        return error;
      }
    }
  }
}

/**
 * Returns the request without its newer fields, if it has any. Relays refuse
 * `begun` before 0.5.0, and `finished` and a close's `epoch` before 0.6.0.
 */
function forOlderRelay(fields: Fields): Fields | undefined {
  const { begun, finished, ...older } = fields;
  if (older.op == "close" && older.epoch) {
    return { ...older, epoch: undefined };
  }
  return begun || finished ? older : undefined;
}

function end(part: Part, reason: "handoff" | "lost", why?: string): void {
  if (part.over != reason) {
    part.over = reason;
    part.term?.end(new TermEnded(reason, why));
  }
}
