/* The library's one database. It has the device's name, and a table of records
 * for all users, rooms and clusters. docs/internals/browser-library.md lists them.
 *
 * No write depends on a read (database.ts), so no two pages write different
 * facts under one key. A reader merges the records of several pages. */
import { randomName } from "../bytes.js";
import { NO_ANSWER, storeDatabase } from "./database.js";
import { withLocal } from "./local.js";
import { DEVICE_KEY, Released } from "./released.js";

/** [device, partition, kind, ...]; see Store. */
export type RecordKey = (string | number)[];

export interface StoredRecord<T = unknown> {
  key: RecordKey;
  /** "namespace/user", or a room's group; "": unknown. */
  user: string;
  /** The relays of the page that wrote it, and their cluster if it knew that. */
  urls: string[];
  cluster?: string;
  value: T;
  /** Only for a record that lies in the storage of an older release. */
  remove?(): Promise<unknown>;
}

/** One transaction. Its steps run in this order. */
export interface Batch {
  /** Each key here and in `remove` also stands for all that begin with it. */
  read?: RecordKey[];
  remove?: RecordKey[];
  put?: StoredRecord[];
  /** It outlasts a loss of power, and so do all earlier ones. */
  strict?: boolean;
}

/* An array sorts behind each text and number. */
const under = (prefix: RecordKey) => IDBKeyRange.bound(prefix, [...prefix, []]);

/** An extension's pages must use what its service worker has, too. */
export const inExtension = (): boolean =>
  /extension:/.test(globalThis.location?.protocol);

/* If IndexedDB stalls at the first visit, the tabs agree on this hint's name. */
const PROPOSAL_KEY = `${DEVICE_KEY}-proposal`;

const proposedName = (): string =>
  withLocal(
    (local) => local.getItem(DEVICE_KEY) ?? local.getItem(PROPOSAL_KEY),
  ) ?? randomName();

export class Records {
  /** False: there's no IndexedDB, or this page may not use it. */
  available = "indexedDB" in globalThis;
  /** The name of the device, unless the app gives one. */
  defaultDevice = "";
  readonly released = new Released(this);
  readonly #database = storeDatabase();

  static async open(): Promise<Records> {
    const records = new Records();
    const hint = withLocal((local) => local.getItem(DEVICE_KEY));
    if (!hint) {
      withLocal((local) => local.setItem(PROPOSAL_KEY, proposedName()));
    }
    const name = await records.#deviceName(hint).catch((error) => {
      // If the page may use localStorage, the failure can pass, and is reported.
      records.available &&= error == NO_ANSWER || hint !== undefined;
      return proposedName();
    });
    withLocal((local) => local.setItem(DEVICE_KEY, name));
    withLocal((local) => local.removeItem(PROPOSAL_KEY));
    records.defaultDevice = name;
    return records;
  }

  /** Pages of older releases know only the hint, so the hint wins. */
  async #deviceName(hint?: string | null): Promise<string> {
    const database = this.#database;
    const [stored] = await database.transact<[string?]>((table) => [
      table.get(DEVICE_KEY),
    ]);
    // A tab that gave up on a stall may have chosen a name meanwhile.
    hint ??= stored && withLocal((local) => local.getItem(DEVICE_KEY));
    // Full storage refuses the name, but its unsent writes must still go out.
    if (hint && !inExtension()) {
      if (hint != stored) {
        database
          .transact((table) => [table.put(hint, DEVICE_KEY)])
          .catch(() => {});
      }
      return hint;
    }
    if (stored) {
      return stored;
    }
    const released = await this.released.deviceName();
    const name = () => released ?? proposedName();
    return database.agree(DEVICE_KEY, name()).catch(name);
  }

  /**
   * Returns the first part of a device's keys. The default device's keys lack
   * its name, so that they stay valid if an older release replaces a lost hint.
   */
  keyOf(device: string): string {
    return device == this.defaultDevice ? "" : device;
  }

  async transact(batch: Batch): Promise<StoredRecord[]> {
    const { read = [], remove = [], put = [] } = batch;
    const { isStalled } = this.#database;
    const found = await this.#database.transact<StoredRecord[][]>((table) => {
      const reads = isStalled
        ? []
        : read.map((key) => table.getAll(under(key)));
      remove.forEach((key) => table.delete(under(key)));
      put.forEach((record) => table.put(record, record.key));
      return reads;
    }, batch.strict);
    return found.flat();
  }

  /** Resolves when all commits so far outlast a loss of power. */
  async flush(): Promise<void> {
    // A transaction without a change would write nothing to the disk.
    await this.#database.transact(
      (table) => [table.put(0, "flush"), table.delete("flush")],
      true,
    );
  }

  close(): void {
    this.#database.close();
  }
}
