/* The stored form of state() without a relay: the versions of all keys, newest
 * first. Pure: the caller passes the time, by Date.now(). */
import { failure } from "../errors.js";
import { textAt } from "../state/map.js";
import type { PastEntry } from "../state/source.js";
import { LIMIT } from "../wire/wire.js";

export interface StoredVersion extends PastEntry {
  /** Of the value. */
  bytes: number;
}

/* A cluster's default policy, so that an app still fits when it gets a relay. */
const KEYS_MAX = 256;
const BYTES_MAX = 1 << 20;
const VERSIONS_MAX = 10;
/* Each commit stores all versions, so the older ones have limits of their own. */
const HISTORY_MAX = 1_024;
const HISTORY_BYTES = 256 << 10;

/** The newest version of each key that has a value. */
export function currentOf(
  versions: StoredVersion[],
  now: number,
): StoredVersion[] {
  const seen = new Set<string>();
  return versions.filter(
    (one) => !seen.has(one.key) && seen.add(one.key) && textAt(now, one),
  );
}

/** Adds a version, erases expired values, and drops the oldest history. */
export function withVersion(
  versions: StoredVersion[],
  added: StoredVersion,
): StoredVersion[] {
  const all = [added, ...versions].map((one) =>
    one.text == textAt(added.time, one)
      ? one
      : { ...one, text: undefined, bytes: 0 },
  );
  const current = new Set(currentOf(all, added.time));
  const bytes = [...current].reduce((sum, one) => sum + one.bytes, 0);
  if (current.size > KEYS_MAX || bytes > BYTES_MAX) {
    const text = `shared state has at most ${KEYS_MAX} keys with ${BYTES_MAX} bytes: delete some`;
    throw failure(LIMIT, text);
  }
  const counts = new Map<string, number>();
  let history_n = 0;
  let history_bytes = 0;
  // No version outlasts a newer one of its key, or a deleted value would return.
  return all.filter((one) => {
    const count = (counts.get(one.key) ?? 0) + 1;
    counts.set(one.key, count);
    return (
      current.has(one) ||
      (count <= VERSIONS_MAX &&
        ++history_n <= HISTORY_MAX &&
        (history_bytes += one.bytes) <= HISTORY_BYTES)
    );
  });
}
