/* One tab's part in the local election for one role. To its Lead, it plays the
 * relay: it offers, grants, renews and revokes.
 *
 *    following --no tab claims--> claiming --its claim is the only one--> holding
 *        ^---- a better claim -------'                                       |
 *        '---- yielding <---- a better tab is ready, or it has no work ------'
 *
 * The better tab asks for a hand-off itself, so a frozen one never gets it. */
import { fromUtf8, toUtf8 } from "../bytes.js";
import type { Ask } from "../host/protocol.js";
import type { Run } from "../lead/job.js";
import { Lead, pack, type Owner } from "../lead/lead.js";
import { clock } from "../tab/clock.js";
import type { EndReason, RoleOptions, Scope } from "../types.js";
import { LEVEL_DEVICE } from "../wire/wire.js";
import type { Epochs } from "./epochs.js";
import type { LastTerms } from "./last-terms.js";
import {
  areStrangers,
  RENEW_MS,
  STATE_WAIT_MS,
  type Candidacy,
  type OfUser,
  type RoleKey,
  type Row,
  type TermNote,
} from "./protocol.js";
import type { Reading, Table } from "./table.js";

/* A tab must be the better one for so long before it asks for the role. Visibility
 * alone needs longer, so that a brief switch of tabs moves nothing. */
const DWELL_MS = 2000;
const VISIBLE_DWELL_MS = 10_000;
/* A hand-off waits so long for running requests. It's less than OFFER_MS. */
const ANSWERS_MS = 20_000;
/* A vacant role is left to a better tab for so long. That tab may be frozen. */
const DEFER_MS = 250;
const DEFER_EVICTION_MS = 60;
/* Warm code that isn't ready by then starts again. */
const OFFER_MS = 30_000;
const YIELD_MS = 2000;
/* After resign(), as in a cluster's default policy. */
const COOLDOWN_MS = 30_000;
/* For a late timer, and for the cleanup after the abort. */
const LEEWAY_MS = 20;
/* For the option `local`: below any other epoch, and not that of warm code. */
const FALLBACK_EPOCH = -1;

export interface RoleOwner {
  /** Its terms have no real epoch, and pass no state on. */
  readonly isFallback: boolean;
  readonly epochs: Epochs;
  readonly lastTerms: LastTerms;
  /** The part of the lease that remains even if the lease shrinks. */
  readonly certainMs: number;
  /** undefined: the tab can't lead with these options. */
  scoreOf(options: RoleOptions): number | undefined;
  /** True while a handler runs for a request to that role. */
  isAnswering(key: RoleKey): boolean;
  /** Tells the other tabs. */
  announce(note: TermNote): void;
  refresh(): Promise<void>;
  changed(why: string): void;
  failed(error: unknown): void;
}

export type Candidate = Candidacy & { row: Row };

export const nameOf = (key: RoleKey): string => key.slice(key.indexOf("/") + 1);

export const candidatesOf = (rows: Row[], key: RoleKey): Candidate[] =>
  rows.flatMap((row) => (row.roles[key] ? { ...row.roles[key], row } : []));

/** A score's lowest bit is the visibility. */
const priorityOf = (score = -Infinity): number => Math.floor(score / 2);

/** All tabs agree on this order. */
export function isBetter(
  one: Candidate,
  score: number | undefined,
  id: string,
): boolean {
  return one.score == score
    ? one.row.id < id
    : (one.score ?? -Infinity) > (score ?? -Infinity);
}

/** A call of lead(). `off` is set while the tab meets its conditions. */
interface Work {
  run: Run;
  options: RoleOptions;
  off?: () => void;
}

export class Role implements Owner {
  readonly lead: Lead;
  readonly hasLateTimers = false;
  readonly adaptsLease = true;
  readonly lapse: Owner["lapse"] = [
    "it was blocked or asleep for too long",
    "silent",
  ];
  readonly #key: RoleKey;
  readonly #owner: RoleOwner;
  readonly #works = new Set<Work>();
  #state: "following" | "claiming" | "holding" | "yielding" = "following";
  #epoch?: number;
  #left?: TermNote;
  /** Against the term with that epoch. All times are of performance.now(). */
  #challenge?: { epoch: number; since: number; state?: "offered" | "ready" };
  /** Since when a better tab has been ready to take over. */
  #outrankedAt?: number;
  #claimAt?: number;
  /** The newest state that a rival says it has posted, and the end of the wait for it. */
  #awaited?: { epoch: number; due: number };
  #cooldownEnd = 0;

  constructor(key: RoleKey, owner: RoleOwner) {
    this.#key = key;
    this.#owner = owner;
    this.lead = new Lead(nameOf(key) as Scope, LEVEL_DEVICE, this);
  }

  /** undefined: the tab has nothing to do with the role any more. */
  get candidacy(): Candidacy | undefined {
    const challenge = this.#challenge;
    const claims = this.#state != "following" || undefined;
    if (this.#works.size || claims || this.#left || this.#cooldownEnd) {
      return {
        score: this.#score,
        claims,
        epoch: this.#epoch,
        readyFor: challenge?.state == "ready" ? challenge.epoch : undefined,
        left: this.#left?.epoch,
        hasEnded: (!this.#works.size && !claims) || undefined,
      };
    }
    return undefined;
  }

  get #score(): number | undefined {
    const scores = [...this.#works].flatMap(
      ({ options }) => this.#owner.scoreOf(options) ?? [],
    );
    return scores.length && this.hasWork && !this.#cooldownEnd
      ? Math.max(...scores)
      : undefined;
  }

  add(run: Run, options: RoleOptions): () => void {
    const work: Work = {
      run: (term) => run(Object.assign(term, { local: true })),
      options,
    };
    this.#works.add(work);
    this.checkConditions();
    return () => {
      this.#works.delete(work);
      work.off?.();
      this.report();
    };
  }

  /** The tab's features may have changed. */
  checkConditions(): void {
    for (const work of this.#works) {
      const { off, run, options } = work;
      if (this.#owner.scoreOf(options) == undefined) {
        work.off = undefined;
        off?.();
      } else if (!off) {
        work.off = () => {}; // `run` may start now, and call update()
        this.lead.check();
        work.off = this.lead.handle(run, options);
      }
    }
    this.report();
  }

  /** Acts on the table. Returns the time of its next decision. */
  decide(table: Table, reading?: Reading): number {
    const rivals = candidatesOf(table.rivals, this.#key);
    this.#followTerms(rivals);
    if (performance.now() >= this.#cooldownEnd) {
      this.#cooldownEnd = 0;
    }
    if (reading?.wasEvicted && this.holds) {
      this.#reset("another tab has taken over", "silent");
    }
    if (reading && this.#state == "claiming") {
      this.#claim(table, rivals, reading);
    } else if (reading && this.#state == "holding") {
      this.#hold(rivals, reading);
    }
    return this.#state == "following"
      ? this.#follow(table, rivals)
      : performance.now() + RENEW_MS;
  }

  /** The page closes or freezes. Returns the state for a successor. */
  leave(sentence: string, why: EndReason): TermNote | undefined {
    const epoch = this.#epoch;
    this.#reset(sentence, why);
    if (epoch && !this.#owner.isFallback) {
      this.#keep(epoch, pack({ [this.lead.scope]: this.lead.state }, this));
    }
    return this.#left;
  }

  /** Drops the state for a successor, if a term up to that epoch has left it. */
  erase(epoch: number, tab: OfUser): void {
    if (
      this.#left &&
      this.#left.epoch <= epoch &&
      !areStrangers(this.#left, tab)
    ) {
      this.#left = undefined;
    }
  }

  /** Ends the pauses of failed functions, too. */
  close(): void {
    this.#works.forEach(({ off }) => off?.());
  }

  #reset(sentence: string, why?: EndReason): void {
    this.#state = "following";
    this.#epoch = this.#challenge = undefined;
    this.#claimAt = this.#outrankedAt = this.#awaited = undefined;
    this.lead.drop(sentence, why);
  }

  #keep(epoch: number, state?: Uint8Array): void {
    const { isFallback, lastTerms } = this.#owner;
    if (state?.length && !isFallback && !lastTerms.isForgotten) {
      this.#left = lastTerms.record(this.#key, epoch, fromUtf8(state));
    }
  }

  #followTerms(rivals: Candidate[]): void {
    const { lastTerms } = this.#owner;
    const key = this.#key;
    rivals.forEach(
      ({ epoch, row: { user } }) =>
        epoch && lastTerms.learn({ key, epoch, user }),
    );
    if (this.#left && lastTerms.get(key).epoch > this.#left.epoch) {
      this.#left = undefined;
    }
    // The successor may have opened after the first post.
    if (this.#left && rivals.some(({ claims }) => claims)) {
      this.#owner.announce(this.#left);
    }
  }

  #follow(table: Table, rivals: Candidate[]): number {
    const now = performance.now();
    const score = this.#score;
    if (score == undefined) {
      this.#reset("it can't lead", "idle");
      return this.#cooldownEnd || Infinity;
    }
    const { epoch } = this.#owner.lastTerms.get(this.#key);
    const isReady = this.#challenge?.state == "ready";
    const defers = rivals.some(
      (rival) =>
        !rival.claims &&
        ((rival.readyFor == epoch) == isReady
          ? isBetter(rival, score, table.id)
          : !isReady),
    );
    const claimants = rivals.filter(({ claims }) => claims);
    if (claimants.length) {
      this.#awaitState(rivals);
      const due = this.#evictExpired(
        table,
        claimants,
        defers ? DEFER_EVICTION_MS : 0,
      );
      // After an eviction, the role has been without a leader for long enough.
      this.#claimAt = due <= now ? now : undefined;
      const holder = claimants.find(({ epoch }) => epoch);
      return Math.min(
        due <= now ? now + RENEW_MS : due,
        holder ? this.#contest(holder, claimants, score) : Infinity,
      );
    }
    this.#claimAt ??= now + DEFER_MS;
    if (defers && now < this.#claimAt) {
      return this.#claimAt;
    }
    this.startClaim();
    return now + RENEW_MS;
  }

  /** Safe at any time, because only a later reading begins a term. */
  startClaim(): void {
    if (this.#state == "following" && this.#score != undefined) {
      this.#state = "claiming";
      this.#claimAt = undefined;
    }
  }

  /**
   * Returns the end of the wait. A tab posts its state again while any rival
   * claims, so the wait also runs while this tab waits to evict one.
   */
  #awaitState(rivals: Candidate[]): number {
    const epoch = Math.max(...rivals.map(({ left = 0 }) => left));
    if (this.#awaited?.epoch !== epoch) {
      this.#awaited = { epoch, due: performance.now() + STATE_WAIT_MS };
    }
    return this.#awaited.due;
  }

  /** Returns the time of the first eviction, past or future. */
  #evictExpired(table: Table, claimants: Candidate[], delayMs: number): number {
    let first = Infinity;
    for (const { row } of claimants) {
      const due = table.expiryOf(row) + delayMs;
      first = Math.min(first, due);
      if (due <= performance.now()) {
        table.evict(row);
      }
    }
    return first;
  }

  /** Prepares a hand-off if this tab is better. Returns the time of the next step. */
  #contest(holder: Candidate, claimants: Candidate[], score: number): number {
    const now = performance.now();
    const epoch = holder.epoch!;
    // If one user's holder yielded, another's would still be in the way.
    const isAhead =
      score > (holder.score ?? -Infinity) &&
      !claimants.some(({ row }) => areStrangers(row, holder.row));
    const last = this.#challenge;
    const isExpired = last?.state && now >= last.since + OFFER_MS;
    if (last && (!isAhead || last.epoch != epoch || isExpired)) {
      this.#challenge = undefined;
      this.lead.drop("the offer is over");
    }
    if (!isAhead) {
      return Infinity;
    }
    const challenge = (this.#challenge ??= { epoch, since: now });
    const dwellMs =
      priorityOf(score) > priorityOf(holder.score)
        ? DWELL_MS
        : VISIBLE_DWELL_MS;
    if (!challenge.state && now >= challenge.since + dwellMs) {
      challenge.state = "offered";
      challenge.since = now;
      this.lead.offer({ offer: epoch });
    }
    return challenge.since + (challenge.state ? OFFER_MS : dwellMs);
  }

  #claim(table: Table, rivals: Candidate[], { own, until }: Reading): void {
    const score = this.#score;
    const claimants = rivals.filter(({ claims }) => claims);
    if (
      score == undefined ||
      claimants.some((one) => one.epoch || isBetter(one, score, table.id))
    ) {
      this.#state = "following";
    } else if (claimants.length) {
      this.#evictExpired(table, claimants, 0);
    } else if (own?.roles[this.#key]?.claims && until > clock() + RENEW_MS) {
      const now = performance.now();
      const last = this.#owner.lastTerms.load(this.#key);
      const isPosted = rivals.some(
        ({ left = -1 }) =>
          left > last.epoch || (left == last.epoch && !last.state),
      );
      const due = isPosted ? this.#awaitState(rivals) : 0;
      if (now >= Math.max(due, table.termsBeginAt)) {
        this.#begin(last, until);
      }
    }
  }

  #begin(last: TermNote, until: number): void {
    const { epochs, lastTerms, isFallback } = this.#owner;
    epochs.learn(last.epoch);
    const epoch = (this.#epoch = epochs.next());
    this.#state = "holding";
    this.#challenge = this.#left = undefined;
    // Before the app's code, which may block or crash the tab.
    if (!isFallback) {
      epochs.store();
    }
    this.#owner.announce(lastTerms.record(this.#key, epoch));
    const state = toUtf8(lastTerms.stateOf(last));
    this.lead.grant(
      { epoch: isFallback ? FALLBACK_EPOCH : epoch, state, idle: false },
      until,
    );
  }

  #hold(rivals: Candidate[], { until }: Reading): void {
    const { lead } = this;
    const score = this.#score;
    if (score == undefined || this.#mustYield(rivals, score)) {
      const [reason, why] =
        score == undefined
          ? ["it has no work", "idle"]
          : ["a better tab takes over", "outranked"];
      this.#state = "yielding";
      void lead.revoke(
        { epoch: lead.held, deadline_ms: YIELD_MS, reason },
        why,
      );
    } else if (rivals.length || until > clock() + LEEWAY_MS) {
      // No other tab has led, so a lapse that the app hasn't noticed ends nothing.
      // Without a rival, even a reading that comes too late waits for the next one.
      lead.until = until;
      lead.renew(until);
    }
  }

  /** A hand-off would cut the running requests off, so it waits for them. */
  #mustYield(rivals: Candidate[], score: number): boolean {
    const now = performance.now();
    const isOutranked = rivals.some(
      (one) => one.readyFor == this.#epoch && one.score! > score,
    );
    this.#outrankedAt = isOutranked ? (this.#outrankedAt ?? now) : undefined;
    const waitsMs = this.#owner.isAnswering(this.#key) ? ANSWERS_MS : 0;
    return isOutranked && now >= this.#outrankedAt! + waitsMs;
  }

  // --- for its Lead ---

  get hasWork(): boolean {
    return this.lead.hasWork;
  }

  /** A longer right stays valid until the next reading, so this is never 0. */
  get certainMs(): number {
    return Math.max(this.#owner.certainMs - LEEWAY_MS, 1);
  }

  get holds(): boolean {
    return !!this.#epoch;
  }

  /** Its right is over, but nothing has ended its term yet. */
  get isOverdue(): boolean {
    return this.lead.leads && this.lead.until <= clock() + LEEWAY_MS;
  }

  /** Its term has ended only because its right ran out. */
  get hasLapsed(): boolean {
    return this.#state == "holding" && !this.lead.leads;
  }

  ask({ ready, resign, yielded }: Ask): Promise<void> {
    const ended = resign ?? yielded;
    const epoch = this.#epoch;
    if (ready?.accept && this.#challenge) {
      this.#challenge.state = "ready";
    }
    if (resign) {
      this.#cooldownEnd = performance.now() + COOLDOWN_MS;
    }
    if (epoch && ended?.epoch == this.lead.epoch) {
      this.#reset("it has yielded");
      this.#keep(epoch, ended.state);
      if (this.#left) {
        this.#owner.lastTerms.trim(this.#key);
        this.#owner.announce(this.#left);
      }
    }
    return this.#owner.refresh();
  }

  changed(why: string): void {
    this.#owner.changed(why);
  }

  report(): void {
    void this.#owner.refresh();
  }

  rested(): void {
    this.report();
  }

  failed(error: unknown): void {
    this.#owner.failed(error);
  }

  leeway(): number {
    return LEEWAY_MS;
  }
}
