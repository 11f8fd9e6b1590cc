/* Reads the storage of releases up to 0.4.0 as records of today's store.
 *
 * A page of such a release may still be open, and replace or send its writes. A
 * copy would miss that. So an unsent write or message stays where it is until it
 * has been sent, and each read of the store looks here, too.
 *
 * Each name begins with a PREFIX, ["baton-4",DEVICE,SCOPE,URL...]:
 *
 *    items       PREFIX                  unsent goodbyes
 *                PREFIX/users            the users of tokens
 *                PREFIX/cursor[/SUBJECT] the position in the kept messages
 *                PREFIX/online/SUBJECT   the last contact, for offlineFor
 *    databases   PREFIX/state            the last user's map, and unsent writes
 *                PREFIX/NAMESPACE/USER   unsent messages
 *
 * Items are in localStorage; for workers and extensions, in the database "baton". */
import { hex, parseJson } from "../bytes.js";
import {
  Database,
  databaseNames,
  deleteDatabase,
  type Requests,
} from "./database.js";
import { withLocal } from "./local.js";
import type { RecordKey, Records, StoredRecord } from "./records.js";
import type { Location } from "./store.js";

export const DEVICE_KEY = "baton-device";
const ITEMS = "baton";
const STATE_TABLES = ["head", "entries", "mine", "writes"];
/* The number of a login that has no position among the others. */
const OLDEST = -1000;

/** The builds of 0.3.0 and 0.4.0 shortened these fields, also in storage. */
const SHORTENED = {
  tc: "stream",
  gm: "subject",
  nc: "correlation_id",
  nn: "bye",
  hd: "secret",
};

/** The fields of released records that this file reads. */
interface Fields {
  id: number;
  key: string;
  user: string;
  revision: number;
  stream?: Uint8Array;
  subject?: string;
  time?: number;
  tried?: boolean;
  outcome?: { status: number };
}

/** An item or a database. */
interface Source {
  name: string;
  /** The start of its records' keys. */
  prefix: RecordKey;
  urls: string[];
  /** The parts of the name after PREFIX. */
  path: string[];
}

type Found = Pick<StoredRecord, "key" | "user" | "value" | "remove">;

/** Also names the locks and messages that tabs of all releases share. */
export const releasedPrefix = ({ device, scope, urls, encrypted }: Location) =>
  JSON.stringify(
    ["baton-4", device, scope, ...urls].concat(encrypted ? "encrypted" : []),
  );

export const withLongNames = <T extends object>(record: T): T =>
  Object.fromEntries(
    Object.entries(record).map(([name, value]) => [
      SHORTENED[name as keyof typeof SHORTENED] ?? name,
      value,
    ]),
  ) as T;

export class Released {
  readonly #records: Records;
  readonly #databases = new Map<string, Database>();
  readonly #unread = new Set<string>();

  constructor(records: Records) {
    this.#records = records;
  }

  async deviceName(): Promise<string | undefined> {
    return (await this.#items(await databaseNames())).get(DEVICE_KEY);
  }

  /** Returns at least the records of these kinds whose keys have the prefix. */
  async read(
    prefix: RecordKey,
    own: Location,
    kinds?: string[],
  ): Promise<StoredRecord[]> {
    const { items, ...sources } = await this.#list(prefix, own);
    const wants = (kind: string) => !kinds || kinds.includes(kind);
    const recordsOf = ({ prefix, urls }: Source, found: Found[]) =>
      found.map((one) => ({
        ...one,
        key: [...prefix, ...one.key],
        urls,
        cluster: hex((one.value as Fields).stream) || undefined,
      }));
    const inDatabases = sources.databases.map(async (source) => {
      const isQueue = source.path.length > 1;
      if (isQueue && !wants("message")) {
        return [];
      }
      const reading = isQueue
        ? this.#readMessages(source)
        : this.#readState(source, wants("entry"));
      // A frozen page may hold the database. A later read finds its records.
      const found = await reading.catch(() => undefined);
      this.#unread[found ? "delete" : "add"](source.name);
      return recordsOf(source, found ?? []);
    });
    return [
      ...sources.named.map((one) => recordsOf(one, this.#readItem(one, items))),
      ...(await Promise.all(inDatabases)),
    ].flat();
  }

  /**
   * Ends a sign-out: deletes the user's queues, whose names have the user, and
   * all that is left of partitions without records.
   */
  async sweep(own: Location, user: string): Promise<void> {
    const prefix = [this.#records.keyOf(own.device)];
    const left = (await this.read(prefix, own)).filter(
      ({ user, key }) => user || key[2] == "write",
    );
    const { named, databases } = await this.#list(prefix, own);
    // A database that couldn't be read may have another user's writes.
    const isUnread = (name: string) =>
      this.#unread.has(name) && !name.startsWith(releasedPrefix(own));
    const isOver = ({ name, prefix, path }: Source) =>
      (user && path.join("/") == user) ||
      !(isUnread(name) || left.some(({ key }) => key[1] == prefix[1]));
    await Promise.all([
      ...named.filter(isOver).map(({ name }) => this.#writeItem(name)),
      ...databases.filter(isOver).map(({ name }) => deleteDatabase(name)),
    ]);
  }

  /** Closes the database again, so that an older page can delete it. */
  async #transact<T extends unknown[]>(
    name: string,
    tables: string[],
    requests: Requests,
  ): Promise<T> {
    const database =
      this.#databases.get(name) ?? new Database(name, tables, false);
    this.#databases.set(name, database);
    return database.transact<T>(requests).finally(() => database.close());
  }

  // --- names ---

  async #list(prefix: RecordKey, own: Location) {
    const listed = await databaseNames();
    const items = await this.#items(listed);
    const sourcesOf = (names: Iterable<string>) =>
      [...names]
        .flatMap((name) => this.#parse(name) ?? [])
        .filter((one) => prefix.every((part, at) => part == one.prefix[at]));
    return {
      items,
      named: sourcesOf(items.keys()),
      databases: sourcesOf(listed ?? likelyNames(items, own)),
    };
  }

  #parse(name: string): Source | undefined {
    const [start] = /^\["baton-4".*?"\](?=\/|$)/.exec(name) ?? [];
    const parts = start && (parseJson(start) as string[] | undefined);
    if (parts) {
      const [, device, scope, ...urls] = parts;
      const partition = JSON.stringify([scope, urls.includes("encrypted")]);
      return {
        name,
        prefix: [this.#records.keyOf(device), partition],
        urls: urls.filter((url) => url != "encrypted"),
        path: name.slice(start.length + 1).split("/"),
      };
    }
  }

  // --- items ---

  async #items(databases?: string[]): Promise<Map<string, string>> {
    const items = new Map(withLocal(Object.entries<string>));
    if (databases?.includes(ITEMS) ?? true) {
      const [keys, texts] = await this.#transact<string[][]>(
        ITEMS,
        ["items"],
        (table) => [table.getAllKeys(), table.getAll()],
      ).catch(() => []);
      // A page and a worker may each have an item of one name.
      keys?.forEach((key, at) => items.set(key, items.get(key) ?? texts[at]));
    }
    return items;
  }

  /** Without a text, removes the item. */
  async #writeItem(name: string, text?: string): Promise<void> {
    withLocal((local) =>
      text ? local.setItem(name, text) : local.removeItem(name),
    );
    if (this.#databases.has(ITEMS)) {
      await this.#transact(ITEMS, ["items"], (table) => [
        text ? table.put(text, name) : table.delete(name),
      ]).catch(() => undefined);
    }
  }

  #readItem({ name, path }: Source, items: Map<string, string>): Found[] {
    const [kind, ...subject] = path;
    const parsed = parseJson(items.get(name)!) as Fields | Fields[] | null;
    let list = [parsed ?? []].flat();
    const remove = (gone: Fields) => {
      list = list.filter((other) => other != gone);
      return this.#writeItem(name, list[0] && JSON.stringify(list));
    };
    return list.flatMap((one, at) => {
      const fields = withLongNames(one);
      const { user = "", stream, time } = fields;
      const record = (kind: string, value: object) => ({
        key: [kind, name],
        user,
        value: { subject: subject.join("/"), ...value },
        remove: () => remove(one),
      });
      // These logins only add their cluster or their time to that of "users".
      const login = { user, stream, heard: time, number: OLDEST };
      switch (kind) {
        case "":
          return record("goodbye", fields);
        case "users":
          return record("login", { ...fields, number: -at });
        case "online":
          return record("login", login);
        case "cursor":
          return [record("cursor", fields), record("login", login)];
        default:
          return [];
      }
    });
  }

  // --- databases ---

  async #readMessages({ name, path }: Source): Promise<Found[]> {
    const transact = <T extends unknown[]>(requests: Requests) =>
      this.#transact<T>(name, ["sends"], requests);
    const [keys, sends] = await transact<[number[], { jkt?: string }[]]>(
      (table) => [table.getAllKeys(), table.getAll()],
    );
    return sends.map(({ jkt, ...send }, at) => ({
      key: ["message", name, keys[at]],
      user: path.join("/"),
      value: { send: withLongNames(send), jkt, order: keys[at] },
      remove: () => transact((table) => [table.delete(keys[at])]),
    }));
  }

  async #readState({ name }: Source, withMap: boolean): Promise<Found[]> {
    const transact = (requests: Requests) =>
      this.#transact<Fields[][]>(name, STATE_TABLES, requests);
    const [[head], mine, writes, entries] = await transact(
      (head, entries, mine, writes) =>
        [head, mine, writes]
          .concat(withMap ? entries : [])
          .map((one) => one.getAll()),
    );
    const found: Found[] = writes.map(withLongNames).map((write) => {
      const { id, user, tried, outcome } = write;
      const ended = outcome?.status ? "refused" : "confirmed";
      return {
        key: ["write", write.key, id, 0],
        user,
        value: { ...write, state: outcome ? ended : tried ? "sent" : "unsent" },
        remove: () => transact((...tables) => [tables[3].delete(id)]),
      };
    });
    if (head?.user) {
      const { user, stream, revision } = withLongNames(head);
      const remove = () =>
        transact((...tables) => tables.slice(0, 3).map((one) => one.clear()));
      const add = (kind: string, value: object) =>
        found.push({
          key: [kind, name],
          user,
          value: { ...value, stream },
          remove,
        });
      add("login", { user, number: OLDEST });
      add("map", { revision, entries });
      mine.forEach((one) => add("confirmed", one));
    }
    return found;
  }
}

function likelyNames(items: Map<string, string>, own: Location): Set<string> {
  const names = new Set([`${releasedPrefix(own)}/state`]);
  items.forEach((text, name) => {
    const [prefix, rest] = name.split("/cursor");
    if (rest != undefined) {
      const { user } = (parseJson(text) ?? {}) as Partial<Fields>;
      names.add(`${prefix}/state`).add(`${prefix}/${user ?? "state"}`);
    }
  });
  return names;
}
