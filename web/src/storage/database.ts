/* Transactions in IndexedDB that no page can hold up.
 *
 * An ordinary transaction waits for its page after each request, so a frozen or
 * blocked page would stop all others. Here, a transaction makes all its requests
 * at once and commits, and the browser finishes it without the page. The price:
 * no write can depend on a read of the same transaction. */
import { isWebKit } from "../engine.js";
import { failure } from "../errors.js";
import { UNAVAILABLE } from "../wire/wire.js";

/* Storage counts as stalled after so many seconds without an answer. */
const PATIENCE_SECONDS = 5;

/** A transaction that fails with this error may still commit later. */
export const NO_ANSWER = failure(UNAVAILABLE, "IndexedDB doesn't answer");

/**
 * Counts single seconds, so that the time of a blocked page doesn't count. After a
 * pause in the last second, the answer may be waiting behind the timer.
 */
function inTime<T>(answer: Promise<T>): Promise<T> {
  let timer: ReturnType<typeof setTimeout>;
  return new Promise<T>((resolve, reject) => {
    let waitedAt = 0;
    const wait = (seconds: number) => {
      const wasPaused = performance.now() > waitedAt + 2000;
      if (seconds > 0 || (seconds == 0 && wasPaused)) {
        waitedAt = performance.now();
        timer = setTimeout(() => wait(seconds - 1), 1000);
      } else {
        reject(NO_ANSWER);
      }
    };
    wait(PATIENCE_SECONDS);
    answer.then(resolve, reject);
  }).finally(() => clearTimeout(timer));
}

export const resultOf = <T>(request: IDBRequest<T>): Promise<T> =>
  new Promise((resolve, reject) => {
    request.onsuccess = () => resolve(request.result);
    request.onerror = () => reject(request.error!);
  });

/* WebKit finishes no transaction without its page. One that is open when the page
 * enters the back-forward cache would stall all other tabs until the page returns,
 * so it fails instead. */
const unfinished = new Set<IDBTransaction>();
let isCached: boolean | undefined;

function abortWhenCached(transaction: IDBTransaction): void {
  if (isCached == undefined) {
    isCached = false;
    // These listeners capture, so that they run before any that use storage.
    globalThis.addEventListener?.("pageshow", () => (isCached = false), true);
    globalThis.addEventListener?.(
      "visibilitychange",
      () => (isCached &&= document.hidden),
      true,
    );
    globalThis.addEventListener?.("pagehide", ({ persisted }) => {
      isCached = persisted;
      abortIfCached();
    });
  }
  unfinished.add(transaction);
  abortIfCached();
}

function abortIfCached(): void {
  for (const transaction of isCached ? unfinished : []) {
    unfinished.delete(transaction);
    try {
      transaction.abort();
    } catch {
      // It is committing already, which needs no page.
    }
  }
}

/** Makes a transaction's requests, and returns those whose results it needs. */
export type Requests = (...tables: IDBObjectStore[]) => IDBRequest[] | void;

export class Database {
  readonly name: string;
  readonly #tables: string[];
  readonly #creates: boolean;
  /** It stays open, so that a closing page can still start a transaction. */
  #connection?: IDBDatabase;
  #opening?: Promise<IDBDatabase>;
  /** The ends of overdue transactions. Callers don't wait for later ones. */
  readonly #overdue = new Set<Promise<unknown>>();

  /** Without `creates`, transactions fail unless the database exists. */
  constructor(name: string, tables: string[], creates = true) {
    this.name = name;
    this.#tables = tables;
    this.#creates = creates;
  }

  /**
   * Resolves with the results after the commit. Calls take effect in order. Each
   * commit outlasts the browser; a `strict` one also a loss of power.
   */
  async transact<T extends unknown[]>(
    requests: Requests,
    strict = false,
  ): Promise<T> {
    // No caller waits for these, so flushes would only prolong the stall.
    const committed = this.#run(requests, strict && !this.isStalled);
    const ended = committed.catch(() => undefined);
    if (this.isStalled) {
      throw NO_ANSWER;
    }
    try {
      return (await inTime(committed)) as T;
    } catch (error) {
      if (error == NO_ANSWER) {
        this.#overdue.add(ended);
        void ended.then(() => this.#overdue.delete(ended));
      }
      throw error;
    }
  }

  /** False also after the user has cleared the site's data. */
  get isOpen(): boolean {
    return !!this.#connection;
  }

  /** A transaction would get NO_ANSWER now, so it needs only its changes. */
  get isStalled(): boolean {
    return this.#overdue.size > 0;
  }

  /** Resolves when the current stall is over. undefined: there is none. */
  get recovery(): Promise<unknown> | undefined {
    return this.isStalled ? Promise.all(this.#overdue) : undefined;
  }

  /** Stores the value unless the key has one, and resolves with the winner. */
  async agree<T>(key: string, value: T): Promise<T> {
    const adding = this.transact((table) => {
      // Firefox would report the expected error to the page.
      table.add(value, key).onerror = (event) => event.preventDefault();
    }, true);
    await adding.catch(() => undefined);
    const [stored] = await this.transact<[T?]>((table) => [table.get(key)]);
    if (!stored) {
      // A browser may return null for a value that it can't read any more.
      await this.transact((table) => [table.put(value, key)], true);
    }
    return stored ?? value;
  }

  /** Open transactions still commit, and a later one opens it again. */
  close(): void {
    this.#connection?.close();
    this.#connection = this.#opening = undefined;
  }

  async #run(requests: Requests, strict: boolean): Promise<unknown[]> {
    try {
      this.#connection ??= await (this.#opening ??= this.#open());
      const transaction = this.#connection.transaction(
        this.#tables,
        "readwrite",
        { durability: strict ? "strict" : "relaxed" },
      );
      const tables = this.#tables.map((name) => transaction.objectStore(name));
      const reads = requests(...tables) ?? [];
      // If the page ends now, WebKit would commit the deletions without the puts.
      // It waits for the page in any case.
      if (isWebKit()) {
        abortWhenCached(transaction);
      } else {
        transaction.commit();
      }
      return new Promise((resolve, reject) => {
        transaction.oncomplete = () => {
          unfinished.delete(transaction);
          resolve(reads.map((one) => one.result));
        };
        transaction.onabort = () => {
          unfinished.delete(transaction);
          reject(
            transaction.error ?? new Error("the browser's storage refused"),
          );
        };
      });
    } catch (error) {
      this.close();
      throw error;
    }
  }

  async #open(version?: number): Promise<IDBDatabase> {
    const opening = indexedDB.open(this.name, version);
    opening.onupgradeneeded = () =>
      this.#creates
        ? this.#tables.forEach((name) => opening.result.createObjectStore(name))
        : opening.transaction!.abort();
    const connection = await resultOf(opening);
    // A script that opens each database of the origin may have created this one
    // without tables. Deleting it could lose what another tab stores meanwhile.
    if (this.#creates && !version && !connection.objectStoreNames.length) {
      connection.close();
      return this.#open(2);
    }
    connection.onclose = connection.onversionchange = () => {
      connection.close();
      this.close();
    };
    return connection;
  }
}

/** A connection to the library's one database. */
export const storeDatabase = (): Database =>
  new Database("baton-store", ["records"]);

/** Doesn't wait for a frozen page that has the database open, nor for a stall. */
function briefly(ask: () => IDBOpenDBRequest): Promise<unknown> {
  return new Promise((resolve) => {
    resultOf(ask()).then((connection) => resolve(connection?.close()), resolve);
    setTimeout(resolve, 1000);
  }).catch(() => undefined); // there's no IndexedDB
}

export const createEmptyDatabase = (name: string): Promise<unknown> =>
  briefly(() => indexedDB.open(name));

export const deleteDatabase = (name: string): Promise<unknown> =>
  briefly(() => indexedDB.deleteDatabase(name));

/** Returns undefined in Firefox before 126, which can't list them. */
export async function databaseNames(): Promise<string[] | undefined> {
  try {
    return (await inTime(indexedDB.databases())).map(({ name }) => name!);
  } catch {
    return undefined;
  }
}
