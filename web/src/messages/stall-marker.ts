/* Tells the next page that listeners got messages while the store was stalled.
 *
 * In WebKit, a blocked tab holds up the store, and a killed browser loses the
 * last changes of localStorage. So the marker is the name of an empty database,
 * which no transaction can hold up. */
import { digest, randomId } from "../bytes.js";
import {
  createEmptyDatabase,
  databaseNames,
  deleteDatabase,
} from "../storage/database.js";
import type { Location } from "../storage/store.js";

export class StallMarker {
  readonly #prefix: string;
  readonly #own: string;
  /** The markers that the next stored checkpoint outdates. */
  #names: string[] = [];

  constructor({ device, scope }: Location) {
    this.#prefix = `baton-stall/${digest(JSON.stringify([device, scope]))}/`;
    this.#own = this.#prefix + randomId();
  }

  /** True if another page has left one. */
  async load(): Promise<boolean> {
    const all = (await databaseNames()) ?? [];
    this.#names = all.filter((name) => name.startsWith(this.#prefix));
    return this.#names.some((name) => name != this.#own);
  }

  /** Creates it each time, because a page that has loaded it deletes it. */
  async set(): Promise<void> {
    const creating = createEmptyDatabase(this.#own);
    if (!this.#names.includes(this.#own)) {
      this.#names.push(this.#own);
      await creating;
    }
  }

  clear(): void {
    this.#names.splice(0).forEach(deleteDatabase);
  }
}
