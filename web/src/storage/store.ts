/* A client's part of the browser's records (records.ts).
 *
 * A partition separates the values of the option `scope`, each of a user's
 * rooms, and encrypted data from plain data. Within it, a record belongs to a
 * cluster and a user. A page knows neither until a relay names them, so each
 * connection leaves a *login*, by which later pages find both while offline. */
import { hex } from "../bytes.js";
import { fitsClaims, namesIn, subjectOf } from "./claims.js";
import { fallbackRecords, replaceFallback } from "./fallback.js";
import type { RecordKey, Records, StoredRecord } from "./records.js";

export interface Login {
  /** "namespace/user", or a room's group. */
  user: string;
  /** Of the token (claims.ts). Absent: release 0.3.0 has stored the user. */
  subject?: string;
  /** The parts of `user` that the token had as values. */
  names?: string[];
  /** The newest login has the highest. */
  number: number;
  /** With the option offlineFor: Date.now() at a relay's last frame. */
  heard?: number;
  /** The stamp of the user's last sign-out before it (sign-out.ts). */
  stamp?: number;
}

export interface Location {
  device: string;
  scope: unknown;
  encrypted: boolean;
  urls: string[];
}

/** One transaction. Its keys begin with the kind of record, such as "write". */
export interface Change {
  read?: RecordKey[];
  remove?: RecordKey[];
  /** The user of the new records. */
  user?: string;
  put?: [RecordKey, unknown][];
  strict?: boolean;
}

/* Without its login, a user's page shows no stored state until it connects. */
const LOGINS_MAX = 32;

const isUnder = (prefix: RecordKey, key: RecordKey): boolean =>
  prefix.every((part, at) => part == key[at]);

const plain = (url: string): string => url.replace(/\/$/, "");
export const overlap = (a: string[], b: string[]): boolean =>
  a.some((url) => b.map(plain).includes(plain(url)));

export class Store {
  readonly records: Records;
  readonly location: Location;
  /** The user's data is erased, so this client must store no more. */
  stopped = false;
  ownLogin?: Login;
  readonly #page?: Store;
  readonly #prefix: RecordKey;
  /** The newest first. */
  #logins: StoredRecord<Login>[] = [];
  /** As a relay has named it. */
  #cluster?: string;

  /** `page`: for a room, the store of its page, which has the same cluster. */
  constructor(records: Records, location: Location, page?: Store) {
    const { device, scope, encrypted } = location;
    this.#page = page;
    this.records = records;
    this.location = location;
    this.#prefix = [records.keyOf(device), JSON.stringify([scope, encrypted])];
  }

  /** False: nothing outlives this page. */
  get isDurable(): boolean {
    return this.records.available && !this.stopped;
  }

  /** Resolves with the records of `read`, as they were before the change. */
  async transact<T>(change: Change): Promise<StoredRecord<T>[]> {
    if (!this.isDurable) {
      return [];
    }
    const { read, remove, user = "", put } = change;
    const whole = (key: RecordKey) => [...this.#prefix, ...key];
    const found = await this.records.transact({
      strict: change.strict,
      read: read?.map(whole),
      remove: remove?.map(whole),
      put: put?.map(([key, value]) => this.#record(key, user, value)),
    });
    return this.#withoutPrefix(found);
  }

  #record(key: RecordKey, user: string, value: unknown): StoredRecord {
    const { cluster, location } = this;
    const { urls } = location;
    return { key: [...this.#prefix, ...key], user, urls, cluster, value };
  }

  /** This partition's records in fallback.ts. */
  readFallback<T>(): StoredRecord<T>[] {
    return this.#withoutPrefix(
      fallbackRecords().filter(({ key }) => isUnder(this.#prefix, key)),
    );
  }

  /** Makes a change in fallback.ts. */
  writeFallback({ remove = [], user = "", put = [] }: Change): void {
    if (this.isDurable) {
      replaceFallback(
        ({ key }) =>
          remove.some((old) => isUnder([...this.#prefix, ...old], key)),
        ...put.map(([key, value]) => this.#record(key, user, value)),
      );
    }
  }

  #withoutPrefix<T>(records: StoredRecord[]): StoredRecord<T>[] {
    return records.map(
      (one) => ({ ...one, key: one.key.slice(2) }) as StoredRecord<T>,
    );
  }

  /**
   * Returns the records of these kinds, of any user and cluster, and also those
   * of older releases. It brings the logins up to date, too.
   */
  async read<T>(...kinds: string[]): Promise<StoredRecord<T>[]> {
    if (!this.isDurable) {
      return [];
    }
    const wanted = [...kinds, "login"];
    const found = await Promise.all([
      this.transact({ read: wanted.map((kind) => [kind]) }),
      this.records.released
        .read(this.#prefix, this.location, wanted)
        .then((released) => this.#withoutPrefix(released)),
    ]);
    const all = found.flat();
    const logins = all.filter(({ key }) => key[0] == "login");
    this.#logins = (logins as StoredRecord<Login>[]).sort(
      (a, b) => b.value.number - a.value.number,
    );
    return all.filter(({ key }) =>
      kinds.includes(key[0] as string),
    ) as StoredRecord<T>[];
  }

  /** Removes records that read() has returned. */
  async remove(records: StoredRecord[]): Promise<void> {
    if (records.length) {
      await Promise.all([
        this.transact({ remove: records.map(({ key }) => key) }),
        ...records.map((record) => record.remove?.()),
      ]);
    }
  }

  // --- the cluster ---

  /** Returns the cluster that these relays have served last. */
  #clusterAt(urls: string[]): string | undefined {
    return this.#logins.find((one) => one.cluster && overlap(one.urls, urls))
      ?.cluster;
  }

  /** This client's cluster; undefined: no page has connected to its relays. */
  get cluster(): string | undefined {
    return (
      this.#cluster ??
      this.#page?.cluster ??
      this.#clusterAt(this.location.urls)
    );
  }

  /** undefined: no page has connected to the record's relays. */
  clusterOf({ urls, cluster }: StoredRecord): string | undefined {
    return this.#clusterAt(urls) ?? cluster;
  }

  /** Only this proves the cluster: older clusters of one name share an id. */
  sharesRelay = ({ urls }: StoredRecord): boolean =>
    overlap(urls, this.location.urls);

  /** A cluster that replaces another behind a relay inherits its records. */
  isOfCluster = (record: StoredRecord): boolean =>
    this.sharesRelay(record) ||
    (!!this.cluster && this.clusterOf(record) == this.cluster);

  /** A relay has named its cluster. Returns true if that's news to the page. */
  learnCluster(stream: Uint8Array): boolean {
    const before = this.#cluster ?? this.#clusterAt(this.location.urls);
    const cluster = hex(stream);
    if (cluster != this.#cluster) {
      this.#cluster = cluster;
      this.#saveLogin();
    }
    return this.#cluster != before;
  }

  // --- the user ---

  /** The logins that fit a token's claims, the newest first. "" fits all. */
  loginsFor(claims: string): Login[] {
    return this.#logins
      .filter((one) => one.user && this.isOfCluster(one))
      .filter(({ value }) => fitsClaims(value, claims))
      .map(({ value }) => value);
  }

  /** A relay has named the user of a token. */
  learnUser(user: string, claims: string, stamp?: number): void {
    this.ownLogin = {
      user,
      subject: subjectOf(claims),
      names: namesIn(claims, user),
      number: Math.max(this.#logins[0]?.value.number ?? 0, Date.now()) + 1,
      heard: Date.now(),
      stamp,
    };
    this.#saveLogin();
  }

  /**
   * The first step of a sign-out, which works even if the page ends right now.
   * Without a login, no page shows the user's data offline.
   */
  forgetUser(user: string): void {
    const kinds = ["login", "map", "entry", "confirmed"];
    const remove = kinds.map((kind) => [kind, user]);
    this.transact({ remove }).catch(() => {}); // erase.ts reports a failure
  }

  /** For the option offlineFor. */
  noteContact(): void {
    if (this.ownLogin) {
      this.ownLogin.heard = Date.now();
      this.#saveLogin();
    }
  }

  #saveLogin(): void {
    const login = this.ownLogin;
    if (login) {
      const { user, subject } = login;
      const key = ["login", user, subject!, `${this.location.urls}`];
      const remove = this.#logins.slice(LOGINS_MAX).map((old) => old.key);
      // If it fails, the next page finds its data only once it has connected.
      this.transact({ remove, user, put: [[key, login]] }).catch(() => {});
    }
  }
}
