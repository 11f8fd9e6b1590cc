/* Opens the library's databases in IndexedDB.
 *
 * A database can exist without its stores: a script that opens each database
 * of the origin creates an empty one if the library has just deleted it. Such
 * a database gets its stores with version 2. To delete it instead could lose
 * what another tab has stored meanwhile. */

/** The options of each store, by its name. */
export type Stores = Record<string, IDBObjectStoreParameters>;

/** The error of an open that takes too long. */
export const NO_ANSWER = new Error("IndexedDB doesn't answer");

export const result = <T>(request: IDBRequest<T>): Promise<T> =>
  new Promise((resolve, reject) => {
    request.onsuccess = () => resolve(request.result);
    request.onerror = () => reject(request.error!);
  });

/** Resolves when the transaction has committed. */
export const committed = (change: IDBTransaction): Promise<unknown> =>
  new Promise((resolve, reject) => {
    change.oncomplete = resolve;
    change.onabort = () =>
      reject(change.error ?? new Error("the browser's storage refused"));
  });

/** Opens a database, and creates it if needed. */
export async function openBase(
  name: string,
  stores: Stores,
  version?: number,
): Promise<IDBDatabase> {
  const opening = indexedDB.open(name, version);
  opening.onupgradeneeded = () => {
    for (const [store, options] of Object.entries(stores)) {
      opening.result.createObjectStore(store, options);
    }
  };
  const base = await result(opening);
  if (base.objectStoreNames.length || version) {
    return base;
  }
  base.close();
  return openBase(name, stores, 2);
}

/** Some browsers never answer if their storage is damaged. */
export function openWithin(
  ms: number,
  name: string,
  stores: Stores,
): Promise<IDBDatabase> {
  return new Promise((resolve, reject) => {
    const opening = openBase(name, stores);
    const timer = setTimeout(() => {
      reject(NO_ANSWER);
      opening.then((late) => late.close(), reject);
    }, ms);
    void opening.then(resolve, reject).then(() => clearTimeout(timer));
  });
}
