/* A device's key: made once, kept in IndexedDB for all its tabs, and never
 * readable by a script. Tabs of release 0.4.0 must find the same key, so it has
 * a database of its own. */
import { failure } from "../errors.js";
import { Database, NO_ANSWER } from "../storage/database.js";
import { UNAVAILABLE } from "../wire/wire.js";

export const CURVE = { name: "ECDSA", namedCurve: "P-256" };

const KEY_UNKNOWN =
  "IndexedDB doesn't answer, so the device's key is unknown: call connect() again";

/** By device, where there's no storage. They end with the page or process. */
const unstored = new Map<string, CryptoKeyPair>();

export const keyDatabase = (device: string): string => `baton-key/${device}`;

export async function keyPairOf(device: string): Promise<CryptoKeyPair> {
  const database = new Database(keyDatabase(device), ["keys"]);
  const fresh = await crypto.subtle.generateKey(CURVE, false, [
    "sign",
    "verify",
  ]);
  try {
    return await database.agree("device", fresh);
  } catch (error) {
    // With another key, the page would drop the device's offline writes.
    if (error == NO_ANSWER) {
      throw failure(UNAVAILABLE, KEY_UNKNOWN);
    }
    unstored.set(device, unstored.get(device) ?? fresh);
    return unstored.get(device)!;
  } finally {
    database.close();
  }
}

/** After a sign-out; storage/erase.ts erases a stored key. */
export const dropUnstored = (device: string): void =>
  void unstored.delete(device);
