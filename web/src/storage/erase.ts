/* Finds and erases what a browser has stored for one user, and leaves the other users'. */
import { memberOf } from "../rooms/names.js";
import type { Write } from "../state/write.js";
import type { Unsent } from "../tab/core.js";
import { keyDatabase } from "../trust/keys.js";
import { deleteDatabase } from "./database.js";
import { replaceFallback } from "./fallback.js";
import { dropGoodbyes } from "./goodbyes.js";
import { ORDER_HINT, writeHint } from "./local.js";
import type { StoredRecord } from "./records.js";
import type { Login, Store } from "./store.js";

export interface Identity {
  /** "": no relay has named the user in this browser. */
  user: string;
  subject: string;
}

const scopeOf = ({ key }: StoredRecord): unknown =>
  (JSON.parse(key[1] as string) as unknown[])[0];

const isInScope = ({ location }: Store, record: StoredRecord): boolean =>
  JSON.stringify(scopeOf(record)) == JSON.stringify(location.scope);

const ownerOf = (record: StoredRecord): string =>
  memberOf(scopeOf(record)) || record.user;

/** It doesn't wait for IndexedDB, which has failed if there are such records. */
export const eraseFallback = (user: string): void =>
  replaceFallback((record) => (ownerOf(record) || user) == user);

function unsentIn(records: StoredRecord[]): Unsent {
  const ofKind = (kind: string) => records.filter(({ key }) => key[2] == kind);
  const writes = ofKind("write") as StoredRecord<Write>[];
  const isOpen = (id: number) =>
    !writes.some(({ value }) => value.id == id && value.outcome);
  const added = writes.filter(({ key }) => !key.at(-1));
  return {
    writes: added.map(({ value }) => value.id).filter(isOpen),
    messages: ofKind("message").length,
  };
}

async function readAll({ records, location }: Store): Promise<StoredRecord[]> {
  const prefix = [records.keyOf(location.device)];
  const reads = records.available && [
    records.transact({ read: [prefix] }),
    records.released.read(prefix, location),
  ];
  return (await Promise.all(reads || [])).flat();
}

/** True if the store has a map of its user, or one of that user's rooms has. */
export async function hasMap(store: Store, user: string): Promise<boolean> {
  return (await readAll(store)).some(
    (one) =>
      one.key[2] == "map" &&
      store.isOfCluster(one) &&
      (isInScope(store, one) ? one.user : memberOf(scopeOf(one))) == user,
  );
}

/** Rejects if the browser's storage fails. */
async function erase(
  store: Store,
  user: string,
  chosen: StoredRecord[],
): Promise<Unsent> {
  const { records, location } = store;
  if (records.available) {
    await Promise.all([
      records.transact({ remove: chosen.map(({ key }) => key), strict: true }),
      ...chosen.map((record) => record.remove?.()),
    ]);
    await records.released.sweep(location, user);
  }
  return unsentIn(chosen);
}

/** The user may not read the store's room any more. */
export async function eraseRoom(store: Store): Promise<Unsent> {
  replaceFallback((one) => isInScope(store, one));
  const chosen = (await readAll(store)).filter(
    (one) => isInScope(store, one) && store.isOfCluster(one),
  );
  return erase(store, "", chosen);
}

/** A page of 0.4.0 has signed the user out, and has erased only its own storage. */
export async function eraseLeftovers(
  store: Store,
  user: string,
  stamp: number,
) {
  const own = (await readAll(store)).filter((one) => ownerOf(one) == user);
  if (!own.some(({ value }) => (value as Login).stamp == stamp)) {
    eraseFallback(user);
    await store.records.transact({
      remove: own.map(({ key }) => key),
      strict: true,
    });
  }
}

/** The cluster has forgotten the user. */
export async function eraseForgotten(store: Store, user: string) {
  dropGoodbyes(user);
  eraseFallback(user);
  const chosen = (await readAll(store)).filter(
    (one) => ownerOf(one) == user && store.isOfCluster(one),
  );
  return erase(store, user, chosen);
}

/**
 * Erases the user's records in all partitions and clusters. With `after`, another
 * tab has signed out. Then another page's login with a higher number shows that
 * the user has signed in again, and nothing is erased.
 */
export async function eraseSignedOut(
  store: Store,
  { user, subject }: Identity,
  after?: number,
): Promise<Unsent> {
  const isOwn = (record: StoredRecord) => {
    const stored = (record.value as Partial<Identity>).subject;
    if (ownerOf(record)) {
      return user ? ownerOf(record) == user : !!subject && stored == subject;
    }
    return (
      isInScope(store, record) && (!stored || !subject || stored == subject)
    );
  };
  dropGoodbyes(user);
  eraseFallback(user);
  const all = await readAll(store);
  const logins = all.filter(({ key }) => key[2] == "login");
  const isNewer = ({ value, remove }: StoredRecord) => {
    const { number, names } = value as Login;
    return remove
      ? !!names
      : number > after! && number != store.ownLogin?.number;
  };
  if (after != undefined && logins.filter(isOwn).some(isNewer)) {
    return unsentIn([]);
  }
  // The device's key serves all its users. After another tab's sign-out, the
  // next user may have made one already.
  if (after == undefined && logins.every(isOwn)) {
    writeHint(ORDER_HINT, []);
    await deleteDatabase(keyDatabase(store.location.device));
  }
  return erase(store, user, all.filter(isOwn));
}
