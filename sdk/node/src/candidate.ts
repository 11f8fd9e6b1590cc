// Drives a LockMachine, for `lead`, `lock`, `once` and electors.
import { setMaxListeners } from "node:events";

import { now } from "./clock.js";
import { Driver } from "./driver.js";
import {
  hasCode,
  HeldError,
  messageOf,
  TermEnded,
  unreachable,
} from "./errors.js";
import { closeAtExit, type Exiting, type LastRequests } from "./exit.js";
import { describeScope } from "./group.js";
import { keep, type KeptLock } from "./keeper.js";
import {
  type LockAction,
  type LockEvent,
  type LockFailure,
  LockMachine,
  type LockOutcome,
} from "./machine/lock.js";
import type { Request } from "./machine/session.js";
import type { Relays } from "./relays.js";
import { type Renewal, Renewals } from "./renewals.js";
import type { Route } from "./route.js";
import { processName, Session } from "./session.js";
import { HeldTerm } from "./term.js";
import type { LeadOptions } from "./types.js";
import type { Fields } from "./wire.js";

/** A caller's options, and the fields that name the group. */
export type Claim = LeadOptions & Fields;

/** Returns when the wait for a baton ends. */
export function endOfWait(waitMs = Infinity): number {
  if (typeof waitMs != "number" || !(waitMs >= 0)) {
    throw new RangeError(`expected a waitMs of 0 or more, not ${waitMs}`);
  }
  return now() + waitMs;
}

export function checkMaxRun(ms?: number): void {
  if (ms !== undefined && !(typeof ms == "number" && ms > 0)) {
    throw new RangeError(`expected a maxRunMs above 0, not ${ms}`);
  }
}

export class Candidate
  extends Driver<LockEvent, LockAction>
  implements Exiting
{
  term?: HeldTerm;
  /** The error with which a relay refused the term's last state. */
  stateRefusal?: unknown;
  /** Records a run's end at the exit. Work that hasn't returned has exited the process. */
  record?: { finish: Request; hasReturned: boolean };
  protected readonly machine: LockMachine;
  readonly #session: Session;
  readonly #claim: Claim;
  readonly #survivesBlocking: boolean;
  readonly #begun = Promise.withResolvers<HeldTerm | undefined>();
  readonly #done = Promise.withResolvers<LockOutcome>();
  /** Locks of one kind can share a renewal. */
  #kind = "";
  #kept?: KeptLock;
  /** The latest renewal, and where it went. */
  #renewal?: Renewal;
  #renewals?: Renewals;
  #cancelExit?: () => void;
  #onOverrun?: () => void;
  /** The requests of a close that is under way. */
  #closing: Request[] = [];
  #isReleased = false;
  #lastError?: unknown;
  readonly #stop = () => this.send({ type: "stop" });

  constructor(
    relays: Relays,
    claim: Claim,
    how: { waitUntil: number; survivesBlocking: boolean },
  ) {
    super();
    const isUnnamed = !claim.slots && claim.device == undefined;
    const device = isUnnamed ? processName() : claim.device;
    const optional = {
      inOrder: isUnnamed || undefined,
      try: now() >= how.waitUntil || undefined,
    };
    this.#session = new Session(relays, { ...claim, device }, optional);
    this.#claim = claim;
    this.#survivesBlocking = how.survivesBlocking;
    this.machine = new LockMachine({
      ttlMs: this.#session.ttlMs,
      relays: relays.urls.length,
      waitUntil: how.waitUntil,
    });
  }

  get route(): Route {
    return this.#session.route;
  }

  /** Resolves once all sessions are closed. */
  get done(): Promise<LockOutcome> {
    return this.#done.promise;
  }

  /** Resolves with undefined if the call ends without a term. */
  start(): Promise<HeldTerm | undefined> {
    const { signal } = this.#claim;
    if (signal) {
      signal.throwIfAborted();
      setMaxListeners(0, signal);
      signal.addEventListener("abort", this.#stop);
    }
    this.#cancelExit = closeAtExit(this);
    this.send({ type: "start" });
    return this.#begun.promise;
  }

  /** Ends the term and passes its state on, or ends the wait. */
  release(): Promise<LockOutcome> {
    const { term } = this;
    if (!this.#isReleased) {
      this.#isReleased = true;
      this.#onOverrun = undefined;
      term?.end(new TermEnded("closed"));
      const result = term?.takeResult();
      this.send(result ? { type: "returned", ...result } : { type: "stop" });
    }
    return this.done;
  }

  /** The work is done, so an error would make its caller repeat it. */
  warnOfRefusedState(): void {
    if (this.stateRefusal) {
      this.route.relays.alert(
        `${describeScope(this.#claim)} passed on without its state: ${messageOf(this.stateRefusal)}`,
      );
    }
  }

  /** Returns the error of a call that ended without a term. */
  errorOf(outcome: LockOutcome): unknown {
    switch (outcome) {
      case "held":
        return new HeldError(
          `another worker holds ${describeScope(this.#claim)}`,
        );
      case "unavailable":
        return unreachable(this.#lastError ?? "no usable grant came in time");
      case "cancelled":
        return this.#claim.signal?.reason;
      default:
        return this.#lastError;
    }
  }

  /**
   * Ends the term after `ms`, and calls `onOverrun`. If the event loop is blocked
   * then, the keeper sends `first` and closes the session.
   */
  limitRun(ms: number, onOverrun: () => void, first: Request[] = []): void {
    const at = (this.term!.deadline = now() + ms);
    const { requests } = this.#session.forThread(first);
    const message = `${describeScope(this.#claim)} has exceeded its maximum run time, so its lock passes on`;
    this.#kept?.limit({ at, requests, message });
    this.#onOverrun = onOverrun;
    this.send({ type: "tick" });
  }

  /** The work has returned in time, though the lock is still needed. */
  liftLimit(): void {
    if (this.#onOverrun) {
      this.#onOverrun = undefined;
      this.term!.deadline = Infinity;
      this.#kept?.limit(undefined);
    }
  }

  protected override get wakeAt(): number {
    const deadline = this.#onOverrun ? this.term!.deadline : Infinity;
    return Math.min(super.wakeAt, deadline);
  }

  override send(event: LockEvent, time = now()): void {
    this.#catchUp();
    const onOverrun = this.#onOverrun;
    if (onOverrun && time >= this.term!.deadline) {
      this.#onOverrun = undefined;
      this.term!.leftMs(time);
      queueMicrotask(onOverrun);
    }
    super.send(event, time);
    if (!this.machine.holds) {
      this.#kept?.drop();
    }
  }

  fail(failure: LockFailure, error: unknown): void {
    this.#lastError = error;
    this.send({ type: "failed", failure });
  }

  /** Takes in what the keeper has learned while the event loop was blocked. */
  #catchUp(): void {
    const news = this.#kept?.takeNews();
    if (news) {
      super.send({ type: "kept", ...news });
    }
  }

  protected perform(action: LockAction, time: number): void {
    switch (action.type) {
      case "open":
        return void this.#open(action.newId);
      case "renew":
        return this.#renew(action, time);
      case "begin":
        return this.#begin(action);
      case "extend":
        return this.term!.extend(action.until);
      case "end":
        return this.term!.abort(
          action.reason == "stopped"
            ? this.#claim.signal?.reason
            : new TermEnded(action.reason, action.why),
        );
      case "close":
        return void this.#close(action.requests, action.hurry);
      case "late":
        // An answer that waited for a blocked loop says nothing about the link.
        if (!this.#kept?.hasRenewedSince(time - action.tookMs)) {
          this.#session.reportLate(action.tookMs);
        }
        return;
      case "done":
        this.#claim.signal?.removeEventListener("abort", this.#stop);
        this.#cancelExit?.();
        this.#begun.resolve(undefined);
        this.#done.resolve(action.outcome);
    }
  }

  async #open(newId: boolean): Promise<void> {
    let opened;
    try {
      opened = await this.#session.open(newId);
    } catch (error) {
      const { failure, cause } = await this.route.recover(error);
      const isWanted = !this.#isReleased && !this.#claim.signal?.aborted;
      return isWanted && this.route.waitsOut(error)
        ? this.#open(false)
        : this.fail(failureOf(cause) ?? failure, cause);
    }
    const { sent, answer } = opened;
    // An older relay refuses a whole list for the handle of one named role.
    const hasRole = Boolean(this.#claim.role);
    this.#kind = `${this.#session.ttlMs} ${hasRole} ${this.route.identity}`;
    this.send({ type: "answered", sent, roles: answer.sessions ?? [answer] });
  }

  #renew(action: LockAction & { type: "renew" }, time: number): void {
    const { sessions, seen, answerBy } = action;
    const { timing, holds } = this.machine;
    const until = this.term?.until ?? Infinity;
    this.#renewal = {
      lock: this,
      sessions,
      seen,
      answerBy,
      until,
      list: undefined,
    };
    this.#renewals = Renewals.of(this.route.relays, this.#kind, timing, holds);
    this.#renewals.add(this.#renewal, time);
  }

  #begin(grant: LockAction & { type: "begin" }): void {
    const { user, room, role, slots, pool } = this.#claim;
    const { session: handle, slot, epoch } = grant;
    const session = this.#session;
    const scope = slots ? { user, slot, pool } : { user, room, role };
    const catchUp = () => this.#catchUp();
    this.term = new HeldTerm({ session, handle, scope, catchUp }, grant);
    if (this.#survivesBlocking) {
      this.#kept = keep(session, this.#kind, { session: handle, epoch });
    }
    this.#begun.resolve(this.term);
  }

  async #close(requests: Request[], hurry?: boolean): Promise<void> {
    this.#renewals?.cancel(this.#renewal!);
    this.#closing = requests;
    const [save] = requests.filter(({ op }) => op == "save");
    if (save) {
      await this.#session.saveLast(save);
    }
    const closes = requests
      .filter((request) => request != save)
      .map((request) => this.#session.close(request, hurry ? 0 : undefined));
    this.stateRefusal = (await Promise.all(closes)).find(Boolean);
    this.#closing = [];
    this.send({ type: "closed" });
  }

  get isWorking(): boolean {
    return Boolean(this.term && !this.#isReleased && !this.record?.hasReturned);
  }

  exit(hasFailed: boolean): LastRequests {
    if (hasFailed && this.isWorking) {
      this.term!.noteFailure();
    }
    this.term?.end(new TermEnded("stopped"));
    this.#kept?.drop();
    const last = this.machine.lastRequests(this.term?.takeResult());
    // A second close follows each one with a state, which may be refused.
    const closes = [...this.#closing, ...last].flatMap((one) =>
      one.state == undefined
        ? [one]
        : [one, { op: "close", session: one.session }],
    );
    const finish = this.record ? [this.record.finish] : [];
    return this.#session.forThread([...finish, ...closes]);
  }
}

function failureOf(error: unknown): LockFailure | undefined {
  if (error instanceof HeldError) {
    return "held";
  }
  return hasCode(error, 410) ? "gone" : undefined;
}
