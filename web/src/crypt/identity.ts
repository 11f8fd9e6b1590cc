/* Compares the values of the option `encrypt`. */
import type { Options } from "../types.js";

const numbers = new WeakMap<object, number>();
let last = 0;

/** A CryptoKey doesn't show its bytes, so it equals only itself. */
function numberOf(key: object): number {
  numbers.set(key, numbers.get(key) ?? ++last);
  return numbers.get(key)!;
}

/** Returns the same text for options with the same keys. */
export const identityOf = (options: Options): string =>
  JSON.stringify(
    ["encrypt" in options && options.encrypt].flat(),
    (_, key: object) =>
      Object.prototype.toString.call(key) == "[object CryptoKey]"
        ? numberOf(key)
        : key,
  );
