/* A tab's copy of one user's state. Pure: no clock, storage or network.
 *
 *    map      the cluster's map, complete at some revision
 *    writes   the device's unconfirmed writes, in one queue for each key
 *    mine     the device's last confirmed write of each key, to find conflicts
 *
 * A key shows its last write, or else the map's value. Only the first write of
 * a queue is sent. A write leaves its queue when it's refused, or when the map
 * includes it, so that a key never shows an older value in between.
 *
 * Tabs exchange writes as whole records, directly and through storage. learn()
 * merges them, so their order and number don't matter. */
import { SharedMap, textAt, type Entry, type Text } from "./map.js";
import type { Expiring } from "./time.js";

export const WRITES_MAX = 1_000;
export const WRITES_BYTES = 4 << 20;
export const MINE_MAX = 512;
/* The base of a device without a map: older than any version. */
const UNSEEN = 1;
/* Ended writes that a late record can't bring back. */
const ENDED_MAX = 4 * WRITES_MAX;

/** Status 0 with revision 0: a later write replaced it, or nothing changed. */
export interface Outcome {
  status: number;
  revision: number;
  message?: string;
}

export interface Write extends Expiring {
  id: number;
  /** The page that made it. */
  page: number;
  /** Its place among the device's writes. */
  order: number;
  user: string;
  /** No relay had named the user yet: `user` is the one before. */
  guess: boolean;
  /** With `guess`: of the page's token, if it had one. */
  subject?: string;
  /** Of its page's device key. Only a page with that key may send it. */
  jkt?: string;
  key: string;
  text: Text;
  epoch: number;
  leaderOnly: boolean;
  /** "merge" and "update" apply only while the key has the value `before`. */
  kind: "set" | "merge" | "update";
  before: Text;
  /** The revision that the device had seen; else that of the last attempt. */
  base: number;
  /** An attempt may have taken effect, so the next one must be the same. */
  tried: boolean;
  /** Rises with each change of this record. */
  turn: number;
  outcome?: Outcome;
  /** Only in storage: `text` and `before`, encrypted. */
  sealed?: Uint8Array;
}

export interface Mine extends Expiring {
  key: string;
  text: Text;
  revision: number;
  /** The version after it is known, and a conflict was reported. */
  settled: boolean;
  /** Only in storage: `text`, encrypted. */
  sealed?: Uint8Array;
}

/** True if record `a` of a write replaces its record `b`. */
export const isLaterWrite = (a: Write, b: Write): boolean =>
  !b.outcome && (!!a.outcome || a.turn > b.turn);

export const isLaterMine = (a: Mine, b?: Mine): boolean =>
  !b ||
  a.revision > b.revision ||
  (a.revision == b.revision && a.settled && !b.settled);

/**
 * Says whether the version after `mine` was written without knowing it.
 * `versions` are the key's, newest first. "perhaps": they no longer reach back.
 */
export function wasOverwritten(
  mine: Mine,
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

export class Replica {
  readonly map = new SharedMap();
  readonly mine = new Map<string, Mine>();
  readonly #queues = new Map<string, Write[]>();
  readonly #ended = new Set<number>();
  #order = 0;

  /** "": unknown. */
  constructor(public user: string) {}

  get writes(): Write[] {
    return [...this.#queues.values()].flat();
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

  last(key: string): Write | undefined {
    return this.#queues.get(key)?.at(-1);
  }

  /** The write or entry that the key shows. */
  shown(key: string): Write | Entry | undefined {
    return this.last(key) ?? this.map.entries.get(key);
  }

  /** The fields of a new write that say what it follows. */
  place(
    key: string,
    now: number,
    least: number,
  ): Pick<Write, "order" | "base" | "before"> {
    // Behind a write, the page didn't see the map's newer values. For an absent
    // key, the map's revision covers its deletion.
    const base =
      this.last(key)?.base ||
      this.map.revisionOf(key) ||
      this.map.revision ||
      UNSEEN;
    const order = Math.max(least, this.#order + 1);
    return { order, base, before: textAt(now, this.shown(key)) };
  }

  /** True if the queues have room for `write` instead of `replaced`. */
  fits(write: Write, replaced?: Write): boolean {
    const all = [...this.writes.filter((one) => one != replaced), write];
    const bytes = all.reduce((sum, { text = "" }) => sum + text.length, 0);
    return all.length <= WRITES_MAX && bytes <= WRITES_BYTES;
  }

  /** A known write keeps its identity, and takes the record's fields. */
  learn(write: Write): void {
    const queue = this.#queues.get(write.key) ?? [];
    const known = queue.find(({ id }) => id == write.id);
    this.#order = Math.max(this.#order, write.order);
    if (known) {
      if (isLaterWrite(write, known)) {
        // Each page's `expires` is an upper bound.
        const expires = Math.min(known.expires, write.expires);
        Object.assign(known, write, { expires });
      }
    } else if (!this.#ended.has(write.id) && !this.#isOver(write)) {
      queue.push(write);
      queue.sort((a, b) => a.order - b.order || a.id - b.id);
      this.#queues.set(write.key, queue);
    }
  }

  learnMine(mine: Mine): void {
    if (isLaterMine(mine, this.mine.get(mine.key))) {
      this.mine.delete(mine.key);
      this.mine.set(mine.key, mine);
    }
    if (this.mine.size > MINE_MAX) {
      this.mine.delete(this.mine.keys().next().value!);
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
    }
  }

  end(write: Write): void {
    this.drop(write);
    if (this.#ended.add(write.id).size > ENDED_MAX) {
      this.#ended.delete(this.#ended.values().next().value!);
    }
  }

  /** Removes the writes that are over, and returns them. */
  finish(): Write[] {
    return this.writes.filter((write) => {
      const { key } = write;
      const entry = this.map.entries.get(key);
      if (entry?.id == write.id) {
        write.outcome = { status: 0, revision: entry.revision };
        write.text = entry.text; // another tab may have merged it
      }
      if (!this.#isOver(write)) {
        return false;
      }
      this.end(write);
      const { revision } = write.outcome!;
      if (revision) {
        const { text, expires, due } = write;
        this.learnMine({ key, text, revision, expires, due, settled: false });
      }
      return true;
    });
  }

  /** The map is another cluster's now, so old revisions mean nothing. */
  forgetRevisions(): void {
    this.mine.clear();
    for (const write of this.writes) {
      write.base = UNSEEN;
      write.outcome &&= { ...write.outcome, revision: 0 };
    }
  }

  /**
   * Confirmed writes that were replaced, perhaps by a device unaware of them;
   * not those that this device is about to overwrite.
   */
  get replaced(): Mine[] {
    return [...this.mine.values()].filter(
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
