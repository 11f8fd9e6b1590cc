// The requests that the drivers of locks and of partitions have in common, with
// their fallbacks for older relays.
import { randomUUID } from "node:crypto";
import { hostname } from "node:os";

import { now } from "./clock.js";
import { BatonError, hasCode, messageOf, passes } from "./errors.js";
import type { LastRequests } from "./exit.js";
import { describeScope } from "./group.js";
import type { Request, Role, Timing } from "./machine/session.js";
import { PATIENCE_MS, type Relays } from "./relays.js";
import { type Attempt, Route } from "./route.js";
import type { LeadOptions } from "./types.js";
import { encodeSync, type Fields } from "./wire.js";

export const SESSIONS_PATH = "/v1/sessions";
export const JOBS_PATH = "/v1/jobs";
const STOP_MS = { usual: 300_000, longest: 86_400_000 };
/** Each answer about one or many sessions contains this text. */
const EXPECTED = '"session';

export type Answer = Role & { sessions?: Role[]; crowded?: boolean };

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

/** Describes an attempt of a session whose right ends at `until`. */
export function attemptOf(timing: Timing, until: number, waitMs = 0): Attempt {
  const leastMs = Math.min(timing.waitMs + 500, PATIENCE_MS);
  const deadline = now() < until ? until : Infinity;
  return { waitMs, leastMs, deadline, expects: EXPECTED };
}

export class Session {
  readonly route: Route;
  /** A quarter longer than the caller's TTL, so the right never falls below that. */
  readonly ttlMs: number;
  readonly #opening: Fields;
  /** Fields of the `open` that the caller didn't ask for, and an older relay refuses. */
  readonly #optional: Fields;
  #sequence = 0;

  constructor(
    readonly relays: Relays,
    options: LeadOptions & Fields,
    optional: Fields,
  ) {
    const { ttlMs = 8000, stopTimeoutMs, ...fields } = options;
    checkTimes(options);
    this.ttlMs = Math.round(ttlMs * 1.25);
    const ours = { id: randomUUID(), ttlMs: this.ttlMs, longRight: true };
    const local = { signal: undefined, waitMs: undefined };
    this.#opening = { ...fields, ...ours, ...local, op: "open" };
    this.#optional = { ...optional, stopMs: STOP_MS.usual };
    if (stopTimeoutMs !== undefined) {
      this.#opening.stopMs = Math.ceil(stopTimeoutMs);
    }
    this.route = new Route(relays);
    relays.prefetch();
  }

  /** Makes one attempt. Nothing aborts it, because its answer tells what to close. */
  open(newId = false): Promise<{ sent: number; answer: Answer }> {
    const post = async (fields: Fields) => {
      const [sent, attempt] = [now(), { waitMs: 0, expects: EXPECTED }];
      const answer = this.route.post<Answer>(SESSIONS_PATH, fields, attempt);
      return { sent, answer: await answer };
    };
    if (newId) {
      this.#opening.id = randomUUID();
    }
    return this.relays.opens.run(async (hasWaited) => {
      if (hasWaited) {
        this.route.rejoin();
      }
      try {
        return await post({ ...this.#optional, ...this.#opening });
      } catch (error) {
        if (!hasCode(error, 400)) {
          throw error;
        }
        return post(this.#opening).catch(rethrowAboutName);
      }
    });
  }

  /** With its number, a late repeat of a write can't undo a later write. */
  numbered(request: Request): Request {
    return request.op == "save" || request.op == "publish"
      ? { ...request, sequence: ++this.#sequence }
      : request;
  }

  /** Sends a `save` or `publish` beside the renewals. */
  async write(request: Request, signal?: AbortSignal, mostMs?: number) {
    const route = this.route.fork(signal);
    await route.call(SESSIONS_PATH, this.numbered(request), { mostMs });
  }

  /** Returns its error, because the close must follow. Older relays refuse it. */
  saveLast(save: Request): Promise<unknown> {
    return this.write(save, undefined, this.ttlMs).catch((error) => error);
  }

  /**
   * Closes a session even if its state is refused, and returns that error.
   * Without an answer, the session expires.
   */
  close(request: Request, mostMs = this.ttlMs): Promise<unknown> {
    const expiry = now() + this.ttlMs;
    return this.relays.closes.run(async (hasWaited) =>
      hasWaited && now() > expiry
        ? this.#warnOfState(request, "no relay has answered in time")
        : this.#close(request, mostMs),
    );
  }

  /** An unanswered close may or may not have passed its state on. */
  #warnOfState({ state }: Request, why: string): void {
    const topic = `the state of ${describeScope(this.#opening)} may not have been handed over`;
    if (state != undefined) {
      this.relays.alert(`${topic}: ${why}`, { topic });
    }
  }

  async #close(request: Request, mostMs: number): Promise<unknown> {
    try {
      const { statesLost } = await this.route
        .fork()
        .call<Fields>(SESSIONS_PATH, request, { mostMs });
      if (statesLost) {
        const message = `states of ${this.#opening.user} lost without a successor: ${statesLost}; unless the term had already ended, raise the policy's keys_max, shared_bytes_max or value_bytes_max`;
        const error = new BatonError("LIMIT", message);
        this.relays.reportFailure("keeping the last state", error);
      }
    } catch (error) {
      if (passes(error)) {
        return this.#warnOfState(request, messageOf(error));
      }
      const older = forOlderRelay(request);
      if (older && hasCode(error, 400)) {
        return this.#close(older, mostMs);
      }
      this.relays.report(error);
      if (request.state != undefined) {
        await this.#close({ op: "close", session: request.session }, mostMs);
        return error;
      }
    }
  }

  reportLate(tookMs: number): void {
    const message = `an answer took ${Math.round(tookMs)} ms, too long to lead without interruption: raise ttlMs`;
    this.relays.report(new BatonError("UNAVAILABLE", message));
  }

  /** Encodes requests that another thread will send. */
  forThread(all: Request[]): LastRequests {
    const warn = (text: string) => this.relays.warn(text);
    const requests = all.flatMap((request) => {
      try {
        const fields = this.numbered(request);
        const path = fields.op == "finish" ? JOBS_PATH : SESSIONS_PATH;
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
}

/**
 * Returns the request without its newer fields, if it has any. Relays refuse
 * `begun` before 0.5.0, and before 0.6.0 `finished`, `endReason` and a close's
 * `epoch`.
 */
export function forOlderRelay(request: Request): Request | undefined {
  const { begun, finished, endReason, ...older } = request;
  if (older.op == "close" && older.epoch) {
    return { ...older, epoch: undefined };
  }
  return begun || finished || endReason ? older : undefined;
}

/** The HTTP API has a lock's name in the field `user`, which the caller has never seen. */
function rethrowAboutName(error: unknown): never {
  if (error instanceof BatonError && error.message.startsWith("user:")) {
    const message = error.message.replace("user", "name");
    throw new BatonError(error.status, message, error.code);
  }
  throw error;
}
