// Drives a RenewalsMachine: sends its lists, and gives each lock its part of the
// answer.
import type { AsyncResource } from "node:async_hooks";

import { now } from "./clock.js";
import { Driver } from "./driver.js";
import { BatonError, hasCode } from "./errors.js";
import type { LockEvent, LockFailure } from "./machine/lock.js";
import {
  type RenewalsAction,
  type RenewalsEvent,
  RenewalsMachine,
} from "./machine/renewals.js";
import type { Role, Timing } from "./machine/session.js";
import type { Relays } from "./relays.js";
import type { Route } from "./route.js";
import { type Answer, attemptOf, SESSIONS_PATH } from "./session.js";

/** A close makes the relay answer the renewal. Waiting for that saves the connection. */
const HANG_UP_MS = 250;
/** The pause after an error of one session in a list. */
const RETRY_MS = 100;

interface Lock {
  readonly route: Route;
  readonly context: AsyncResource;
  send(event: LockEvent, time: number): void;
  fail(failure: LockFailure, error: unknown): void;
}

/** One lock's next renewal. */
export interface Renewal {
  lock: Lock;
  sessions: string[];
  seen?: string;
  answerBy: number;
  /** The end of a holder's right. */
  until: number;
  /** Set once it is sent. */
  list?: List;
}

interface List {
  /** The renewals whose locks still want the answer. */
  wanted: Set<Renewal>;
  /** Only until the request has ended. */
  hangUp?: AbortController;
}

/** By the kind of lock. */
type Kinds = Map<string, Renewals>;
const ofHolders = new WeakMap<Relays, Kinds>();
const ofWaiters = new WeakMap<Relays, Kinds>();

export class Renewals extends Driver<
  RenewalsEvent<Renewal>,
  RenewalsAction<Renewal>
> {
  protected readonly machine: RenewalsMachine<Renewal>;

  /** Returns the renewals of a client's holders or waiters of one kind. */
  static of(relays: Relays, kind: string, timing: Timing, holders: boolean) {
    const ofClients = holders ? ofHolders : ofWaiters;
    const all: Kinds = ofClients.get(relays) ?? new Map();
    if (!all.has(kind)) {
      all.set(kind, new Renewals(timing, holders, () => all.delete(kind)));
      ofClients.set(relays, all);
    }
    return all.get(kind)!;
  }

  private constructor(
    private readonly timing: Timing,
    private readonly holders: boolean,
    private readonly onIdle: () => void,
  ) {
    super();
    this.machine = new RenewalsMachine({ waitMs: timing.waitMs, holders });
  }

  add(renewal: Renewal, time: number): void {
    const { answerBy } = renewal;
    const sessions = renewal.sessions.length;
    this.send({ type: "add", lock: renewal, sessions, answerBy }, time);
  }

  /** Afterwards, the lock hears nothing of this renewal. */
  cancel(renewal: Renewal): void {
    const { list } = renewal;
    if (!list) {
      this.send({ type: "remove", lock: renewal });
    } else if (list.wanted.delete(renewal) && !list.wanted.size) {
      setTimeout(() => list.hangUp?.abort(), HANG_UP_MS).unref();
    }
  }

  protected perform({ locks, waitMs }: RenewalsAction<Renewal>): void {
    // A lock that has just left a failed relay must not be taken back there.
    const { lock } = locks.find((one) => one.lock.route.isCurrent) ?? locks[0];
    void lock.context.runInAsyncScope(() =>
      this.#renew(lock.route, locks, waitMs),
    );
  }

  async #renew(route: Route, renewals: Renewal[], waitMs: number) {
    const hangUp = new AbortController();
    const list: List = { wanted: new Set(renewals), hangUp };
    renewals.forEach((renewal) => (renewal.list = list));
    const items = renewals.flatMap(({ sessions, seen }) =>
      sessions.map((session) => ({ session, seen })),
    );
    const which = items.length == 1 ? items[0] : { sessions: items };
    const request = { op: "renew", ...which, waitMs: waitMs || undefined };
    const until = Math.min(...renewals.map((renewal) => renewal.until));
    const attempt = attemptOf(this.timing, until, waitMs);
    const sent = now();
    const result = await route
      .post<Answer>(SESSIONS_PATH, request, {
        ...attempt,
        signal: hangUp.signal,
      })
      .catch((error) => this.#recover(route, list, error));
    list.hangUp = undefined;
    this.send({ type: "settled", sent, sessions: items.length });
    list.wanted.forEach(({ lock }) => lock.route.follow(route));
    if ("failure" in result) {
      list.wanted.forEach(({ lock }) =>
        lock.fail(result.failure, result.cause),
      );
    } else {
      distribute(renewals, list, sent, result);
    }
    if (this.machine.state == "idle") {
      this.onIdle();
    }
  }

  async #recover(route: Route, list: List, cause: unknown) {
    return hasCode(cause, 410) || !list.wanted.size
      ? { failure: "gone" as const, cause }
      : route.recover(cause, this.holders);
  }
}

function distribute(all: Renewal[], list: List, sent: number, answer: Answer) {
  const { sessions: items = [answer], crowded } = answer;
  const time = now();
  let next = 0;
  for (const renewal of all) {
    const roles = items.slice(next, (next += renewal.sessions.length));
    if (!list.wanted.has(renewal)) {
      continue;
    }
    // The machine itself replaces the failed contenders of a pool.
    if (roles.length > 1 || (roles[0] && !roles[0].error)) {
      list.wanted.delete(renewal);
      renewal.lock.send({ type: "answered", sent, roles, crowded }, time);
    } else {
      failItem(renewal, list, roles[0]);
    }
  }
}

function failItem(
  renewal: Renewal,
  list: List,
  item: Partial<Role> & { message?: string; retryMs?: number } = {},
): void {
  const { lock } = renewal;
  const { message = "the answer lacks a session", retryMs = RETRY_MS } = item;
  const error = new BatonError(item.error ?? "UNKNOWN", message);
  if (item.error == "EXPIRED") {
    return lock.fail("gone", error);
  }
  lock.route.relays.report(error);
  setTimeout(() => {
    if (list.wanted.delete(renewal)) {
      lock.fail("retry", error);
    }
  }, retryMs);
}
