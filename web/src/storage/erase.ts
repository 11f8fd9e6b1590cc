/* Erases what a browser has stored for one user, and leaves the other users'.
 * Each name in storage begins with a home (tab/part.ts):
 *
 *    localStorage, fallback.ts   HOME                 unsent goodbyes
 *                                HOME/users           users.ts
 *                                HOME/.../SUBJECT     one user's values
 *                                HOME/...             values of no user
 *    IndexedDB                   HOME/state           state/store.ts
 *                                HOME/NAMESPACE/USER  messages/queue.ts
 *
 * Each room of a user has a home of its own (rooms/names.ts). The device's key
 * (trust/keys.ts) serves all its users, and goes with the last. */
import { memberOf } from "../rooms/names.js";
import { committed, result } from "./base.js";
import type { Core, Unsent } from "../tab/part.js";
import { openStore } from "../state/store.js";
import { HOME, type Kin } from "../host/talk.js";
import { mayBe, USERS, type Known } from "./users.js";

export interface Whose {
  home: string;
  /** "": no relay has named the user in this browser. */
  user: string;
  subject: string;
}
type Items = Map<string, string>;
/** Returns the items that stay. */
type Edit = (before: Items) => Items;

/* A frozen page can delay the deletion of a database that is empty already. */
const DELETE_MS = 1_000;

const homeOf = (name: string): string | undefined =>
  name.startsWith(`["${HOME}"`) ? /^.*?"\](?=\/|$)/.exec(name)?.[0] : undefined;

const deviceOf = (home: string): string => (JSON.parse(home) as string[])[1];

export const keyBase = (device: string): string => `baton-key/${device}`;

/** True for homes of one device. An app may have changed its scope or relays. */
export const isKindred = (a: string, b: string): boolean =>
  deviceOf(a) == deviceOf(b);

function homesIn(names: Iterable<string>, own: string): Set<string> {
  const homes = [...names].flatMap((name) => homeOf(name) ?? []);
  return new Set([own, ...homes.filter((home) => isKindred(home, own))]);
}

const withoutRooms = (homes: Set<string>): string[] =>
  [...homes].filter((home) => !memberOf(home));

const isOwn = ({ user, subject }: Whose, known: Known): boolean =>
  user ? known.user == user : known.subject == subject;

export const isSignedIn = ({ tools }: Core, whose: Whose): boolean =>
  !!tools.kept<Known[]>(whose.home + USERS)?.some((one) => isOwn(whose, one));

// --- small values ---

/** Returns the items that stay. */
function scrub(before: Items, whose: Whose): Items {
  const items = new Map(before);
  const list = <T>(key: string) =>
    (JSON.parse(items.get(key) ?? "null") as T[] | null) ?? [];
  for (const home of withoutRooms(homesIn(items.keys(), whose.home))) {
    const known = list<Known>(home + USERS);
    const own = known.filter((one) => isOwn(whose, one));
    const others = known.filter((one) => !own.includes(one));
    const last = !others.length && (home == whose.home || own.length > 0);
    const ends = [whose, ...own].map(({ subject }) => `/${subject}`);
    const wills = list<Kin>(home).filter(({ user }) => user != whose.user);
    for (const [key, rest] of [
      [home + USERS, others],
      [home, wills],
    ] as const) {
      if (rest.length) {
        items.set(key, JSON.stringify(rest));
      } else {
        items.delete(key);
      }
    }
    for (const key of items.keys()) {
      if (
        homeOf(key) == home &&
        (last || ends.some((end) => key.endsWith(end)))
      ) {
        items.delete(key);
      }
    }
  }
  return items;
}

/** `write` gets each changed item; without a text, it's gone. */
function change(
  before: Items,
  edit: Edit,
  write: (key: string, text?: string) => void,
): Items {
  const after = edit(before);
  before.forEach((text, key) => {
    if (after.get(key) != text) {
      write(key, after.get(key));
    }
  });
  return after;
}

function editItems(edit: Edit): Items {
  let storage: Storage;
  let items: Items;
  try {
    storage = localStorage;
    items = new Map(Object.entries<string>(storage));
  } catch {
    return new Map(); // there's no storage
  }
  return change(items, edit, (key, text) =>
    text ? storage.setItem(key, text) : storage.removeItem(key),
  );
}

/** Erases the user in localStorage, and returns the items that stay. */
export const scrubItems = (whose: Whose): Items =>
  editItems((items) => scrub(items, whose));

// --- IndexedDB ---

/** Runs `act` on a store, and creates no database. undefined: there's none. */
async function inBase<T>(
  name: string,
  store: string,
  act: (store: IDBObjectStore) => Promise<T>,
): Promise<T | undefined> {
  let base: IDBDatabase;
  try {
    const opening = indexedDB.open(name);
    opening.onupgradeneeded = () => opening.transaction!.abort();
    base = await result(opening);
  } catch {
    return undefined;
  }
  try {
    if (!base.objectStoreNames.contains(store)) {
      return undefined; // another script has created the database
    }
    const change = base.transaction(store, "readwrite");
    const done = committed(change);
    return (await Promise.all([act(change.objectStore(store)), done]))[0];
  } finally {
    base.close();
  }
}

function deleteBase(name: string): Promise<unknown> {
  return new Promise((resolve) => {
    const request = indexedDB.deleteDatabase(name);
    request.onsuccess = request.onerror = resolve;
    setTimeout(resolve, DELETE_MS);
  }).catch(() => undefined); // there's no IndexedDB
}

const editFallback = (edit: Edit): Promise<Items | undefined> =>
  inBase("baton", "items", async (store) => {
    const [keys, texts] = await Promise.all([
      result(store.getAllKeys()),
      result(store.getAll() as IDBRequest<string[]>),
    ]);
    const items = new Map(keys.map((key, at) => [key as string, texts[at]]));
    return change(items, edit, (key, text) =>
      text ? store.put(text, key) : store.delete(key),
    );
  });

/** Returns the number of messages that waited. */
async function eraseQueue(name: string): Promise<number> {
  const count = await inBase(name, "sends", async (store) => {
    const [waiting] = await Promise.all([
      result(store.count()),
      result(store.clear()),
    ]);
    return waiting;
  });
  // Also without a store, because the name has the user's. WebKit even lists a
  // database that was only looked for.
  await deleteBase(name);
  return count ?? 0;
}

/** `alone`: no other user is known here, so an empty database can go. */
async function eraseHome(
  { home, user, subject }: Whose,
  alone: boolean,
  core?: Core,
): Promise<Unsent> {
  const done = new AbortController();
  const store = await openStore(`${home}/state`, done.signal);
  try {
    if (!user && core) {
      // An older library has recorded the user only with the map.
      const reader = { subject, mayBe: (last: string) => mayBe(core, last) };
      user = (await store?.read("", false, Infinity, reader))?.user ?? "";
    }
    const { writes = [], empty } = (await store?.erase(user, subject)) ?? {};
    if (empty && alone) {
      await deleteBase(`${home}/state`);
    }
    return { writes, messages: user ? await eraseQueue(`${home}/${user}`) : 0 };
  } finally {
    done.abort();
  }
}

/** Empty in Firefox before 126. */
const baseNames = (): Promise<string[]> =>
  Promise.resolve()
    .then(() => indexedDB.databases())
    .then((bases) => bases.map(({ name = "" }) => name))
    .catch(() => []);

function add(sum: Unsent, { writes, messages }: Unsent): void {
  sum.writes.push(...writes);
  sum.messages += messages;
}

// --- rooms ---

/** `user`: the room's group, if an item has named it. */
async function eraseRoomBases(home: string, user?: string): Promise<Unsent> {
  const done = new AbortController();
  const store = await openStore(`${home}/state`, done.signal);
  try {
    const reader = { subject: "", mayBe: () => true };
    const last = (await store?.read("", false, Infinity, reader))?.user ?? "";
    const { writes = [] } = (await store?.erase(last)) ?? {};
    if (store) {
      await deleteBase(`${home}/state`);
    }
    return { writes, messages: await eraseQueue(`${home}/${user ?? last}`) };
  } finally {
    done.abort();
  }
}

/** Erases all that is stored for the rooms whose homes are `chosen`. */
export async function eraseRooms(
  chosen: (home: string) => boolean,
): Promise<Unsent> {
  // Each home with the room's group, which is in its cursor.
  const found = new Map<string, string | undefined>();
  const find = (name: string, text = "null"): boolean => {
    const home = homeOf(name);
    const is = !!home && !!memberOf(home) && chosen(home);
    if (is) {
      const { user } = (JSON.parse(text) ?? {}) as { user?: string };
      found.set(home, user ?? found.get(home));
    }
    return is;
  };
  const edit: Edit = (items) =>
    new Map([...items].filter((item) => !find(...item)));
  editItems(edit);
  await editFallback(edit);
  (await baseNames()).forEach((name) => find(name));
  const unsent: Unsent = { writes: [], messages: 0 };
  for (const [home, user] of found) {
    add(unsent, await eraseRoomBases(home, user));
  }
  return unsent;
}

export const eraseRoomsOf = (whose: Whose): Promise<Unsent> =>
  eraseRooms(
    (home) => isKindred(home, whose.home) && memberOf(home) == whose.user,
  );

// --- a user ---

const hasUsers = (items: Items, home: string): boolean =>
  [...withoutRooms(homesIn(items.keys(), home))].some((one) =>
    items.has(one + USERS),
  );

/** `core`: a tab of that user. Rejects if the browser's storage fails. */
export async function erase(whose: Whose, core?: Core): Promise<Unsent> {
  const left = [
    scrubItems(whose),
    await editFallback((items) => scrub(items, whose)),
  ];
  // Other tabs erase later, when the next user may have made a key.
  if (core && !left.some((items) => items && hasUsers(items, whose.home))) {
    await deleteBase(keyBase(deviceOf(whose.home)));
  }
  const homes = whose.user
    ? withoutRooms(homesIn(await baseNames(), whose.home))
    : [whose.home];
  const unsent: Unsent = { writes: [], messages: 0 };
  for (const home of homes) {
    const alone = !left.some((items) => items?.has(home + USERS));
    add(unsent, await eraseHome({ ...whose, home }, alone, core));
  }
  add(unsent, await eraseRoomsOf(whose));
  return unsent;
}
