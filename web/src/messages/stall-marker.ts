/* Tells the next page that listeners got messages while the store was stalled.
 *
 * In WebKit, a blocked tab holds up the store, and a killed browser loses the
 * last changes of localStorage. So the marker is the name of an empty database,
 * which no transaction can hold up. */
import { digest, randomId } from "../bytes.js";
import { createEmptyDatabase, deleteDatabase } from "../storage/database.js";
import type { Location } from "../storage/store.js";

const prefixOf = ({ device, scope }: Location, user: string): string =>
  `baton-stall/${digest(JSON.stringify([device, scope, user]))}/`;

export class StallMarker {
  readonly #page = randomId();
  /** The markers that the next stored checkpoint outdates. */
  #names: string[] = [];

  /** True if a page of that user has left one among these databases. */
  find(databases: string[], location: Location, user: string): boolean {
    const prefix = prefixOf(location, user);
    this.#names = databases.filter((name) => name.startsWith(prefix));
    return this.#names.length > 0;
  }

  /** Creates it each time, because a page that has found it deletes it. */
  async set(location: Location, user: string): Promise<void> {
    const name = prefixOf(location, user) + this.#page;
    const creating = createEmptyDatabase(name);
    if (!this.#names.includes(name)) {
      this.#names.push(name);
      await creating;
    }
  }

  clear(): void {
    for (const name of this.#names.splice(0)) {
      void deleteDatabase(name); // never rejects
    }
  }
}
