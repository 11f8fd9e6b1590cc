/** structuredClone() for values without cycles, which needs no serialization. */
export function clone<T>(value: T, transferred?: readonly unknown[]): T {
  if (typeof value == "function" || typeof value == "symbol") {
    throw new DOMException(
      `A ${typeof value} can't be cloned`,
      "DataCloneError",
    );
  }
  if (typeof value != "object" || !value || transferred?.includes(value)) {
    return value;
  }
  if (Array.isArray(value)) {
    return value.map((item: unknown) => clone(item, transferred)) as T;
  }
  if (value instanceof Uint8Array) {
    return value.slice() as T;
  }
  if (Object.getPrototypeOf(value) != Object.prototype) {
    return structuredClone(value);
  }
  const copy = { ...value };
  for (const name in copy) {
    const field = copy[name];
    if (typeof field == "object" || typeof field == "function") {
      copy[name] = clone(field, transferred);
    }
  }
  return copy;
}
