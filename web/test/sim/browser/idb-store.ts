/* IDBObjectStore, IDBIndex and IDBCursor. */
import { clone } from "./clone.js";
import type { Row, Table } from "./idb-backend.js";
import {
  checkKey,
  compare,
  isKey,
  rangeOf,
  valueAt,
  type Key,
  type KeyPath,
  type Query,
} from "./idb-keys.js";
import type { SimRequest, SimTransaction } from "./idb-transaction.js";

/** Returns a DOMStringList. */
export const nameList = (names: string[]): string[] =>
  Object.assign(names.toSorted(), {
    contains: (name: string) => names.includes(name),
  });

const compareRows = (a: Row, b: Row): number =>
  compare(a.key, b.key) || compare(a.primaryKey, b.primaryKey);

function indexRows(
  rows: readonly Row[],
  index: Table["indexes"][string],
): Row[] {
  return rows
    .flatMap((row) => {
      const found = valueAt(row.value, index.keyPath);
      const keys: unknown[] =
        index.multiEntry && Array.isArray(found) ? found : [found];
      return keys.filter(isKey).map((key) => ({ ...row, key }));
    })
    .sort(compareRows);
}

const hasDuplicate = (sorted: Row[]): boolean =>
  sorted.some((row, i) => i > 0 && !compare(row.key, sorted[i - 1].key));

/** The reads, which stores and indexes have in common. */
abstract class Source {
  abstract readonly objectStore: SimObjectStore;
  protected abstract rows(): readonly Row[];

  get(query: Query): SimRequest {
    return this.#read(query ?? checkKey(query), (rows) => rows[0]?.value);
  }

  getKey(query: Query): SimRequest {
    return this.#read(query ?? checkKey(query), (rows) => rows[0]?.primaryKey);
  }

  getAll(query?: Query, count?: number): SimRequest {
    return this.#read(query, (rows) =>
      rows.slice(0, count || Infinity).map((row) => row.value),
    );
  }

  getAllKeys(query?: Query, count?: number): SimRequest {
    return this.#read(query, (rows) =>
      rows.slice(0, count || Infinity).map((row) => row.primaryKey),
    );
  }

  count(query?: Query): SimRequest {
    return this.#read(query, (rows) => rows.length);
  }

  openCursor(
    query?: Query,
    direction: IDBCursorDirection = "next",
  ): SimRequest {
    return new SimCursor(this.objectStore, this.#selection(query), direction)
      .request;
  }

  openKeyCursor(query?: Query, direction?: IDBCursorDirection): SimRequest {
    return this.openCursor(query, direction);
  }

  #selection(query: Query): () => Row[] {
    const range = rangeOf(query);
    return () => this.rows().filter(({ key }) => range.includes(key));
  }

  #read(query: Query, result: (rows: Row[]) => unknown): SimRequest {
    const select = this.#selection(query);
    return this.objectStore.transaction.request(() => clone(result(select())));
  }
}

export class SimObjectStore extends Source {
  readonly objectStore = this;

  constructor(
    readonly transaction: SimTransaction,
    readonly name: string,
  ) {
    super();
  }

  get table(): Table {
    return this.transaction.tables[this.name];
  }

  get keyPath(): KeyPath | null {
    return this.table.keyPath;
  }

  get indexNames(): string[] {
    return nameList(Object.keys(this.table.indexes));
  }

  put(value: unknown, key?: Key): SimRequest {
    return this.#insert("put", clone(value), key);
  }

  add(value: unknown, key?: Key): SimRequest {
    return this.#insert("add", clone(value), key);
  }

  delete(query: Query): SimRequest {
    const range = rangeOf(query ?? checkKey(query));
    return this.#write("delete", [query], () =>
      this.#replace({
        rows: this.rows().filter(({ key }) => !range.includes(key)),
      }),
    );
  }

  clear(): SimRequest {
    return this.#write("clear", [], () => this.#replace({ rows: [] }));
  }

  createIndex(
    name: string,
    keyPath: KeyPath,
    options?: IDBIndexParameters,
  ): SimIndex {
    this.#replace({
      indexes: { ...this.table.indexes, [name]: { ...options, keyPath } },
    });
    return this.index(name);
  }

  index(name: string): SimIndex {
    if (!this.table.indexes[name]) {
      throw new DOMException(`There is no index ${name}`, "NotFoundError");
    }
    return new SimIndex(this, name);
  }

  protected rows(): readonly Row[] {
    return this.table.rows;
  }

  #replace(changes: Partial<Table>): void {
    this.transaction.tables[this.name] = { ...this.table, ...changes };
  }

  #write(
    verb: string,
    details: unknown[],
    operation: () => unknown,
  ): SimRequest {
    if (this.transaction.mode == "readonly") {
      throw new DOMException("The transaction only reads", "ReadOnlyError");
    }
    this.transaction.changes.push(`\n\t\t${this.name}.${verb}`, ...details);
    return this.transaction.request(operation);
  }

  #insert(verb: "put" | "add", value: unknown, given?: Key): SimRequest {
    const { keyPath, autoIncrement } = this.table;
    if (keyPath != null && given !== undefined) {
      throw new DOMException("The store has a key path", "DataError");
    }
    const found = keyPath == null ? clone(given) : valueAt(value, keyPath);
    const ownKey =
      found === undefined && autoIncrement ? undefined : checkKey(found);
    return this.#write(verb, [ownKey, value], () => {
      const { rows: old, nextKey, indexes } = this.table;
      const key = ownKey ?? nextKey;
      if (ownKey === undefined && typeof keyPath == "string") {
        Reflect.set(value as object, keyPath, key);
      }
      const before = old.findLastIndex((row) => compare(row.key, key) < 0) + 1;
      const exists = before < old.length && !compare(old[before].key, key);
      const rows = old.toSpliced(before, +exists, {
        key,
        primaryKey: key,
        value,
      });
      if (
        (exists && verb == "add") ||
        Object.values(indexes).some(
          (index) => index.unique && hasDuplicate(indexRows(rows, index)),
        )
      ) {
        throw new DOMException("The key exists", "ConstraintError");
      }
      const used = typeof key == "number" ? Math.floor(key) : 0;
      this.#replace({ rows, nextKey: Math.max(nextKey, used + 1) });
      return key;
    });
  }
}

class SimIndex extends Source {
  constructor(
    readonly objectStore: SimObjectStore,
    readonly name: string,
  ) {
    super();
  }

  protected rows(): Row[] {
    const { rows, indexes } = this.objectStore.table;
    return indexRows(rows, indexes[this.name]);
  }
}

class SimCursor {
  key?: Key;
  primaryKey?: Key;
  value: unknown;
  readonly request: SimRequest;
  #row?: Row;

  constructor(
    private readonly store: SimObjectStore,
    private readonly select: () => Row[],
    readonly direction: IDBCursorDirection,
  ) {
    this.request = store.transaction.request(() => this.#move(1));
  }

  continue(key?: Key): void {
    this.store.transaction.request(() => this.#move(1, key), this.request);
  }

  advance(count: number): void {
    this.store.transaction.request(() => this.#move(count), this.request);
  }

  update(value: unknown): SimRequest {
    return this.store.put(
      value,
      this.store.keyPath == null ? this.primaryKey : undefined,
    );
  }

  delete(): SimRequest {
    return this.store.delete(this.primaryKey);
  }

  #move(count: number, least?: Key): this | null {
    const sign = this.direction.startsWith("next") ? 1 : -1;
    const unique = this.direction.endsWith("unique");
    const ahead = this.select()
      .filter(
        (row, i, all) => !unique || !i || compare(row.key, all[i - 1].key),
      )
      .filter((row) => !this.#row || sign * compareRows(row, this.#row) > 0)
      .filter(
        (row) => least === undefined || sign * compare(row.key, least) >= 0,
      );
    this.#row = ahead.at(sign > 0 ? count - 1 : -count);
    return this.#row ? Object.assign(this, clone(this.#row)) : null;
  }
}
