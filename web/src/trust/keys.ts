/* A device's key: made once, kept in IndexedDB for all its tabs, and never
 * readable by a script. */
import { committed, NO_ANSWER, openWithin } from "../storage/base.js";
import { keyBase } from "../storage/erase.js";
import { failure } from "../tab/requests.js";
import { UNAVAILABLE } from "../wire/wire.js";

export const CURVE = { name: "ECDSA", namedCurve: "P-256" };

const STORE = "keys";
const NAME = "device";
const OPEN_MS = 10_000;
const KEY_UNKNOWN =
  "IndexedDB doesn't answer, so the device's key is unknown: call connect() again";

/** By device, where there's no storage. They end with the page or process. */
const unstored = new Map<string, Promise<CryptoKeyPair>>();

const make = () => crypto.subtle.generateKey(CURVE, false, ["sign", "verify"]);

/**
 * Returns the stored pair, or stores `fresh` as that. This is one transaction,
 * so tabs that start together agree.
 */
async function agree(base: IDBDatabase, fresh: CryptoKeyPair) {
  const change = base.transaction(STORE, "readwrite");
  const store = change.objectStore(STORE);
  const found = store.get(NAME) as IDBRequest<CryptoKeyPair | undefined>;
  found.onsuccess = () => found.result?.privateKey ?? store.put(fresh, NAME);
  await committed(change);
  return found.result?.privateKey ? found.result : fresh;
}

export async function keyPairOf(device: string): Promise<CryptoKeyPair> {
  let base: IDBDatabase | undefined;
  try {
    base = await openWithin(OPEN_MS, keyBase(device), { [STORE]: {} });
    return await agree(base, await make());
  } catch (error) {
    // With another key, the page would drop the device's offline writes.
    if (error == NO_ANSWER) {
      throw failure(UNAVAILABLE, KEY_UNKNOWN);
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
