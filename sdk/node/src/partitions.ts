// A worker is a session with many parts, which it yields one by one.
import { randomBytes, randomUUID } from "node:crypto";
import { hostname } from "node:os";

import { Backoff } from "./backoff.js";
import { now } from "./clock.js";
import { BatonError, hasCode, messageOf, passes } from "./errors.js";
import type { Relays } from "./relays.js";
import { type Job, type Part, processName, Session } from "./session.js";
import { type Grant, type HeldTerm, isEndOf, mustErase } from "./term.js";
import type { Term } from "./types.js";
import type { Fields } from "./wire.js";

/** A worker that can't save its states waits this long for each request to yield. */
const LEAVE_MS = 5000;
/** The key of a failing partition outlasts the longest pause before a retry. */
const FAILING_MS = 90_000;

export class Worker extends Session {
  /** The last such epoch of each partition. */
  readonly #yielded = new Map<number | undefined, number>();
  /** Likewise. The close passes on the states of all other grants. */
  readonly #begun: Record<number, number> = {};
  readonly #keep: boolean;
  readonly #retries: boolean;
  /** A yield makes the cluster ask for the next partition, which the last list lacks. */
  #hasYielded = false;
  /** An answer has listed a yielded epoch, so a new session replaces this one. */
  #hasEpochReturned = false;
  /** When the last list of partitions arrived. */
  #listed = 0;
  /** Undefined after an update without an answer. */
  #weightless?: boolean = false;
  /** While it leaves: since when no state has gone out. */
  #stalled?: number;

  constructor(relays: Relays, { name, keep = false, retry, ...job }: Job) {
    const ours = `${process.pid}@${hostname()}.${randomBytes(3).toString("hex")}`;
    const repartition = job.repartition || undefined;
    const optional = { process: name || processName() };
    super(relays, { ...job, repartition, tab: name || ours }, optional);
    if (keep && !name) {
      throw new TypeError("keep needs a name");
    }
    this.#keep = keep;
    this.#retries = Boolean(retry);
  }

  scopeOf({ partition }: Term): Fields {
    return { user: this.opening.user, partition };
  }

  protected async step(): Promise<void> {
    const parts = [...this.parts.values()];
    const part =
      parts.find(({ over, term }) => over && !term) ??
      parts.find(({ unread }) => unread);
    const hasStopped = this.leaving && !this.isWorking;
    const unasked = hasStopped && !part && parts.find(isToLeave);
    const sheds = (this.leaving && !this.#keep) || this.isTooSlow;
    if (hasStopped && !this.#owes(parts)) {
      this.spent = true;
      this.#reportUnsaved(parts);
    } else if (sheds !== this.#weightless) {
      const weight = sheds ? 0 : (this.opening.weight ?? 1);
      this.#weightless = undefined;
      await this.renew({ op: "update", weight });
      this.#weightless = sheds;
    } else if (unasked) {
      await (this.#hasYielded ? this.renew() : this.#leaveState(unasked));
    } else if (!part || part.unread) {
      await this.renew(part && { partition: part.partition });
    } else if (mustErase(part)) {
      await this.#leaveState(part);
    } else if (part.over == "lost" && isToLeave(part)) {
      await this.#saveVanished(part);
    } else {
      await this.#yield(part);
    }
  }

  /** True while a worker that leaves may still hand a state over. */
  #owes(parts: Part[]): boolean {
    const isDue = (part: Part) =>
      part.unread || isToLeave(part) || (part.left?.refusal && part.over);
    const stalledMs = now() - (this.#stalled ??= now());
    return parts.some(isDue)
      ? stalledMs <= Math.max(LEAVE_MS, this.route.relays.timeoutMs)
      : stalledMs <= LEAVE_MS &&
          !this.#keep &&
          parts.some(({ left }) => left?.refusal);
  }

  #reportUnsaved(parts: Part[]): void {
    const { length } = parts.filter((part) => part.unread || isToLeave(part));
    if (length) {
      const message = `the states of ${length} partitions of ${this.opening.user} weren't handed over`;
      const error = new BatonError("UNAVAILABLE", message);
      this.route.relays.reportFailure("a worker's stop", error);
    }
  }

  protected override async recover(error: unknown): Promise<void> {
    if (this.session || !hasCode(error, 409)) {
      return super.recover(error);
    }
    // Another worker has our name, or the others still have another count.
    this.route.relays.report(error);
    await this.pause();
  }

  async #yield(part: Part): Promise<void> {
    const { partition = 0, epoch } = part;
    const state = part.state ?? undefined;
    try {
      await this.post({ op: "yield", partition, epoch, state });
    } catch (error) {
      if (state === undefined || !isRefusal(error)) {
        throw error;
      }
      // The next attempt goes without the refused state.
      part.state = undefined;
      part.hadState = false;
      return this.route.relays.report(error);
    }
    this.parts.delete(partition);
    this.#yielded.set(partition, epoch);
    this.#hasYielded = true;
    await this.#passedOn();
  }

  /** Leaves a state that no successor has asked for to the next holder, or erases the saved one. */
  async #leaveState(part: Part): Promise<void> {
    try {
      await this.post(this.#lastSave(part));
      part.left = {};
    } catch (refusal) {
      if (!isRefusal(refusal)) {
        throw refusal;
      }
      if (part.isFinished && hasCode(refusal, 400)) {
        // Relays before 0.6.0 refuse `finished`, so the next attempt omits it.
        part.isFinished = false;
        return;
      }
      // Older relays and clusters have nothing to erase.
      part.left = mustErase(part) ? {} : { refusal };
    }
    part.hadState = false;
    await this.#passedOn();
  }

  /**
   * The session may still hold a partition that has vanished from an answer.
   * No hand-off waits then, so the yield alone would drop the state.
   */
  async #saveVanished(part: Part): Promise<void> {
    try {
      // The next holder runs even finished work again.
      await this.post(this.#lastSave({ ...part, isFinished: false }));
      part.left = {};
    } catch (refusal) {
      if (!isRefusal(refusal)) {
        throw refusal;
      }
      // STALE_EPOCH means that the partition is really lost.
      part.left = hasCode(refusal, 409) ? {} : { refusal };
      if (part.left.refusal) {
        this.route.relays.report(refusal);
      }
    }
    await this.#passedOn();
  }

  #lastSave(part: Part): Fields {
    const { partition, epoch, state } = part;
    const finished = part.isFinished || undefined;
    const left = mustErase(part) ? {} : { state, stopped: true, finished };
    return this.numbered({ op: "save", partition, epoch, ...left });
  }

  /** Yields and saves bring no right, so a long row of them needs renewals in between. */
  async #passedOn(): Promise<void> {
    this.#stalled = undefined;
    if (now() - this.#listed > this.waitMs / 2) {
      await this.renew();
    }
  }

  protected override take(grants: Grant[], until: number, read: unknown) {
    this.#listed = now();
    this.#hasYielded = false;
    // A yielded epoch returns after a relay had lost the cluster. An earlier
    // attempt to yield may still take effect, so only a new session works safely.
    if (grants.some((one) => this.#yielded.get(one.partition) == one.epoch)) {
      this.spent = this.#hasEpochReturned = true;
      return;
    }
    super.take(grants, until, read);
    for (const [partition, { unread, over }] of this.parts) {
      // A yield could complete a hand-off without the unread state.
      if (unread && over == "lost") {
        this.parts.delete(partition);
      }
    }
  }

  protected async serve(term: HeldTerm): Promise<void> {
    this.#begun[term.partition ?? 0] = term.epoch;
    let backoff;
    do {
      try {
        await this.work(term);
        term.noteSuccess();
        return;
      } catch (error) {
        if (term.signal.aborted) {
          if (!isEndOf(term, error)) {
            this.route.relays.report(error);
          }
        } else if (this.#retries) {
          backoff ??= new Backoff();
          await this.#showFailure(term, error, backoff.failed());
          await backoff.pause(term.signal);
        } else {
          this.fail(error);
        }
      }
    } while (!term.signal.aborted);
  }

  /** Tells the app, and writes the key that `baton partitions` prints. */
  async #showFailure(term: HeldTerm, error: unknown, failures: number) {
    const { relays } = this.route;
    const { partition, signal } = term;
    relays.reportFailure(
      `partition ${partition} of ${this.opening.user}`,
      error,
    );
    try {
      await this.fork(signal).call("/v1/state", {
        ...term.fence,
        op: "set",
        id: randomUUID(),
        key: `failing/partition-${partition}`,
        value: { error: messageOf(error), failures },
        ttlMs: FAILING_MS,
      });
    } catch (refusal) {
      if (!signal.aborted) {
        relays.report(refusal);
      }
    }
  }

  /** Leaves the states for the next session, which runs even finished work again. */
  async #leaveStates(): Promise<void> {
    const parts = [...this.parts.values()].filter(isToLeave);
    for (const part of parts) {
      const save = this.#lastSave({ ...part, isFinished: false });
      const error = await this.saveLast(save);
      if (!error) {
        part.left = {};
      } else if (passes(error)) {
        break;
      }
    }
    this.#reportUnsaved(parts);
  }

  protected async finish(): Promise<void> {
    if (this.#hasEpochReturned) {
      await this.#leaveStates();
    }
    const { session, leaving } = this;
    const lost = [...this.parts.values()].find(({ left }) => left?.refusal);
    if (lost) {
      this.route.relays.report(lost.left?.refusal);
    }
    if (session) {
      const detach = this.#keep && leaving;
      await this.close({ session, detach, begun: this.#begun });
    }
  }

  protected lastRequests(): Fields[] {
    const { session } = this;
    const saves = [...this.parts.values()]
      .map((part) => {
        const { state, hadState } = part.term ?? part;
        return { ...part, state, hadState };
      })
      .filter(isToLeave)
      .map((part) => this.#lastSave(part));
    // No `begun`: an older relay would refuse it, and an exit repeats nothing.
    return session
      ? [...saves, { op: "close", session, detach: this.#keep }]
      : [];
  }
}

const isToLeave = (part: Part) =>
  (part.state != undefined || mustErase(part)) && !part.left;

/** True if a repeat with the same state is of no use, though the session lasts. */
const isRefusal = (error: unknown) =>
  !passes(error) && !hasCode(error, 401, 410);
