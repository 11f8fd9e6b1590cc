/* As much of IndexedDB as storage/database.ts uses: transactions that make all
 * their requests at once. sim/browser has a whole one, for its own scheduler. */
import type { TestContext } from "node:test";

import {
  compare,
  rangeOf,
  SimKeyRange,
  type Key,
  type Query,
} from "./sim/browser/idb-keys.js";

export class Table {
  #rows: [Key, unknown][] = [];

  getAll(query?: Query): unknown[] {
    const range = rangeOf(query);
    return this.#rows
      .filter(([key]) => range.includes(key))
      .sort(([a], [b]) => compare(a, b))
      .map(([, value]) => structuredClone(value));
  }

  get(key: Key): unknown {
    return this.getAll(key)[0];
  }

  /** Unlike getAll(), it passes the stored values themselves. */
  forEach(visit: (value: unknown) => void): void {
    this.#rows.forEach(([, value]) => visit(value));
  }

  put(value: unknown, key: Key): void {
    this.delete(key);
    this.#rows.push([key, value]);
  }

  delete(query: Query): void {
    const range = rangeOf(query);
    this.#rows = this.#rows.filter(([key]) => !range.includes(key));
  }
}

type Tables = Map<string, Table>;

interface Request {
  result?: unknown;
  onupgradeneeded?(): void;
  onsuccess?(): void;
  onerror?(): void;
}

class Transaction {
  oncomplete?: () => void;
  readonly #steps: (() => void)[] = [];

  constructor(
    readonly storage: FakeIndexedDB,
    readonly tables: Tables,
  ) {}

  objectStore(name: string) {
    const table = this.tables.get(name)!;
    const request = (step: (copy: unknown) => unknown, value?: unknown) => {
      const made: Request = {};
      const copy = structuredClone(value);
      this.#steps.push(() => (made.result = step(copy)));
      return made;
    };
    return {
      get: (key: Key) => request(() => table.get(key)),
      getAll: (query: Query) => request(() => table.getAll(query)),
      delete: (query: Query) => request(() => table.delete(query)),
      put: (value: unknown, key: Key) =>
        request((copy) => table.put(copy, key), value),
      add: (value: unknown, key: Key) =>
        request((copy) => table.get(key) ?? table.put(copy, key), value),
    };
  }

  commit(): void {
    if (this.storage.dropsTransactions) {
      return;
    }
    this.storage.schedule(() => {
      this.#steps.forEach((step) => step());
      this.oncomplete?.();
    });
  }
}

export class FakeIndexedDB {
  /** They never end, as behind a blocked tab of WebKit that is then killed. */
  dropsTransactions = false;
  readonly #databases = new Map<string, Tables>();
  #isStalled = false;

  get globals(): object {
    return { indexedDB: this, IDBKeyRange: SimKeyRange };
  }

  /** The table of storage/records.ts. */
  get records(): Table {
    return this.#databases.get("baton-store")!.get("records")!;
  }

  /** No request gets an answer from now on. */
  stall(): void {
    this.#isStalled = true;
  }

  schedule(step: () => void): void {
    if (!this.#isStalled) {
      setImmediate(step);
    }
  }

  open(name: string): Request {
    const request: Request = {};
    this.schedule(() => {
      const tables = this.#databases.get(name) ?? new Map<string, Table>();
      request.result = {
        get objectStoreNames() {
          return [...tables.keys()];
        },
        createObjectStore: (table: string) => tables.set(table, new Table()),
        transaction: () => new Transaction(this, tables),
        close: () => undefined,
      };
      if (!this.#databases.has(name)) {
        const transaction = { abort: () => this.#databases.delete(name) };
        this.#databases.set(name, tables);
        Object.assign(request, { transaction }).onupgradeneeded?.();
      }
      request[this.#databases.has(name) ? "onsuccess" : "onerror"]?.();
    });
    return request;
  }

  deleteDatabase(name: string): Request {
    const request: Request = {};
    this.schedule(() => {
      this.#databases.delete(name);
      request.onsuccess?.();
    });
    return request;
  }

  async databases(): Promise<IDBDatabaseInfo[]> {
    await new Promise<void>((go) => this.schedule(go));
    return [...this.#databases.keys()].map((name) => ({ name }));
  }
}

/** Gives one test an empty IndexedDB. */
export function useStorage(t: TestContext): FakeIndexedDB {
  const storage = new FakeIndexedDB();
  for (const [name, value] of Object.entries(storage.globals)) {
    Reflect.set(globalThis, name, value);
    t.after(() => Reflect.deleteProperty(globalThis, name));
  }
  return storage;
}
