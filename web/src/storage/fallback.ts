/* localStorage for workers and extensions, on IndexedDB; loaded only there. It
 * reads everything when it opens, and writes in the background. */
import { openBase, result } from "./base.js";
import type { Fallback } from "./storage.js";

const STORE = "items";

/**
 * Stores `value` under `key`, unless that has one. This is one transaction, so
 * a worker and a page that start together agree.
 */
export async function open(key: string, value: string): Promise<Fallback> {
  const base = await openBase("baton", { [STORE]: {} });
  base.onversionchange = () => base.close(); // the app deletes its databases
  const change = () => base.transaction(STORE, "readwrite").objectStore(STORE);
  const store = change();
  const [keys, values] = await Promise.all([
    result(store.getAllKeys()),
    result(store.getAll() as IDBRequest<string[]>),
  ]);
  const items = new Map(keys.map((name, at) => [name, values[at]]));
  if (!items.has(key)) {
    items.set(key, value);
    store.put(value, key);
  }
  return {
    getItem: (name) => items.get(name) ?? null,
    setItem(name, text) {
      items.set(name, text);
      change().put(text, name);
    },
  };
}
