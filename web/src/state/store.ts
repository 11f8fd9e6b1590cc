/* Keeps a device's state in IndexedDB, for all its tabs: the map of the last
 * user, and each user's unconfirmed writes. Any tab may save at any time, so
 * each transaction keeps the newer of two records. */
import { committed, openWithin, result } from "../storage/base.js";
import { isSameStream, type Copy, type Entry } from "./map.js";
import {
  isLaterMine,
  isLaterWrite,
  MINE_MAX,
  WRITES_BYTES,
  WRITES_MAX,
  type Mine,
  type Write,
} from "./replica.js";

const OPEN_MS = 3_000;
const TABLES = {
  head: { keyPath: "at" },
  entries: { keyPath: "key" },
  mine: { keyPath: "key" },
  writes: { keyPath: "id" },
};

export interface Saved {
  /** The user that was asked for, or else the last one if it may be; "": none. */
  user: string;
  /** Absent unless it's newer than the caller's. */
  copy?: Copy;
  writes: Write[];
  mine: Mine[];
  /** Removed: a page wrote them offline, and the next user or key was another. */
  strays: Write[];
}

export interface Changes {
  user: string;
  copy: Copy;
  mine: Mine[];
  /** Stored only if the write still is, so that none comes back. */
  changed: Write[];
  removed: number[];
}

/** What a page's token says about its user. */
export interface Reader {
  subject: string;
  jkt?: string;
  mayBe(user: string): boolean;
}

export interface Erased {
  /** The ids of the writes that were open. */
  writes: number[];
  /** No other user has anything here. */
  empty: boolean;
}

/** Each call is one transaction, and they take effect in order. */
export interface Store {
  add(writes: Write[], removed: number[]): Promise<void>;
  save(changes: Changes): Promise<void>;
  /** `sure`: a relay has named the user. `revision`: of the caller's map. */
  read(
    user: string,
    sure: boolean,
    revision: number,
    reader: Reader,
  ): Promise<Saved>;
  erase(user: string, subject?: string): Promise<Erased>;
}

/** The used part of an object store. */
export interface Table<T> {
  get(key: string | number): Promise<T | undefined>;
  all(): Promise<T[]>;
  keys(): Promise<(string | number)[]>;
  put(record: T): void;
  delete(key: string | number): void;
  clear(): void;
}
export interface Tables {
  head: Table<Omit<Copy, "entries"> & { at: 0; user: string }>;
  entries: Table<Entry>;
  mine: Table<Mine>;
  writes: Table<Write>;
}
/** Runs `act` as a transaction; at once, unless `act` returns a promise. */
export type Transact = <T>(act: (t: Tables) => T | Promise<T>) => Promise<T>;

function reset(t: Tables, user: string): void {
  t.head.put({ at: 0, user, revision: 0 });
  t.entries.clear();
  t.mine.clear();
}

async function saveCopy(t: Tables, user: string, copy: Copy): Promise<boolean> {
  const { stream, revision, entries } = copy;
  const head = await t.head.get(0);
  if (head?.user != user || !stream) {
    return false;
  }
  const since = isSameStream(head.stream, stream) ? head.revision : 0;
  if (!since) {
    reset(t, user);
  }
  if (revision > since) {
    const live = new Set<unknown>(entries.map(({ key }) => key));
    const gone = (await t.entries.keys()).filter((key) => !live.has(key));
    gone.forEach((key) => t.entries.delete(key));
    entries.forEach((entry) => entry.revision > since && t.entries.put(entry));
    t.head.put({ at: 0, user, stream, revision });
  }
  return true;
}

async function save(t: Tables, changes: Changes): Promise<void> {
  const current = await saveCopy(t, changes.user, changes.copy);
  const mine = (current ? changes.mine : []).map(async (one) => {
    if (isLaterMine(one, await t.mine.get(one.key))) {
      t.mine.put(one);
    }
  });
  const writes = changes.changed.map(async (write) => {
    const stored = await t.writes.get(write.id);
    if (stored && isLaterWrite(write, stored)) {
      t.writes.put({ ...write, guess: stored.guess });
    }
  });
  await Promise.all([...mine, ...writes]);
  changes.removed.forEach((id) => t.writes.delete(id));
  if (mine.length && (await t.mine.keys()).length > 2 * MINE_MAX) {
    const all = (await t.mine.all()).sort((a, b) => b.revision - a.revision);
    all.slice(MINE_MAX).forEach(({ key }) => t.mine.delete(key));
  }
}

/** True if the tokens of the write's page and of this one may be one user's. */
const mayOwn = (write: Write, subject?: string): boolean =>
  !write.guess || !write.subject || !subject || write.subject == subject;

/** Returns the user's writes, and removes those that no page needs. */
async function readWrites(
  t: Tables,
  user: string,
  sure: boolean,
  { subject, jkt }: Reader,
) {
  const all = (await t.writes.all())
    .filter((write) => mayOwn(write, subject))
    .sort((a, b) => b.order - a.order);
  const writes: Write[] = [];
  const strays: Write[] = [];
  // An outcome stays for the write's page, which may be frozen or closed.
  let outcomes = 0;
  let bytes = 0;
  for (const write of all) {
    const checked = sure && write.guess;
    bytes += write.outcome ? ((write.text ?? write.sealed)?.length ?? 0) : 0;
    if (write.outcome && (++outcomes > WRITES_MAX || bytes > WRITES_BYTES)) {
      t.writes.delete(write.id);
    } else if (write.jkt && write.jkt != jkt) {
      if (sure && (write.user || user) == user) {
        t.writes.delete(write.id);
        strays.push(write);
      }
    } else if (checked && write.user && write.user != user) {
      t.writes.delete(write.id);
      strays.push(write);
    } else if (checked) {
      t.writes.put(Object.assign(write, { user, guess: false }));
      writes.push(write);
    } else if (write.user == user) {
      writes.push(write);
    }
  }
  return { writes, strays };
}

async function read(
  t: Tables,
  asked: string,
  sure: boolean,
  known: number,
  reader: Reader,
) {
  const head = await t.head.get(0);
  const user =
    asked || (head?.user && reader.mayBe(head.user) ? head.user : "");
  const saved: Saved = {
    user,
    mine: [],
    ...(await readWrites(t, user, sure, reader)),
  };
  if (head?.user == user) {
    const { stream, revision } = head;
    saved.mine = await t.mine.all();
    if (revision > known) {
      saved.copy = { stream, revision, entries: await t.entries.all() };
    }
  } else if (sure) {
    reset(t, user);
  }
  return saved;
}

async function erase(t: Tables, user: string, subject?: string) {
  const [head, all] = await Promise.all([t.head.get(0), t.writes.all()]);
  const others = !!head?.user && head.user != user;
  if (!others) {
    reset(t, "");
  }
  const own = all.filter((write) =>
    write.user ? write.user == user : mayOwn(write, subject),
  );
  own.forEach(({ id }) => t.writes.delete(id));
  return {
    writes: own.filter(({ outcome }) => !outcome).map(({ id }) => id),
    empty: !others && own.length == all.length,
  };
}

export const storeOn = (transact: Transact): Store => ({
  add: (writes, removed) =>
    transact((t) => {
      writes.forEach((write) => t.writes.put(write));
      removed.forEach((id) => t.writes.delete(id));
    }),
  save: (changes) => transact((t) => save(t, changes)),
  read: (...given) => transact((t) => read(t, ...given)),
  erase: (...given) => transact((t) => erase(t, ...given)),
});

const table = (store: IDBObjectStore): Table<unknown> => ({
  get: (key) => result(store.get(key)),
  all: () => result(store.getAll()),
  keys: () => result(store.getAllKeys()) as Promise<string[]>,
  put: (record) => store.put(record),
  delete: (key) => store.delete(key),
  clear: () => store.clear(),
});

/** undefined: there's no IndexedDB, or this page may not use it. */
export async function openStore(
  name: string,
  closed: AbortSignal,
): Promise<Store | undefined> {
  // It stays open, so that a closing page can still start a transaction.
  let base: IDBDatabase | undefined;
  const open = async () => {
    const opened = (base = await openWithin(OPEN_MS, name, TABLES));
    opened.onclose = opened.onversionchange = () => {
      opened.close();
      base = undefined;
    };
    return opened;
  };
  try {
    await open();
  } catch {
    return undefined;
  }
  // Later, because the last writes are saved at that moment.
  closed.addEventListener("abort", () => setTimeout(() => base?.close()));
  return storeOn(async (act) => {
    const names = Object.keys(TABLES);
    const change = (base ?? (await open())).transaction(names, "readwrite");
    const done = committed(change);
    const tables = names.map((name) => [name, table(change.objectStore(name))]);
    const acted = act(Object.fromEntries(tables) as Tables);
    if (!(acted instanceof Promise)) {
      change.commit?.();
    }
    return (await Promise.all([acted, done]))[0];
  });
}
