/* localStorage, for the few hints that a page needs without waiting, and for
 * those that older releases read. A browser may lose them when it's killed, so
 * no write or message depends on them. Workers have no localStorage. */
import { parseJson } from "../bytes.js";
import { isPlainNode } from "../engine.js";

/**
 * Node.js warns when a program reads localStorage without having one. Only that
 * read tells whether the program has assigned its own, so the warning is muted.
 */
function storageOfNode(): Storage {
  const node = Reflect.get(globalThis, "process") as { emitWarning: unknown };
  const { emitWarning } = node;
  node.emitWarning = () => {};
  try {
    return localStorage;
  } finally {
    node.emitWarning = emitWarning;
  }
}

/** Returns undefined if localStorage is absent, forbidden or full. */
export function withLocal<T>(use: (storage: Storage) => T): T | undefined {
  try {
    const storage = isPlainNode() ? storageOfNode() : localStorage;
    return storage ? use(storage) : undefined;
  } catch {
    return undefined;
  }
}

/** Bytes return as an array of numbers. */
export const readHint = <T>(key: string): T | undefined =>
  withLocal((local) => parseJson(local.getItem(key) ?? "null") as T) ??
  undefined;

export const hintsWith = (prefix: string): string[] =>
  withLocal((local) =>
    Array.from({ length: local.length }, (_, at) => local.key(at)!),
  )?.filter((key) => key?.startsWith(prefix)) ?? [];

/** An empty list removes the hint. */
export function writeHint(key: string, value: object): void {
  const text = JSON.stringify(value, (_, part: unknown) =>
    part instanceof Uint8Array ? [...part] : part,
  );
  withLocal((local) =>
    text == "[]" ? local.removeItem(key) : local.setItem(key, text),
  );
}

export const ORDER_HINT = "baton-order";

/**
 * Returns a number for a write or stored message: above `known`, and above those
 * of tabs that this one hasn't heard. The wall clock only orders pages that
 * can't count together, such as those of an older release.
 */
export function nextOrder(known: number): number {
  const [last = 0] = readHint<number[]>(ORDER_HINT) ?? [];
  const order = Math.max(last + 1, known + 1, Date.now());
  writeHint(ORDER_HINT, [order]);
  return order;
}
