/* Shared state in the client's store. Any tab may save at any time, and can't
 * read first (storage/database.ts), so each fact has a key of its own:
 *
 *    write, KEY, ID, 0                      a write, as its page has made it
 *    write, KEY, ID, PAGE                   that page's last change of the write
 *    map, USER, CLUSTER, REVISION           the list of the map's entries then
 *    entry, USER, CLUSTER, NAME             one version of a key
 *    confirmed, USER, CLUSTER, KEY, RANK    the device's last confirmed write
 *
 * CLUSTER has the cluster's id and the page's relays.
 *
 * A write exists as long as its first record does. A page removes the records
 * that its new ones outdate, and a reader removes those that are left. */
import { digest, hex } from "../bytes.js";
import { NO_ANSWER } from "../storage/database.js";
import type { RecordKey, StoredRecord } from "../storage/records.js";
import { overlap, type Change, type Store } from "../storage/store.js";
import type { Copy, Entry } from "./map.js";
import {
  CONFIRMED_MAX,
  rankOf,
  WRITES_BYTES,
  WRITES_MAX,
  type Confirmed,
} from "./replica.js";
import { mayContinue, type MapAt } from "./same-cluster.js";
import { isLaterWrite, type Write } from "./write.js";

const MAPS_MAX = 4;

export interface Query {
  user: string;
  /** A relay has named the user. */
  sure: boolean;
  /** Of the page's token and device key. */
  subject: string;
  jkt?: string;
  /** Of the caller's map. Absent: it wants only the writes. */
  revision?: number;
  /** The caller's map, if it follows the cluster. */
  live?: MapAt;
}

export interface Saved {
  writes: Write[];
  /** Removed: a page wrote them offline, and the next user or key was another. */
  dropped: Write[];
  /** They wait for other relays, which may serve another cluster. */
  stranded: Write[];
  /** Writes for other relays can be judged only with a live map. */
  needsLiveMap?: boolean;
  /** Their own pages have stored a refusal, but haven't reported it yet. */
  refused: Write[];
  /** The cluster of the next two. */
  stream?: Uint8Array;
  /** Absent unless it's newer than the caller's. */
  copy?: Copy;
  confirmed: Confirmed[];
}

export type WriteName = Pick<Write, "key" | "id">;

export interface Changes {
  user: string;
  copy: Copy;
  confirmed: Confirmed[];
  changed: Write[];
  removed: WriteName[];
  /** Those of `changed` whose calls are about to be rejected. */
  refused: WriteName[];
}

/** By id, for each write that a transaction found: the other pages' last changes. */
export type Found = Map<number, Write[]>;

/** Calls take effect in their order. */
export interface StateStore {
  /** Finds the earlier writes of these keys. */
  add(writes: Write[], removed: WriteName[]): Promise<Found>;
  /** Finds the refused writes. */
  save(changes: Changes): Promise<Found>;
  /**
   * Records that this page sends another's write, and returns the write as it
   * was stored; undefined: it's gone. So either this page learns of a removal,
   * or the removing page learns of this attempt.
   */
  claim(write: Write): Promise<Write | undefined>;
  /** True if storage has the write, without an outcome. */
  isOpen(write: WriteName): Promise<boolean>;
  read(query: Query): Promise<Saved>;
}

interface MapRecord {
  stream: Uint8Array;
  revision: number;
  names?: string[];
  /** An older release's record has these instead of their names. */
  entries?: Entry[];
}

const nameOf = ({ revision, key }: Entry): string => `${revision}/${key}`;
const pageOf = ({ key }: StoredRecord) => key[3];
const keyOf = ({ key, id }: WriteName): RecordKey => ["write", key, id];

const clusterIn = ({ key, cluster, remove }: StoredRecord) =>
  remove ? cluster : `${key[2]}`.split("/")[0];

const ofKind = <T>(records: StoredRecord[], kind: string) =>
  records.filter(({ key }) => key[0] == kind) as StoredRecord<T>[];

/** Returns the records of each write. */
function byWrite(records: StoredRecord[]): StoredRecord<Write>[][] {
  const groups = new Map<number, StoredRecord<Write>[]>();
  for (const record of ofKind<Write>(records, "write")) {
    const { id } = record.value;
    groups.set(id, [...(groups.get(id) ?? []), record]);
  }
  return [...groups.values()];
}

/** undefined: the write was removed. */
function merged(records: StoredRecord<Write>[]): Write | undefined {
  const first = records.find((record) => !pageOf(record))?.value;
  const later = (a: Write, b: Write) =>
    isLaterWrite(b, a) || (a.guess && !isLaterWrite(a, b)) ? b : a;
  return first && records.map(({ value }) => value).reduce(later, first);
}

export class PlainStateStore implements StateStore {
  readonly #store: Store;
  readonly #page: number;
  readonly #relays: string;
  /** Other lists of relays that serve the same cluster. */
  readonly #sameCluster = new Set<string>();
  /** The map that this page last saw in storage, with the start of its keys. */
  #map?: { prefix: RecordKey; revision: number; names: string[] };
  /** The records of confirmed writes that this page has stored, by key. */
  readonly #confirmed = new Map<string, RecordKey>();
  /** The first records of writes that an older release has made, by id. */
  readonly #released = new Map<number, StoredRecord>();

  constructor(store: Store, page: number) {
    this.#store = store;
    this.#page = page;
    this.#relays = digest(`${store.location.urls}`);
  }

  // --- writing ---

  add(writes: Write[], removed: WriteName[]): Promise<Found> {
    return this.#commit(removed, {
      read: [...new Set([...writes, ...removed].map(({ key }) => key))].map(
        (key) => ["write", key],
      ),
      user: writes[0]?.user,
      put: writes.map((write) => [[...keyOf(write), 0], write]),
    });
  }

  async save(changes: Changes): Promise<Found> {
    const { user, copy, confirmed, changed, removed, refused } = changes;
    const change = {
      read: refused.map(keyOf),
      strict: refused.length > 0,
      user,
      remove: [] as RecordKey[],
      put: changed.map((write) => this.#ownRecord(write)),
    };
    if (copy.stream) {
      const prefix = this.#prefixOf(user, copy.stream);
      this.#saveMap(prefix, copy, change);
      confirmed.forEach((one) => this.#saveConfirmed(prefix, one, change));
    }
    for (const { id, outcome } of changed) {
      if (outcome) {
        // If this fails, the write's outcome keeps it from being sent again.
        this.#released.get(id)?.remove!().catch(() => undefined);
      }
    }
    try {
      return await this.#commit(removed, change);
    } catch (error) {
      // The next save has all entries. In a stall, that would only add to the backlog.
      if (error != NO_ANSWER) {
        this.#map = undefined;
      }
      throw error;
    }
  }

  claim(write: Write): Promise<Write | undefined> {
    return this.#find(write, {
      user: write.user,
      put: [this.#ownRecord(write)],
    });
  }

  async isOpen(write: WriteName): Promise<boolean> {
    const stored = await this.#find(write);
    return !!stored && !stored.outcome;
  }

  async #find(write: WriteName, change?: Change): Promise<Write | undefined> {
    const { id } = write;
    const records = await this.#store.transact<Write>({
      ...change,
      read: [keyOf(write)],
    });
    if (this.#released.has(id)) {
      const all = await this.#store.read<Write>("write");
      records.push(...all.filter((one) => one.remove && one.value.id == id));
    }
    return merged(records);
  }

  #prefixOf(user: string, stream: Uint8Array): RecordKey {
    return [user, `${hex(stream)}/${this.#relays}`];
  }

  #ownRecord(write: Write): [RecordKey, unknown] {
    return [[...keyOf(write), this.#page], write];
  }

  async #commit(removed: WriteName[], change: Change): Promise<Found> {
    const remove = [...removed.map(keyOf), ...(change.remove ?? [])];
    const found = await this.#store.transact({ ...change, remove });
    const isOthers = (one: StoredRecord) =>
      pageOf(one) && pageOf(one) != this.#page;
    return new Map(
      byWrite(found)
        .filter(merged)
        .map((records) => [
          records[0].value.id,
          records.filter(isOthers).map(({ value }) => value),
        ]),
    );
  }

  /** An entry that a map lacks is in no later map, so any page may remove it. */
  #saveMap(prefix: RecordKey, copy: Copy, { put, remove }: Change): void {
    const { stream, revision, entries } = copy;
    const old = `${this.#map?.prefix}` == `${prefix}` ? this.#map : undefined;
    if (old && old.revision >= revision) {
      return;
    }
    const names = entries.map(nameOf);
    const outdated = new Set(old?.names);
    entries.forEach((entry, at) => {
      if (!outdated.delete(names[at])) {
        put!.push([["entry", ...prefix, names[at]], entry]);
      }
    });
    outdated.forEach((name) => remove!.push(["entry", ...prefix, name]));
    remove!.push(["map", ...prefix, old?.revision ?? 0]);
    put!.push([["map", ...prefix, revision], { stream, revision, names }]);
    this.#map = { prefix, revision, names };
  }

  #saveConfirmed(prefix: RecordKey, one: Confirmed, change: Change): void {
    const key = ["confirmed", ...prefix, one.key, rankOf(one)];
    change.remove!.push(this.#confirmed.get(one.key) ?? key);
    change.put!.push([key, one]);
    if (this.#confirmed.set(one.key, key).size > CONFIRMED_MAX) {
      this.#confirmed.clear();
    }
  }

  // --- reading ---

  async read(query: Query, withEntries = !query.revision): Promise<Saved> {
    const { user, revision } = query;
    const store = this.#store;
    const kinds = ["write"];
    if (revision != undefined) {
      kinds.push("map", "confirmed", ...(withEntries ? ["entry"] : []));
    }
    const all = await store.read(...kinds);
    const own = all.filter((one) => one.user == user && store.sharesRelay(one));
    const isCurrent = ({ value }: StoredRecord<MapRecord>) =>
      +(hex(value.stream) == store.cluster);
    const [map, ...older] = ofKind<MapRecord>(own, "map").sort(
      (a, b) =>
        isCurrent(b) - isCurrent(a) || b.value.revision - a.value.revision,
    );
    const isNewer = map?.value.revision > revision!;
    if (isNewer && !withEntries) {
      return this.read(query, true);
    }
    await this.#compareClusters(all, query);
    // Each list of relays has its own map, and only the newest ones stay.
    const lists = ofKind<MapRecord>(all, "map")
      .filter(
        (one) => one.user == user && !one.remove && store.isOfCluster(one),
      )
      .sort((a, b) => b.value.revision - a.value.revision);
    const surplus = [
      ...new Set([map, ...lists].map((one) => one?.key[2])),
    ].slice(MAPS_MAX);
    const garbage = [
      ...older.filter(
        (one) =>
          !one.remove &&
          (one.key[2] == map.key[2] || clusterIn(one) != clusterIn(map)),
      ),
      ...all.filter(
        ({ key }) => withEntries && key[1] == user && surplus.includes(key[2]),
      ),
    ];
    const saved = this.#writesIn(all, query, garbage);
    if (map) {
      saved.stream = map.value.stream;
      saved.copy = isNewer ? this.#copyIn(own, map, garbage) : undefined;
      saved.confirmed = confirmedIn(own, hex(saved.stream), garbage);
      this.#retire(older, map, saved).catch(() => undefined);
      saved.confirmed.push(...this.#confirmedElsewhere(all, query));
    }
    store.remove(garbage).catch(() => undefined); // the next read tries again
    return saved;
  }

  #isOwn = (record: StoredRecord): boolean =>
    this.#store.sharesRelay(record) || this.#sameCluster.has(`${record.urls}`);

  /** The writes of tabs with other relays that the live map shows, too. */
  #confirmedElsewhere(all: StoredRecord[], { user, live }: Query): Confirmed[] {
    const store = this.#store;
    const { device } = store.location;
    const isShown = ({ key, revision }: Confirmed) =>
      live?.entries.some(
        (one) =>
          one.key == key && one.revision == revision && one.writer == device,
      );
    return ofKind<Confirmed>(all, "confirmed")
      .filter((one) => one.user == user && !store.sharesRelay(one))
      .filter((one) => store.isOfCluster(one) && isShown(one.value))
      .map(({ value }) => value);
  }

  async #compareClusters(all: StoredRecord[], { user, live }: Query) {
    const store = this.#store;
    const unproven = ofKind(all, "write").filter(
      (one) => !this.#isOwn(one) && store.isOfCluster(one),
    );
    if (!live || !unproven.length) {
      return;
    }
    const maps = await store.read("map", "entry");
    for (const urls of new Map(
      unproven.map(({ urls }) => [`${urls}`, urls]),
    ).values()) {
      const theirs = maps.filter(
        (one) => one.user == user && overlap(one.urls, urls),
      );
      const heads = ofKind<MapRecord>(theirs, "map").map(({ value }) => value);
      const revision = Math.max(0, ...heads.map((head) => head.revision));
      const entries = [
        ...heads.flatMap((head) => head.entries ?? []),
        ...ofKind<Entry>(theirs, "entry").map(({ value }) => value),
      ];
      if (mayContinue({ revision, entries }, live)) {
        this.#sameCluster.add(`${urls}`);
      }
    }
  }

  #writesIn(all: StoredRecord[], query: Query, garbage: StoredRecord[]): Saved {
    const { user, sure, subject, jkt } = query;
    const store = this.#store;
    const saved: Saved = {
      writes: [],
      dropped: [],
      stranded: [],
      refused: [],
      confirmed: [],
    };
    // An outcome stays for the write's page, which may be frozen or closed.
    let outcomes = 0;
    let bytes = 0;
    const isOneTooMany = ({ text, sealed }: Write) =>
      ++outcomes > WRITES_MAX ||
      (bytes += (text ?? sealed)?.length ?? 0) > WRITES_BYTES;
    const newestFirst = byWrite(all).sort(
      ([a], [b]) => b.value.order - a.value.order,
    );
    for (const records of newestFirst) {
      const write = merged(records);
      if (!write || (write.outcome && isOneTooMany(write))) {
        garbage.push(...records);
        continue;
      }
      if (write.guess && write.subject && subject && write.subject != subject) {
        continue; // its page had another user's token
      }
      const mayBeUsers = (write.user || user) == user;
      const hasOtherKey = !!write.jkt && write.jkt != jkt;
      if (!records.some(this.#isOwn)) {
        const mayBeOwn =
          store.isOfCluster(records[0]) || !store.clusterOf(records[0]);
        saved.needsLiveMap ||= mayBeOwn && !query.live;
        if (query.live && mayBeUsers && mayBeOwn) {
          saved.stranded.push(write);
        }
      } else if (
        sure &&
        (hasOtherKey ? mayBeUsers : write.guess && !mayBeUsers)
      ) {
        garbage.push(...records);
        saved.dropped.push(write);
      } else if (!hasOtherKey && (sure ? mayBeUsers : write.user == user)) {
        const own = records.find((one) => pageOf(one) == write.page)?.value;
        if (own?.state == "refused" && write.state == "refused") {
          saved.refused.push(own);
        }
        saved.writes.push({ ...write, user, guess: write.guess && !sure });
        records.forEach(
          (one) => one.remove && this.#released.set(write.id, one),
        );
      }
    }
    return saved;
  }

  /** undefined: a failed transaction has left the map incomplete. */
  #copyIn(
    own: StoredRecord[],
    map: StoredRecord<MapRecord>,
    garbage: StoredRecord[],
  ): Copy | undefined {
    const { stream, revision, names, entries = [] } = map.value;
    if (names) {
      const wanted = new Set(names);
      for (const record of ofKind<Entry>(own, "entry")) {
        const isOfMap = record.key[2] == map.key[2];
        if (isOfMap && wanted.delete(nameOf(record.value))) {
          entries.push(record.value);
        } else if (isOfMap || clusterIn(record) != hex(stream)) {
          garbage.push(record);
        }
      }
      if (wanted.size) {
        return undefined;
      }
      entries.sort((a, b) => a.revision - b.revision);
      const prefix = this.#prefixOf(map.user, stream);
      if (map.key[2] == prefix[1]) {
        this.#map = { prefix, revision, names };
      }
    }
    return { stream, revision, entries };
  }

  /** Removes an older release's map once this store has a newer one. */
  async #retire(
    older: StoredRecord<MapRecord>[],
    { user, value, remove }: StoredRecord<MapRecord>,
    { confirmed }: Saved,
  ): Promise<void> {
    const outdated = older.filter(
      (one) => one.remove && one.value.revision != value.revision,
    );
    if (outdated.length && !remove && !this.#released.size) {
      const change = { user, put: [], remove: [] };
      const prefix = this.#prefixOf(user, value.stream);
      confirmed.forEach((one) => this.#saveConfirmed(prefix, one, change));
      await this.#store.transact(change);
      await this.#store.remove(outdated);
    }
  }
}

/** Returns each key's latest confirmed write, the oldest first. */
function confirmedIn(
  own: StoredRecord[],
  cluster: string,
  garbage: StoredRecord[],
): Confirmed[] {
  const latest = new Map<string, Confirmed>();
  const records = ofKind<Confirmed>(own, "confirmed").sort(
    (a, b) => rankOf(b.value) - rankOf(a.value),
  );
  for (const record of records) {
    const { value, remove } = record;
    const counts = clusterIn(record) == cluster;
    if (counts && !latest.has(value.key) && latest.size < CONFIRMED_MAX) {
      latest.set(value.key, value);
    } else if (!remove) {
      garbage.push(record);
    }
  }
  return [...latest.values()].reverse();
}
