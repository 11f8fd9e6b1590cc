/* A device's key: made once, kept in IndexedDB for all its tabs, and never
 * readable by a script. */
import { keyBase } from "../storage/erase.js";
import { failure } from "../tab/requests.js";
import { UNAVAILABLE } from "../wire/wire.js";

export const CURVE = { name: "ECDSA", namedCurve: "P-256" };

const STORE = "keys";
const NAME = "device";
/* Some browsers never answer if their storage is damaged. */
const OPEN_MS = 10_000;
const NO_ANSWER =
  "IndexedDB doesn't answer, so the device's key is unknown: call connect() again";

/** By device, where there's no storage. They end with the page or process. */
const unstored = new Map<string, Promise<CryptoKeyPair>>();

const make = () => crypto.subtle.generateKey(CURVE, false, ["sign", "verify"]);

function openBase(device: string): Promise<IDBDatabase> {
  let timer: ReturnType<typeof setTimeout>;
  return new Promise<IDBDatabase>((resolve, reject) => {
    const request = indexedDB.open(keyBase(device), 1);
    request.onupgradeneeded = () => request.result.createObjectStore(STORE);
    request.onsuccess = () => resolve(request.result);
    request.onerror = () => reject(request.error!);
    timer = setTimeout(reject, OPEN_MS, NO_ANSWER);
  }).finally(() => clearTimeout(timer));
}

/**
 * Returns the stored pair, or stores `fresh` as that. This is one transaction,
 * so tabs that start together agree.
 */
function agree(base: IDBDatabase, fresh: CryptoKeyPair) {
  return new Promise<CryptoKeyPair>((resolve, reject) => {
    const change = base.transaction(STORE, "readwrite");
    const store = change.objectStore(STORE);
    const found = store.get(NAME) as IDBRequest<CryptoKeyPair | undefined>;
    found.onsuccess = () => found.result?.privateKey ?? store.put(fresh, NAME);
    change.oncomplete = () =>
      resolve(found.result?.privateKey ? found.result : fresh);
    change.onabort = () => reject(change.error!);
  });
}

export async function keyPairOf(device: string): Promise<CryptoKeyPair> {
  let base: IDBDatabase | undefined;
  try {
    base = await openBase(device);
    return await agree(base, await make());
  } catch (error) {
    // With another key, the page would drop the device's offline writes.
    if (error == NO_ANSWER) {
      throw failure(UNAVAILABLE, NO_ANSWER);
    }
    unstored.set(device, unstored.get(device) ?? make());
    return await unstored.get(device)!;
  } finally {
    base?.close();
  }
}

/** After a sign-out; storage/erase.ts erases a stored key. */
export const dropUnstored = (device: string): void =>
  void unstored.delete(device);
