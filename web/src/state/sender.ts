/* Brings writes to the cluster, one of each key at a time.
 *
 * A page sends its own writes. If it stays silent, because it's closed or
 * frozen, the other tabs send them. Two tabs may then send the same write: its
 * id makes the cluster apply it once. */
import { toUtf8 } from "../bytes.js";
import type { Core } from "../tab/core.js";
import { CONFLICT, isTemporary, NOT_SENT, OK } from "../wire/wire.js";
import { NO_VALUE, type Batches } from "./batches.js";
import { Doubts, type Answer, type DoubtsOwner } from "./doubts.js";
import { textAt, type Entry, type Text } from "./map.js";
import { GONE_MS, Patience } from "./patience.js";
import type { Replica } from "./replica.js";
import { steady } from "./time.js";
import {
  markConfirmed,
  markRefused,
  markSent,
  markUnsent,
  type Write,
} from "./write.js";

/* Writes under way: a whole map of the default size. A large one counts several
 * times, because it would only wait at the relay, ahead of messages. */
const WINDOW = 256;
const LARGE_LENGTH = 1_024;
const LARGE_WEIGHT = 8;
/* A step looks at all writes and keys, so the confirmations of a burst share one. */
const GATHER_MS = 10;
export const RETRY_MS = 500;
/* Silence of a page after which another sends its writes. A random part lets
 * one tab start first, and the others then hear from it. */
const SILENCE_MS = 400;

/** Computes a write's value from the key's current one. May throw. */
export type Redo = (theirs: Text) => Text;

export interface SenderOwner extends DoubtsOwner {
  readonly batches: Batches;
  /** For another page's write. False: the owner reads storage first, and wakes. */
  mayTakeOver(write: Write): boolean;
  /** See StateStore.claim(). */
  claim(write: Write): Promise<Write | undefined>;
  /** "closed": no page here has opened the key's state, so nothing is known. */
  redoOf(write: Write): Redo | "closed" | undefined;
  /** The write can't be applied to `theirs`; `error`: why not. */
  giveUp(write: Write, theirs?: Entry, error?: unknown): void;
  wake(at?: number): void;
}

interface Attempt {
  busy?: boolean;
  /** Not before this time. */
  at?: number;
  /** After CONFLICT: the key's revision, which the map must reach first. */
  awaits?: number;
  /** The search for another tab's attempt of this page's update. */
  search?: "running" | "over";
}

export class Sender {
  readonly patience = new Patience();
  readonly #owner: SenderOwner;
  readonly #core: Core;
  readonly #doubts: Doubts;
  readonly #attempts = new WeakMap<Write, Attempt>();
  /** When a tab last spoke of a page's writes. */
  readonly #heard = new Map<number, number>();
  readonly #silence_ms = SILENCE_MS * (1 + Math.random());
  #connected = 0;
  #busy = 0;

  constructor(core: Core, owner: SenderOwner) {
    this.#owner = owner;
    this.#core = core;
    this.#doubts = new Doubts(core, owner);
  }

  /** The other pages begin to send now, too. */
  connect(): void {
    this.#connected = steady();
    this.#heard.clear();
    this.patience.connect();
  }

  /** Another cluster may never reach the revisions that conflicts have named. */
  forgetRevisions(): void {
    for (const write of this.#owner.replica.writes) {
      delete this.#attempts.get(write)?.awaits;
    }
  }

  heardOf({ page }: Write): void {
    this.#heard.set(page, steady());
  }

  isBusy(write: Write): boolean {
    return !!this.#attempts.get(write)?.busy;
  }

  /** Sends what is due. The map must be live. `leaves`: the page does. */
  send(now: number, leaves = false): void {
    const { replica, page, journal, batches } = this.#owner;
    for (const write of replica.heads) {
      const attempt = this.#attempts.get(write) ?? {};
      this.#attempts.set(write, attempt);
      if (
        this.#busy < WINDOW &&
        !write.outcome &&
        this.#isDue(replica, write, attempt, now) &&
        (write.page == page
          ? (leaves || !batches.combine(write, now)) &&
            journal.mayLeave(write, leaves)
          : !leaves &&
            this.#isAbandoned(write, now) &&
            this.#owner.mayTakeOver(write)) &&
        this.#prepare(replica, write, attempt, now)
      ) {
        void this.#try(write, attempt);
      }
    }
  }

  /** `isReading`: the page sends nothing until storage has answered. */
  showLife(now: number, isReading: boolean): void {
    const { replica, page, journal } = this.#owner;
    const isOwnUpdate = (write: Write) =>
      write.page == page && write.kind == "update";
    if (this.patience.owesSign(replica.writes.some(isOwnUpdate), now)) {
      const isHeldUp = replica.heads.some(
        (write) => isOwnUpdate(write) && (isReading || journal.holds(write)),
      );
      journal.showLife(replica, !isHeldUp);
    }
    if (this.patience.signAt) {
      this.#owner.wake(this.patience.signAt);
    }
  }

  /** True if that time has come; else wakes the owner then. */
  #reached(at: number, now: number): boolean {
    if (at > now) {
      this.#owner.wake(at);
    }
    return at <= now;
  }

  /** A page with another host is never heard, but was alive when it made the write. */
  #assumedAliveAt({ madeAt = 0 }: Write, now: number): number {
    const age = Date.now() - madeAt;
    return Math.max(this.#connected, age < 0 ? 0 : now - age);
  }

  #silentSince(write: Write, now: number): number {
    return this.#heard.get(write.page) ?? this.#assumedAliveAt(write, now);
  }

  #isPatienceOver(update: Write, now: number): boolean {
    const assumedAt = this.#assumedAliveAt(update, now);
    return this.#reached(this.patience.deadlineOf(update, now, assumedAt), now);
  }

  #isDue({ map }: Replica, write: Write, attempt: Attempt, now: number) {
    const { busy, at = 0, awaits } = attempt;
    const behind = awaits
      ? map.revision < awaits
      : awaits == 0 && !!write.base && map.revisionOf(write.key) == write.base;
    return (
      !busy &&
      !behind &&
      attempt.search != "running" &&
      this.#reached(at, now) &&
      !this.#isOvertaken(write, now)
    );
  }

  /** In a stall, a later write may have left first. Its outcome decides about this one. */
  #isOvertaken(write: Write, now: number): boolean {
    return this.#owner.replica
      .queueOf(write.key)
      .some(
        (later) =>
          later != write &&
          later.state != "unsent" &&
          (later.state == "confirmed" ||
            this.isBusy(later) ||
            !this.#reached(this.#silentSince(later, now) + GONE_MS, now)),
      );
  }

  #isAbandoned(write: Write, now: number): boolean {
    return this.#reached(this.#silentSince(write, now) + this.#silence_ms, now);
  }

  /**
   * True if another tab has given up on this update, and has sent a later write.
   * A set() from before the update was stored is concurrent with it, not later.
   */
  #isPassed(replica: Replica, write: Write): boolean {
    const passedAt = replica.passedAt.get(write) ?? -Infinity;
    return (
      replica.isPassedByItsPage(write, this.#core.device) ||
      this.#owner.journal.wasStoredBefore(write, passedAt)
    );
  }

  /** Bases a conditional write on the map. False: it can't be sent. */
  #prepare(
    replica: Replica,
    write: Write,
    attempt: Attempt,
    now: number,
  ): boolean {
    if (write.kind == "set" || write.state == "sent") {
      return true;
    }
    const entry = replica.map.entries.get(write.key);
    const before = textAt(now, entry);
    let { text } = write;
    if (write.kind == "update" && this.#isPassed(replica, write)) {
      this.#owner.giveUp(write, entry);
      return false;
    }
    if (before != write.before) {
      if (
        write.kind == "update" &&
        write.before != NO_VALUE &&
        !attempt.search &&
        this.#mayBeTakenOver(write)
      ) {
        void this.#searchAttempts(write, attempt);
        return false;
      }
      const redo = this.#owner.redoOf(write);
      const patient =
        write.kind == "update" &&
        write.page != this.#owner.page &&
        !this.#isPatienceOver(write, now);
      if (redo == "closed" || patient) {
        return false;
      }
      if (!redo) {
        this.#owner.giveUp(write, entry);
        return false;
      }
      try {
        text = redo(before);
      } catch (error) {
        if (!this.#owner.batches.split(write)) {
          this.#owner.giveUp(write, entry, error);
        }
        return false;
      }
    }
    Object.assign(write, { text, before, base: entry?.revision ?? 0 });
    return true;
  }

  async #searchAttempts(write: Write, attempt: Attempt): Promise<void> {
    attempt.search = "running";
    const failure = await this.#doubts.searchAttempts(write);
    attempt.search = failure ? undefined : "over";
    if (failure) {
      attempt.at = steady() + (failure.retry_ms || RETRY_MS);
    }
    this.#owner.wake();
  }

  async #try(write: Write, attempt: Attempt): Promise<void> {
    const owner = this.#owner;
    const { replica } = owner;
    // An earlier attempt may have taken effect.
    let repeats = write.state == "sent";
    let isWanted = true;
    const weight = (write.text ?? "").length > LARGE_LENGTH ? LARGE_WEIGHT : 1;
    attempt.busy = true;
    attempt.awaits = undefined;
    this.#busy += weight;
    markSent(write);
    if (
      write.page != owner.page ||
      (write.kind == "set" && this.#mayBeTakenOver(write))
    ) {
      const stored = await this.#claim(write);
      repeats ||= stored?.state == "sent";
      isWanted = this.#isStillWanted(replica, write, stored);
    }
    const { turn } = write;
    let answer: Answer | undefined;
    if (isWanted && this.#doubts.mayBeOutdated(write)) {
      const askedAt = steady();
      answer = await this.#doubts.refuseIfOutdated(write);
      isWanted = !answer && !write.outcome && replica == owner.replica;
      if (isWanted && steady() >= askedAt + SILENCE_MS) {
        isWanted = this.#isStillWanted(
          replica,
          write,
          await this.#claim(write),
        );
      }
    }
    if (
      (isWanted || answer) &&
      replica.isSuperseded(write, this.#core.device, Date.now())
    ) {
      answer = { status: OK };
    } else if (isWanted) {
      answer = await this.#put(write, repeats);
    }
    attempt.busy = false;
    this.#busy -= weight;
    if (answer && !write.outcome) {
      // With a later turn, another tab has made an attempt whose end is unknown.
      if (hadNoEffect(answer, repeats) && write.turn == turn) {
        markUnsent(write);
      }
      this.#onAnswer(write, attempt, answer);
    }
    const gathers = this.#busy && write.state == "confirmed";
    owner.wake(gathers ? steady() + GATHER_MS : undefined);
  }

  /** This page may have been blocked, while others sent the write and later ones. */
  #mayBeTakenOver(write: Write): boolean {
    return (
      this.#owner.journal.isStored(write) &&
      Math.abs(Date.now() - write.madeAt!) > SILENCE_MS
    );
  }

  /**
   * An answer that has waited for a blocked page is out of date, so this asks again.
   * Storage may just be slow, so each further answer may take longer.
   */
  async #claim(write: Write): Promise<Write | undefined> {
    let first: Write | undefined;
    for (let limit_ms = SILENCE_MS; ; limit_ms *= 4) {
      const askedAt = steady();
      const stored = await this.#owner.claim(write);
      if (!stored || stored.outcome) {
        return stored;
      }
      first ??= stored; // the later ones show this page's own claim
      if (steady() < askedAt + limit_ms) {
        return first;
      }
    }
  }

  /** Learns from the answer to a claim. */
  #isStillWanted(replica: Replica, write: Write, stored?: Write): boolean {
    // Its page has ended it, or couldn't store it and must send it itself.
    const isGone = !stored && write.page != this.#owner.page;
    if (isGone) {
      replica.drop(write);
    } else if (stored?.outcome) {
      replica.learn(stored);
    }
    return !isGone && !write.outcome && replica == this.#owner.replica;
  }

  async #put(write: Write, repeats: boolean): Promise<Answer> {
    const owner = this.#owner;
    const { key, id, base, text, expires, epoch } = write;
    const deleted = text == undefined;
    owner.changed(write);
    owner.wake();
    // First, so that the other tabs don't wait for the work of the request.
    owner.journal.announce(owner.replica);
    const answer = await this.#core.attempt({
      put: {
        key,
        value: toUtf8(text),
        deleted,
        id,
        based_on: base,
        conditional: write.kind != "set",
        ttl_ms: expires && !deleted ? Math.max(1, expires - steady()) : 0,
        epoch,
        term_slot: write.slot,
        leader_only: write.leaderOnly && !deleted,
      },
    });
    return repeats && answer.status == CONFLICT && write.kind == "update"
      ? this.#doubts.verify({ ...write, base }, answer)
      : answer;
  }

  #onAnswer(write: Write, attempt: Attempt, answer: Answer): void {
    const { status, message = "", retry_ms, written, final } = answer;
    if (!status) {
      markConfirmed(write, written?.revision ?? 0);
    } else if (status == CONFLICT) {
      attempt.awaits = written?.revision ?? 0;
    } else if (isTemporary(status) && !final) {
      attempt.at = steady() + (retry_ms || RETRY_MS);
    } else if (!this.#owner.batches.split(write)) {
      markRefused(write, { status, message });
    }
    if (write.state != "sent") {
      this.#owner.changed(write);
    }
  }
}

/** A relay may refuse a repeat without asking the cluster, which knows its id. */
const hadNoEffect = ({ status }: Answer, repeats: boolean): boolean =>
  status == CONFLICT ||
  (!!status && !repeats && (status == NOT_SENT || !isTemporary(status)));
