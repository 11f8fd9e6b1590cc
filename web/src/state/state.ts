/* baton.state(): the maps of one tab.
 *
 *    view.ts      one name: JSON values and listeners
 *    sync.ts      connects the replica to the relay, other tabs and storage
 *    replica.ts   pure: the map, and the writes that wait (write.ts)
 *
 * sender.ts, batches.ts, doubts.ts, journal.ts, conflicts.ts and losses.ts each do
 * one job of sync.ts. */
import type { Core } from "../tab/core.js";
import { Sync } from "./sync.js";
import type { StateOptions } from "./types.js";
import { openView, type View } from "./view.js";

export class States {
  /** Absent until the first call of state(). */
  sync?: Sync;
  readonly #core: Core;

  constructor(core: Core) {
    this.#core = core;
  }

  open(name: string, options?: StateOptions<Record<string, unknown>>): View {
    this.sync ??= new Sync(this.#core);
    return openView(this.#core, this.sync, name, options);
  }
}
