/* IndexedDB's keys: their order, their ranges and their paths. */

export type Key = IDBValidKey;
export type KeyPath = string | string[];
export type Query = Key | SimKeyRange | null | undefined;

/** The place of a key's type in the order; 0: it's no key. */
function rank(key: unknown): number {
  if (typeof key == "string") {
    return 3;
  }
  if (typeof key == "number" || key instanceof Date) {
    return Number.isNaN(+key) ? 0 : key instanceof Date ? 2 : 1;
  }
  if (Array.isArray(key)) {
    return key.every(rank) ? 5 : 0;
  }
  return key instanceof ArrayBuffer || ArrayBuffer.isView(key) ? 4 : 0;
}

export const isKey = (key: unknown): key is Key => rank(key) > 0;

export function checkKey(key: unknown): Key {
  if (!isKey(key)) {
    throw new DOMException(`${String(key)} is no valid key`, "DataError");
  }
  return key;
}

function partsOf(key: BufferSource | Key[]): ArrayLike<Key> {
  if (ArrayBuffer.isView(key)) {
    return new Uint8Array(key.buffer, key.byteOffset, key.byteLength);
  }
  return Array.isArray(key) ? key : new Uint8Array(key);
}

export function compare(a: Key, b: Key): number {
  const byType = Math.sign(rank(a) - rank(b));
  if (byType || typeof a != "object" || a instanceof Date) {
    return byType || (a < b ? -1 : a > b ? 1 : 0);
  }
  const [left, right] = [partsOf(a), partsOf(b as typeof a)];
  for (let i = 0; i < left.length && i < right.length; i++) {
    const order = compare(left[i], right[i]);
    if (order) {
      return order;
    }
  }
  return Math.sign(left.length - right.length);
}

export function valueAt(value: unknown, path: KeyPath): unknown {
  if (Array.isArray(path)) {
    return path.map((part) => valueAt(value, part));
  }
  const names = path ? path.split(".") : [];
  return names.reduce(
    (outer, name) => (outer as Record<string, unknown>)?.[name],
    value,
  );
}

export class SimKeyRange {
  constructor(
    readonly lower?: Key,
    readonly upper?: Key,
    readonly lowerOpen = false,
    readonly upperOpen = false,
  ) {}

  static only(key: Key): SimKeyRange {
    return new SimKeyRange(checkKey(key), key);
  }

  static lowerBound(key: Key, open = false): SimKeyRange {
    return new SimKeyRange(checkKey(key), undefined, open, true);
  }

  static upperBound(key: Key, open = false): SimKeyRange {
    return new SimKeyRange(undefined, checkKey(key), true, open);
  }

  static bound(
    lower: Key,
    upper: Key,
    lowerOpen = false,
    upperOpen = false,
  ): SimKeyRange {
    if (compare(checkKey(upper), checkKey(lower)) < +(lowerOpen || upperOpen)) {
      throw new DOMException("The range is empty", "DataError");
    }
    return new SimKeyRange(lower, upper, lowerOpen, upperOpen);
  }

  includes(key: Key): boolean {
    const { lower, upper } = this;
    return (
      (lower === undefined || compare(key, lower) >= +this.lowerOpen) &&
      (upper === undefined || compare(upper, key) >= +this.upperOpen)
    );
  }
}

export function rangeOf(query: Query): SimKeyRange {
  if (query == null) {
    return new SimKeyRange();
  }
  return query instanceof SimKeyRange ? query : SimKeyRange.only(query);
}
