/* Checkpoints of kept messages that IndexedDB may not have, in localStorage.
 * Listeners don't wait for stalled or full storage, and without these records the
 * next page would get their messages again. Each tab has at most one. */
import { readHint, writeHint } from "./local.js";
import type { StoredRecord } from "./records.js";

const HINT = "baton-cursors";
const RECORDS_MAX = 16;

/** Bytes return as an array of numbers. */
export const fallbackRecords = (): StoredRecord[] => readHint(HINT) ?? [];

export function replaceFallback(
  isOutdated: (record: StoredRecord) => boolean,
  ...added: StoredRecord[]
): void {
  const all = fallbackRecords();
  const kept = all.filter((record) => !isOutdated(record));
  if (added.length || kept.length < all.length) {
    writeHint(HINT, [...kept, ...added].slice(-RECORDS_MAX));
  }
}
