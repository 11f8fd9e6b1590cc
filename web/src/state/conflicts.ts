/* Finds this device's confirmed writes that another writer has overwritten
 * without having seen them. Updates skip versions, so the key's history decides
 * unless the new version names ours as its base. */
import type { Core } from "../tab/core.js";
import { isTemporary } from "../wire/wire.js";
import { entryOf } from "./map.js";
import { wasOverwritten, type Confirmed } from "./replica.js";
import { RETRY_MS } from "./sender.js";
import type { Sync } from "./sync.js";
import { steady } from "./time.js";

/* Questions under way. An answer may have ten values. */
const WINDOW = 4;

export class Conflicts {
  readonly #sync: Sync;
  readonly #core: Core;
  readonly #asked = new Set<string>();
  #at = 0; // of the next attempt

  constructor(core: Core, sync: Sync) {
    this.#sync = sync;
    this.#core = core;
  }

  /** A key whose state no page has opened waits in storage for one. */
  find(now: number): void {
    const sync = this.#sync;
    if (now < this.#at) {
      sync.wake(this.#at);
      return;
    }
    for (const mine of sync.replica.replaced) {
      const { key, revision } = mine;
      if (sync.replica.map.entries.get(key)?.base == revision) {
        this.#settle(mine);
      } else if (
        sync.viewOf(key) &&
        !this.#asked.has(key) &&
        this.#asked.size < WINDOW
      ) {
        void this.#ask(mine);
      }
    }
  }

  #settle(mine: Confirmed): void {
    const settled = { ...mine, settled: true };
    this.#sync.replica.learnConfirmed(settled);
    this.#sync.journal.keep(settled);
  }

  async #ask(mine: Confirmed): Promise<void> {
    const sync = this.#sync;
    const { replica } = sync;
    this.#asked.add(mine.key);
    const history = await this.#core.attempt({ history: { key: mine.key } });
    this.#asked.delete(mine.key);
    if (isTemporary(history.status)) {
      this.#at = steady() + (history.retry_ms || RETRY_MS);
    } else if (replica == sync.replica) {
      const versions =
        history.versions?.versions.map((one) => entryOf(one, steady())) ?? [];
      this.#settle(mine);
      const lost = wasOverwritten(mine, versions, steady());
      if (lost != "no") {
        const { key, text } = mine;
        sync.viewOf(key)!.conflict(key, text, versions[0], lost == "yes");
      }
    }
    sync.wake();
  }
}
