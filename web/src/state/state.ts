/* The part behind baton.state(); loaded only if needed.
 *
 *    view.ts      one name: JSON values and listeners
 *    sync.ts      connects the replica to the relay, other tabs and storage
 *    replica.ts   pure: the map, and the writes that wait
 *
 * sender.ts, conflicts.ts and changes.ts each do one job of sync.ts. */
import type { Core } from "../tab/part.js";
import { openStore, type Store } from "./store.js";
import { Sync } from "./sync.js";
import type { SharedState } from "./types.js";
import { View, type Front } from "./view.js";
import { INVALID } from "../wire/wire.js";

const syncs = new WeakMap<Core, Sync>();

async function storeOf(core: Core, given?: Store): Promise<Store | undefined> {
  const store = given ?? (await openStore(`${core.home}/state`, core.closed));
  return store && (core.cipher?.store(store) ?? store);
}

/** `store` replaces IndexedDB. */
export function open(
  core: Core,
  name: string,
  front: Front,
  store?: Store,
): Promise<SharedState> {
  if (typeof name != "string" || !/^[^/]+$/.test(name)) {
    throw core.tools.failure(
      INVALID,
      `"${name}" isn't a name for state(): use text without "/"`,
    );
  }
  const sync = syncs.get(core) ?? new Sync(core, storeOf(core, store));
  const view = new View(core, sync, name, front);
  syncs.set(core, sync);
  sync.viewers.set(name, view);
  sync.wake();
  return view.open();
}
