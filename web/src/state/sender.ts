/* Brings writes to the cluster, one of each key at a time.
 *
 * A page sends its own writes. If it stays silent, because it's closed or
 * frozen, the other tabs send them. Two tabs may then send the same write: its
 * id makes the cluster apply it once. */
import { toUtf8 } from "../bytes.js";
import type { Core } from "../tab/core.js";
import {
  CONFLICT,
  isTemporary,
  NOT_SENT,
  OK,
  UNKNOWN,
  type KeyState,
  type RelayFrame,
} from "../wire/wire.js";
import { NO_VALUE, type Batches } from "./batches.js";
import type { Journal } from "./journal.js";
import { entryOf, textAt, type Entry, type Text } from "./map.js";
import { GONE_MS, Patience } from "./patience.js";
import { wasNotApplied, type Replica } from "./replica.js";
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
/* The length of a key's history, unless a policy shortens it. */
const VERSIONS_KEPT = 10;

/** Computes a write's value from the key's current one. May throw. */
export type Redo = (theirs: Text) => Text;

export interface SenderOwner {
  readonly page: number;
  readonly replica: Replica;
  readonly journal: Journal;
  readonly batches: Batches;
  /** For another page's write. False: the owner reads storage first, and wakes. */
  mayTakeOver(write: Write): boolean;
  /** Resolves when the replica has what the other tabs have stored. */
  readStorage(): Promise<void>;
  /** See StateStore.claim(). */
  claim(write: Write): Promise<Write | undefined>;
  /** Learns what other tabs did with this page's write. False: storage failed. */
  refresh(write: Write): Promise<boolean>;
  /** "closed": no page here has opened the key's state, so nothing is known. */
  redoOf(write: Write): Redo | "closed" | undefined;
  /** The write's state has changed. The owner's next step passes that on. */
  changed(write: Write): void;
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
  readonly #attempts = new WeakMap<Write, Attempt>();
  /** When a tab last spoke of a page's writes. */
  readonly #heard = new Map<number, number>();
  readonly #silence_ms = SILENCE_MS * (1 + Math.random());
  #connected = 0;
  #busy = 0;

  constructor(core: Core, owner: SenderOwner) {
    this.#owner = owner;
    this.#core = core;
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
      // Its page has ended it, or couldn't store it and must send it itself.
      const isGone = !stored && write.page != owner.page;
      if (isGone) {
        replica.drop(write);
      } else if (stored?.outcome) {
        replica.learn(stored);
      }
      repeats ||= stored?.state == "sent";
      isWanted = !isGone && !write.outcome && replica == owner.replica;
    }
    const { turn } = write;
    let answer: Answer | undefined;
    if (isWanted && this.#mayBeOutdated(write)) {
      answer = await this.#refuseIfOutdated(write);
      isWanted = !answer && !write.outcome && replica == owner.replica;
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
   * The key's value may have changed because another tab has applied this very
   * update. Storage knows that, and if it fails, so may the key's history.
   */
  async #searchAttempts(write: Write, attempt: Attempt): Promise<void> {
    const owner = this.#owner;
    const { key, id } = write;
    attempt.search = "running";
    const history = (await owner.refresh(write))
      ? undefined
      : await this.#core.attempt({ history: { key } });
    attempt.search = "over";
    if (history && isTemporary(history.status)) {
      attempt.search = undefined;
      attempt.at = steady() + (history.retry_ms || RETRY_MS);
    } else if (history && write.state == "unsent") {
      const versions = versionsIn(history);
      const applied = versions.find((one) => one.id == id);
      if (applied) {
        write.text = applied.text;
        markConfirmed(write, applied.revision);
      } else if (history.status || !wasNotApplied(write, versions)) {
        const message = `another tab may have sent update("${key}"), and the key has changed too often to tell if it was applied`;
        markRefused(write, { status: UNKNOWN, message });
      }
      owner.changed(write);
    }
    owner.wake();
  }

  /** An answer that has waited for a blocked page is out of date. */
  async #claim(write: Write): Promise<Write | undefined> {
    const askedAt = steady();
    const stored = await this.#owner.claim(write);
    if (!stored || stored.outcome || steady() < askedAt + SILENCE_MS) {
      return stored;
    }
    const again = await this.#owner.claim(write);
    return again && !again.outcome ? stored : again;
  }

  /**
   * Storage loses its last changes in a stall or a loss of power. It may then hold
   * a write that was confirmed long ago. A conditional one can do no harm.
   */
  #mayBeOutdated(write: Write): boolean {
    const { replica, page } = this.#owner;
    return (
      write.kind == "set" &&
      write.page != page &&
      replica.map.revisionOf(write.key) > replica.revisionBefore(write)
    );
  }

  /** The cluster has forgotten such a write's id, and would apply it again. */
  async #refuseIfOutdated(write: Write): Promise<Answer | undefined> {
    const { replica, journal } = this.#owner;
    const { key, id, order, madeAt = order } = write;
    const history = await this.#core.attempt({ history: { key } });
    if (isTemporary(history.status)) {
      return { ...history, status: UNKNOWN };
    }
    const versions = history.versions?.versions ?? [];
    const before = replica.revisionBefore(write);
    // An offline page's map may have lacked earlier versions, so the time counts too.
    const isRecent = (one: KeyState) =>
      one.revision > before && journal.expiry.toLocal(one.wall_ms) > madeAt;
    const own = versions.filter(
      (one) => one.writer == this.#core.device && isRecent(one),
    );
    // Its page had seen a version that is newer than this write.
    const isPassed = own.some(({ based_on }) =>
      versions.some((one) => one.revision == based_on && isRecent(one)),
    );
    // A shorter history may begin with the key's first version.
    const mayBeForgotten =
      versions.length >= VERSIONS_KEPT &&
      versions.every((one) => one.revision > before) &&
      // The oldest one may have been under way when the page made this write.
      own.some((one) => one != versions.at(-1));
    const isOutdated =
      (isPassed || mayBeForgotten) && versions.every((one) => one.id != id);
    if (isOutdated || own.length) {
      await this.#owner.readStorage();
    }
    // Storage may show that a later write has replaced this one. With the history,
    // that is proof enough even if the write's page had no map.
    if (own.length && replica.hasLaterConfirmed(write, Date.now())) {
      return { status: OK };
    }
    const message = `this device has since changed "${key}" too often to tell if the write was applied`;
    return isOutdated ? { status: UNKNOWN, message, final: true } : undefined;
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
      ? this.#verify({ ...write, base }, answer)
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

  /**
   * The cluster knows a write's id only while it keeps that version. So after a
   * lost answer, CONFLICT may also mean that the update was applied long ago.
   */
  async #verify(write: Write, conflict: RelayFrame): Promise<Answer> {
    const history = await this.#core.attempt({ history: { key: write.key } });
    const versions = versionsIn(history);
    if (
      isTemporary(history.status) ||
      versions.some(({ id }) => id == write.id)
    ) {
      return { ...conflict, status: UNKNOWN, retry_ms: history.retry_ms };
    }
    if (!history.status && wasNotApplied(write, versions)) {
      return conflict;
    }
    const message = `the answer to update("${write.key}") was lost, and the key has changed too often to tell if it was applied`;
    return { ...conflict, status: UNKNOWN, message, final: true };
  }
}

type Answer = RelayFrame & { final?: boolean };

const versionsIn = ({ versions }: RelayFrame): Entry[] =>
  versions?.versions.map((one) => entryOf(one, 0)) ?? [];

/** A relay may refuse a repeat without asking the cluster, which knows its id. */
const hadNoEffect = ({ status }: Answer, repeats: boolean): boolean =>
  status == CONFLICT ||
  (!!status && !repeats && (status == NOT_SENT || !isTemporary(status)));
