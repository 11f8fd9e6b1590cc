/* A cluster's id follows from its name, so two clusters may have the same one.
 * Before a page sends a write that was made for other relays, it compares the
 * map that was stored for those with its own. */
import type { Entry } from "./map.js";

export interface MapAt {
  revision: number;
  entries: Entry[];
}

/** True if `live` can be the same cluster's map as `stored`. */
export function mayContinue(stored: MapAt, live: MapAt): boolean {
  const isShared = (alike: (a: Entry, b: Entry) => boolean) =>
    stored.entries.some((a) =>
      live.entries.some((b) => a.key == b.key && alike(a, b)),
    );
  // A write's id is random, so a common version proves it.
  if (isShared((a, b) => a.revision == b.revision && a.id == b.id)) {
    return true;
  }
  return (
    live.revision >= stored.revision &&
    live.entries.every(({ revision }) => revision > stored.revision) &&
    (!stored.entries.length || isShared(() => true))
  );
}
