// One call of `lead` or `lock`: it waits for a baton or a slot, holds it for one
// term, and passes it on.
import {
  type EndReason,
  mustErase,
  type Request,
  type Result,
  type Role,
  Timing,
} from "./session.js";

/** With this `seen`, a close leaves a grant's state to the next holder. */
const NOTHING_SEEN = "0.0.0";
/** A lock that is released within this time costs no renewal. */
const BRIEF_MS = 20;
/** A holder wants its next answer while this much of the TTL is left. */
const RESERVE_PERCENT = 87;

export type LockState =
  | "opening"
  | "waiting"
  | "choosing"
  | "granted"
  | "leading"
  | "stopping"
  | "lost"
  | "closing"
  | "closed";

/** The first three follow a term. */
export type LockOutcome =
  | "released"
  | "lost"
  | "expired"
  | "held"
  | "unavailable"
  | "refused"
  | "cancelled";

export type LockFailure = "retry" | "gone" | "held" | "refused";

export interface LockOptions {
  ttlMs: number;
  /** How many relays the client has. */
  relays: number;
  /** The end of the wait for another holder. */
  waitUntil?: number;
  /** The end of the wait for a relay's answer. Default: `waitUntil`. */
  retryUntil?: number;
}

type Answer = { sent: number; roles: Role[]; crowded?: boolean };

export type LockEvent =
  | { type: "start" | "tick" | "stop" | "closed" }
  | ({ type: "answered" } & Answer)
  | { type: "failed"; failure: LockFailure }
  | ({ type: "returned" } & Result)
  // Only in Node.js: another thread has renewed while the event loop was blocked.
  | { type: "kept"; sent: number; role: Role };

export type LockAction =
  | { type: "open"; newId: boolean }
  | { type: "renew"; sessions: string[]; seen?: string; answerBy: number }
  | {
      type: "begin";
      session: string;
      slot?: number;
      epoch: number;
      state: unknown;
      until: number;
    }
  | { type: "extend"; until: number }
  | { type: "end"; reason: EndReason; why?: string }
  | { type: "close"; requests: Request[]; hurry?: boolean }
  | { type: "late"; tookMs: number }
  | { type: "done"; outcome: LockOutcome };

export class LockMachine {
  state: LockState = "opening";
  readonly timing: Timing;
  readonly #relays: number;
  readonly #waitUntil: number;
  readonly #retryUntil: number;
  /** The open sessions: one for each slot until a grant, and then only one. */
  #roles: Role[] = [];
  /** The end of the right. */
  #until = 0;
  /** The end of the pause before the next request. */
  #resumeAt = Infinity;
  /** Attempts in a row that showed neither another holder nor a usable grant. */
  #undecided = 0;
  /** Another session may have led, so the term's state is outdated. */
  #hasMoved = false;
  /** Without an outcome, the machine queues again after a close. */
  #outcome?: LockOutcome;
  #now = 0;
  readonly #actions: LockAction[] = [];

  constructor(options: LockOptions) {
    this.timing = new Timing(options.ttlMs);
    this.#relays = options.relays;
    this.#waitUntil = options.waitUntil ?? Infinity;
    this.#retryUntil = options.retryUntil ?? this.#waitUntil;
  }

  get holds(): boolean {
    return this.state == "leading" || this.state == "stopping";
  }

  /** When the machine needs a `tick`. */
  get wakeAt(): number {
    return Math.min(this.#resumeAt, this.holds ? this.#until : Infinity);
  }

  get #contends(): boolean {
    const { state } = this;
    return state == "opening" || state == "waiting" || state == "granted";
  }

  step(now: number, event: LockEvent): LockAction[] {
    this.#now = now;
    if (this.holds && event.type == "kept") {
      this.#takeRenewal(event.sent, event.role);
    }
    if (this.holds && now >= this.#until) {
      this.#lose("expired");
    }
    switch (event.type) {
      case "start":
        this.#request();
        break;
      case "tick":
        if (now >= this.#resumeAt) {
          this.#request();
        }
        break;
      case "answered":
        this.#onAnswer(event);
        break;
      case "failed":
        this.#onFailure(event.failure);
        break;
      case "stop":
        this.#onStop();
        break;
      case "returned":
        this.#outcome ??= "released";
        this.#close(this.#handOver(event));
        break;
      case "closed":
        this.#onClosed();
    }
    return this.#actions.splice(0);
  }

  /** Only for Node.js, whose exit can't wait for answers or for running work. */
  lastRequests(result?: Result): Request[] {
    return result && this.#roles.length
      ? this.#handOver(result)
      : unusedCloses(this.#roles);
  }

  #onAnswer(answer: Answer): void {
    const tookMs = this.#now - answer.sent;
    if ((this.holds || this.#contends) && this.timing.noteLatency(tookMs)) {
      this.#actions.push({ type: "late", tookMs });
    }
    if (this.holds) {
      this.#keep(answer);
    } else if (this.state == "granted") {
      this.#confirm(answer);
    } else if (this.#contends) {
      this.#choose(answer);
    } else if (this.state == "lost") {
      this.#hasMoved ||= answer.roles[0].epoch != this.#roles[0].epoch;
    }
  }

  #onFailure(failure: LockFailure): void {
    if (this.holds && failure == "gone") {
      this.#lose("lost");
    } else if (this.holds) {
      // A right outlasts any error, and another relay may renew it.
      this.#request(this.#now);
    } else if (!this.#contends) {
      return;
    } else if (failure == "held" || failure == "refused") {
      this.#withdraw(failure);
    } else if (failure == "gone") {
      this.#roles = [];
      this.#countUndecided();
      this.#withdraw();
    } else {
      this.#tryAgain();
    }
  }

  #onStop(): void {
    const isOpenPending = this.state == "opening" && this.#resumeAt == Infinity;
    if (this.holds) {
      this.#endTerm("stopped");
    } else if (this.#contends && !isOpenPending) {
      this.#withdraw("cancelled");
    } else {
      // Only the answer to an `open` tells which sessions to close.
      this.#outcome ??= "cancelled";
    }
  }

  #onClosed(): void {
    if (this.state == "choosing") {
      this.#useGrant();
    } else if (this.#outcome) {
      this.state = "closed";
      this.#actions.push({ type: "done", outcome: this.#outcome });
    } else {
      this.state = "opening";
      this.#actions.push({ type: "open", newId: true });
    }
  }

  // Before the term

  /** Looks for a grant, and prefers one with a predecessor's state. */
  #choose({ sent, roles, crowded }: Answer): void {
    // Only the answer to an `open` numbers the slots.
    this.#roles = roles.map((role, n) => ({
      ...role,
      slot: role.slot ?? n,
      session: role.session ?? this.#roles[n]?.session,
    }));
    const grants = this.#roles.filter((role) => role.leads);
    const won = grants.find((role) => role.state != undefined) ?? grants.at(0);
    if (this.#outcome) {
      this.#withdraw();
    } else if (won) {
      const others = this.#roles.filter((role) => role != won);
      this.#roles = [won];
      this.#until = this.timing.rightUntil(sent, won);
      this.#close(unusedCloses(others), "choosing");
    } else if (roles.some((role) => role.error)) {
      // A repeated `open` renews the living sessions, and replaces the others.
      const pauses = this.state == "opening";
      this.state = "opening";
      this.#tryAgain(pauses);
    } else if (this.#now >= this.#waitUntil) {
      this.#withdraw("held");
    } else {
      this.state = "waiting";
      this.#undecided = 0;
      this.#proceed(crowded);
    }
  }

  /** Takes the renewal of a grant whose right was too short. */
  #confirm({ sent, roles: [role] }: Answer): void {
    const { epoch, slot, state } = this.#roles[0];
    if (role.epoch == epoch) {
      this.#roles = [{ ...role, slot, state }];
      this.#until = this.timing.rightUntil(sent, role);
      this.#useGrant();
    } else {
      this.#roles = [role];
      this.#countUndecided();
      this.#withdraw();
    }
  }

  #useGrant(): void {
    const { session, slot, epoch, state, yieldMs } = this.#roles[0];
    const until = this.#until;
    const isFresh = this.timing.isFresh(this.#now, until);
    if (this.#outcome || yieldMs || (!isFresh && this.timing.isTooSlow)) {
      // The grant is of no use here, so pass it on.
      this.#countUndecided();
      this.#withdraw();
    } else if (isFresh) {
      this.state = "leading";
      this.#resumeAt = this.#now + BRIEF_MS;
      this.#actions.push({ type: "begin", session, slot, epoch, state, until });
    } else {
      const pauses = this.state == "granted";
      this.state = "granted";
      this.#tryAgain(pauses);
    }
  }

  /**
   * However short the wait is, each relay gets an attempt. One more makes up
   * for an idle connection that has died.
   */
  #countUndecided(): void {
    if (++this.#undecided > this.#relays && this.#now >= this.#retryUntil) {
      this.#outcome ??= "unavailable";
    }
  }

  #tryAgain(pauses = false): void {
    this.#countUndecided();
    if (this.#outcome) {
      this.#withdraw();
    } else {
      this.#proceed(pauses, this.#now);
    }
  }

  /** Closes the sessions before any work has begun. */
  #withdraw(outcome?: LockOutcome): void {
    this.#outcome ??= outcome;
    this.#close(unusedCloses(this.#roles));
  }

  // During the term

  #keep({ sent, roles: [role], crowded }: Answer): void {
    this.#takeRenewal(sent, role);
    if (this.holds) {
      this.#roles[0].seen = role.seen;
      this.#proceed(crowded);
    }
  }

  #takeRenewal(sent: number, role: Role): void {
    if (role.epoch != this.#roles[0].epoch) {
      this.#hasMoved = true;
      return this.#lose("lost", role.endReason);
    }
    // An earlier right holds even if a later answer gives less.
    this.#until = Math.max(this.#until, this.timing.rightUntil(sent, role));
    this.#actions.push({ type: "extend", until: this.#until });
    if (role.yieldMs) {
      this.#endTerm("handoff", role.endReason);
    }
  }

  /** Renewals go on, because the work needs its right while it stops. */
  #endTerm(reason: EndReason, why?: string): void {
    if (this.state == "leading") {
      this.state = "stopping";
      this.#actions.push({ type: "end", reason, why });
    }
  }

  /** Further renewals would keep the baton from the other candidates. */
  #lose(reason: "lost" | "expired", why?: string): void {
    this.#endTerm(reason, why);
    this.state = "lost";
    this.#outcome = reason;
    this.#resumeAt = Infinity;
  }

  #handOver(result: Result): Request[] {
    const { session, epoch } = this.#roles[0];
    const { state, finished, failed } = result;
    const lapse = this.#outcome == "expired" ? "lease_expired" : undefined;
    const endReason = failed ? "failed" : lapse;
    const close = { op: "close", session, endReason };
    if (this.#hasMoved) {
      return unusedCloses([{ session }]);
    }
    if (state != undefined) {
      const handed = { epoch, state, finished: finished || undefined };
      return [{ op: "close", session, ...handed, endReason }];
    }
    return mustErase(result)
      ? [{ op: "save", session, epoch }, close]
      : [close];
  }

  // Requests

  #proceed(pauses?: boolean, answerBy?: number): void {
    if (!pauses) {
      return this.#request(answerBy);
    }
    this.#resumeAt = this.#now + this.timing.pauseMs;
    if (!this.holds && this.#now < this.#waitUntil) {
      this.#resumeAt = Math.min(this.#resumeAt, this.#waitUntil);
    }
  }

  #request(answerBy = this.#answerBy()): void {
    this.#resumeAt = Infinity;
    if (this.state == "opening") {
      this.#actions.push({ type: "open", newId: false });
    } else {
      const sessions = this.#roles.map((role) => role.session);
      // Without `seen`, each answer with a grant also contains its state.
      const seen = this.holds ? this.#roles[0].seen : undefined;
      this.#actions.push({ type: "renew", sessions, seen, answerBy });
    }
  }

  /** Returns until when the next renewal may wait for news. */
  #answerBy(): number {
    const { ttlMs, waitMs } = this.timing;
    const reserveAt = this.#until - (ttlMs * RESERVE_PERCENT) / 100;
    const wanted = this.holds
      ? Math.max(reserveAt, this.#now + waitMs / 10)
      : Math.max(this.#waitUntil, this.#now);
    return Math.min(wanted, this.#now + waitMs);
  }

  #close(requests: Request[], state: LockState = "closing"): void {
    this.state = state;
    this.#resumeAt = Infinity;
    if (state == "closing") {
      this.#roles = [];
    }
    if (requests.length) {
      const hurry = this.#outcome == "unavailable";
      this.#actions.push({ type: "close", requests, hurry });
    } else {
      this.#onClosed();
    }
  }
}

/** Sessions without a term pass on the states of their grants, seen or not. */
function unusedCloses(roles: Partial<Role>[]): Request[] {
  const closes: Request[] = [];
  const sessions = [];
  for (const { session, epoch, state } of roles) {
    if (state != undefined) {
      closes.push({ op: "close", session, epoch, state });
    } else if (session) {
      sessions.push({ session, seen: NOTHING_SEEN });
    }
  }
  return sessions.length ? [...closes, { op: "close", sessions }] : closes;
}
