/* A tab's copy of one user's state. Pure: no clock, storage or network.
 *
 *    map         the cluster's map, complete at some revision
 *    writes      the device's unconfirmed writes, in one queue for each key
 *    confirmed   the device's last confirmed write of each key, to find conflicts
 *
 * A key shows its last write, or else the map's value. Only the first write of
 * a queue is sent. A write leaves its queue when it's refused, or when the map
 * includes it, so that a key never shows an older value in between.
 *
 * Tabs exchange writes as whole records, directly and through storage. learn()
 * merges them, so their order and number don't matter. */
import { SharedMap, textAt, type Entry, type Text } from "./map.js";
import type { Expiring } from "./time.js";
import { isLaterId, isLaterWrite, markConfirmed, type Write } from "./write.js";

export const WRITES_MAX = 1_000;
export const WRITES_BYTES = 4 << 20;
export const CONFIRMED_MAX = 512;
/* The base of a device without a map: older than any version. */
const UNSEEN = 1;
/* Ended writes that a late record can't bring back. */
const ENDED_MAX = 4 * WRITES_MAX;
/* So many of them keep their final value, which may be large. */
const RESULTS_MAX = 100;

export interface Confirmed extends Expiring {
  key: string;
  text: Text;
  revision: number;
  /** Of its write. Older releases have stored none. */
  order?: number;
  /** The version after it is known, and a conflict was reported. */
  settled: boolean;
  /** Only in storage: `text`, encrypted. */
  sealed?: Uint8Array;
}

/** Of two records for a key, the one with the higher rank counts. */
export const rankOf = ({ revision, settled }: Confirmed): number =>
  2 * revision + Number(settled);

/**
 * Says whether the version after `mine` was written without knowing it.
 * `versions` are the key's, newest first. "perhaps": they no longer reach back.
 */
export function wasOverwritten(
  mine: Confirmed,
  versions: Entry[],
  now: number,
): "yes" | "no" | "perhaps" {
  if (versions[0]?.text == mine.text) {
    return "no";
  }
  const next = versions.findLast(({ revision }) => revision > mine.revision);
  // 0: the writer required an absent key, or names no base, as backends do.
  if (next?.base && next.base < mine.revision) {
    return "yes";
  }
  const known = versions.some(
    ({ revision, base }) => revision <= mine.revision || base == mine.revision,
  );
  return known || (mine.expires && mine.expires <= now) ? "no" : "perhaps";
}

/**
 * True if `versions` prove that no attempt of a conditional write took effect:
 * it would be among them, as the one after its base.
 */
export function wasNotApplied(write: Write, versions: Entry[]): boolean {
  const oldest = versions.at(-1);
  return !oldest || (write.base ? oldest.revision <= write.base : !oldest.base);
}

const byOrder = (a: Write, b: Write) => a.order - b.order || a.id - b.id;

export class Replica {
  readonly map = new SharedMap();
  readonly confirmed = new Map<string, Confirmed>();
  readonly #queues = new Map<string, Write[]>();
  /** By id: the revision of each ended write; 0: it has changed nothing. */
  readonly #ended = new Map<number, number>();
  /** By id: the values with which the latest conditional writes have ended. */
  readonly #results = new Map<number, Text>();
  /** For a write that a confirmed set() has passed: when that set() was called. */
  readonly passedAt = new WeakMap<Write, number>();
  /** By key: the ids of confirmed writes that have passed one of their own page. */
  readonly #passers = new Map<string, number[]>();
  /** The highest of all known writes. */
  order = 0;

  /** "": unknown. */
  constructor(public user: string) {}

  get writes(): Write[] {
    // flat() is many times slower, and each write and step needs this list.
    return ([] as Write[]).concat(...this.#queues.values());
  }

  /** The first write of each key, oldest first. */
  get heads(): Write[] {
    return [...this.#queues.values()]
      .map(([head]) => head)
      .sort((a, b) => a.order - b.order);
  }

  get keys(): Set<string> {
    return new Set([...this.map.entries.keys(), ...this.#queues.keys()]);
  }

  queueOf(key: string): Write[] {
    return this.#queues.get(key) ?? [];
  }

  first(key: string): Write | undefined {
    return this.queueOf(key)[0];
  }

  last(key: string): Write | undefined {
    return this.queueOf(key).at(-1);
  }

  /** The write or entry that the key shows. */
  shown(key: string): Write | Entry | undefined {
    return this.last(key) ?? this.map.entries.get(key);
  }

  /** The fields of a new write that say what it follows. */
  baseFor(key: string, now: number): Pick<Write, "base" | "before"> {
    // Behind a write, the page didn't see the map's newer values. For an absent
    // key, the map's revision covers its deletion.
    const base =
      this.last(key)?.base ||
      this.map.revisionOf(key) ||
      this.map.revision ||
      UNSEEN;
    return { base, before: textAt(now, this.shown(key)) };
  }

  /**
   * True if a later write of the device has passed this one, as it can while
   * storage stalls. A page without a map may not have known the device's order.
   */
  isSuperseded(write: Write, device: string, wall_ms: number): boolean {
    const { kind, base } = write;
    const byAnother = base > UNSEEN && this.hasLaterConfirmed(write, wall_ms);
    return (
      kind == "set" && (this.isPassedByItsPage(write, device) || byAnother)
    );
  }

  /** An order beyond the wall clock proves nothing: the clock has gone back. */
  hasLaterConfirmed({ key, base, order }: Write, wall_ms: number): boolean {
    const last = this.confirmed.get(key);
    return (
      !!last &&
      last.revision > base &&
      last.order! > order &&
      last.order! < wall_ms
    );
  }

  /** True if the key has or had the value of a later write of the same page. */
  isPassedByItsPage({ key, id }: Write, device: string): boolean {
    const entry = this.map.entries.get(key);
    const passers = this.#passers.get(key) ?? [];
    return (
      (entry?.writer == device && isLaterId(entry.id, id)) ||
      passers.some((later) => isLaterId(later, id))
    );
  }

  /** No attempt of the write can have taken effect up to this revision. */
  revisionBefore({ key, base, order }: Write): number {
    const last = this.confirmed.get(key);
    return Math.max(base, last && !(last.order! > order) ? last.revision : 0);
  }

  /** True if the queues have room for `write` instead of `replaced`. */
  fits(write: Write, replaced?: Write): boolean {
    const all = [...this.writes.filter((one) => one != replaced), write];
    const bytes = all.reduce((sum, { text = "" }) => sum + text.length, 0);
    return all.length <= WRITES_MAX && bytes <= WRITES_BYTES;
  }

  /** A known write keeps its identity, and takes the record's fields. */
  learn(write: Write): void {
    const known = this.queueOf(write.key).find(({ id }) => id == write.id);
    if (known) {
      if (isLaterWrite(write, known)) {
        // Each page's `expires` is an upper bound.
        const expires = Math.min(known.expires, write.expires);
        Object.assign(known, write, { expires });
        this.queueOf(write.key).sort(byOrder);
      }
    } else if (!this.#ended.has(write.id) && !this.#isOver(write)) {
      this.insert(write);
    }
  }

  insert(write: Write): void {
    const queue = [...this.queueOf(write.key), write];
    queue.sort(byOrder);
    this.#queues.set(write.key, queue);
    this.order = Math.max(this.order, write.order);
  }

  /**
   * Moves an unsent write and its page's later ones behind those with these ids
   * that were made before it. Returns the moved writes.
   */
  moveBehind(write: Write, ids: number[], wall_ms: number): Write[] {
    const queue = this.queueOf(write.key);
    const rest = queue.filter(({ order }) => order >= write.order);
    const own = rest.filter(({ page }) => page == write.page);
    // A time in the future is from before the clock went back.
    const isBeforeClockSet = ({ madeAt }: Write) => madeAt! > wall_ms;
    const isEarlier = (one: Write) =>
      isBeforeClockSet(one) ||
      (!isBeforeClockSet(write) && one.madeAt! < write.madeAt!);
    const isAhead = rest.some(
      (one) => !own.includes(one) && ids.includes(one.id) && isEarlier(one),
    );
    if (!isAhead || own.some(({ state }) => state != "unsent")) {
      return [];
    }
    own.forEach((one) => (one.order = ++this.order));
    queue.sort(byOrder);
    return own;
  }

  endedAt(id: number): number | undefined {
    return this.#ended.get(id);
  }

  /** A late record may have a value that its page has since computed again. */
  resultOf({ id, text }: Write): Text {
    return this.#results.has(id) ? this.#results.get(id) : text;
  }

  learnConfirmed(mine: Confirmed): void {
    const known = this.confirmed.get(mine.key);
    this.order = Math.max(this.order, mine.order ?? 0);
    if (!known || rankOf(mine) > rankOf(known)) {
      this.confirmed.delete(mine.key);
      this.confirmed.set(mine.key, mine);
    }
    if (this.confirmed.size > CONFIRMED_MAX) {
      this.confirmed.delete(this.confirmed.keys().next().value!);
    }
  }

  #isOver({ outcome }: Write): boolean {
    return !!outcome && outcome.revision <= this.map.revision;
  }

  /** Unlike after end(), learn() can bring the write back. */
  drop(write: Write): void {
    const queue = this.#queues.get(write.key)?.filter((one) => one != write);
    if (queue?.length) {
      this.#queues.set(write.key, queue);
    } else {
      this.#queues.delete(write.key);
      this.#passers.delete(write.key);
    }
  }

  end(write: Write): void {
    this.drop(write);
    if (this.#ended.set(write.id, write.outcome!.revision).size > ENDED_MAX) {
      this.#ended.delete(this.#ended.keys().next().value!);
    }
    if (
      write.kind != "set" &&
      this.#results.set(write.id, write.text).size > RESULTS_MAX
    ) {
      this.#results.delete(this.#results.keys().next().value!);
    }
  }

  /**
   * Removes the writes that are over, and returns them. Another page's write
   * that is replaced or refused can return: that page may end before storage has
   * the change.
   */
  finish(ownPage: number): Write[] {
    return this.writes.filter((write) => {
      const { key } = write;
      const entry = this.map.entries.get(key);
      if (entry?.id == write.id) {
        markConfirmed(write, entry.revision);
        write.text = entry.text; // another tab may have merged it
      }
      if (!this.#isOver(write)) {
        return false;
      }
      if (write.state == "confirmed") {
        this.#notePassed(write);
      }
      if (write.state == "confirmed" || write.page == ownPage) {
        this.end(write);
      } else {
        this.drop(write);
      }
      const { revision } = write.outcome!;
      if (revision) {
        const { text, order, expires, due } = write;
        this.learnConfirmed({
          key,
          text,
          revision,
          order,
          expires,
          due,
          settled: false,
        });
      }
      return true;
    });
  }

  /** Another tab may have given up on the writes before this confirmed one. */
  #notePassed({ key, id, kind, order, madeAt = -Infinity }: Write): void {
    const passed = this.queueOf(key).filter((one) => one.order < order);
    if (kind == "set") {
      passed.forEach((one) => this.passedAt.set(one, madeAt));
    }
    if (passed.some((one) => !one.outcome && isLaterId(id, one.id))) {
      this.#passers.set(key, [...(this.#passers.get(key) ?? []), id]);
    }
  }

  /** The map is another cluster's now, so old revisions mean nothing. */
  forgetRevisions(): void {
    this.confirmed.clear();
    for (const write of this.writes) {
      write.base = UNSEEN;
      write.outcome &&= { ...write.outcome, revision: 0 };
    }
  }

  /**
   * Confirmed writes that were replaced, perhaps by a device unaware of them;
   * not those that this device is about to overwrite.
   */
  get replaced(): Confirmed[] {
    return [...this.confirmed.values()].filter(
      ({ key, text, revision, settled }) => {
        const current = this.map.revisionOf(key);
        return (
          !settled &&
          !this.#queues.get(key)?.some(({ kind }) => kind == "set") &&
          revision <= this.map.revision &&
          (current ? current > revision : text != undefined)
        );
      },
    );
  }
}
