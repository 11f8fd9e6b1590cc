/* Checks the arguments of the app's calls. If a call is of use despite a mistake,
 * it goes on, and the console gets a warning. */
import { failure } from "./errors.js";
import { describeLoss, isEmptied } from "./values.js";
import { INVALID } from "./wire/wire.js";

/* Paths may have the app's ids, so their number has no end. */
const WARNINGS_MAX = 1_000;

const warnings = new WeakMap<object, Set<string>>();

/** Warns once for each `owner`, which is usually the tab. */
export function warn(owner: object, text?: string): void {
  const given = warnings.get(owner) ?? new Set();
  if (text && !given.has(text) && given.size < WARNINGS_MAX) {
    warnings.set(owner, given.add(text));
    console.warn(`Baton: ${text}.`);
  }
}

/** The insertions and deletions that turn one name into the other. */
function distance(a: string, b: string): number {
  let row = [...Array(b.length + 1).keys()];
  for (const letter of a) {
    const next = [row[0] + 1];
    for (let at = 0; at < b.length; at++) {
      next.push(
        letter == b[at] ? row[at] : 1 + Math.min(row[at + 1], next[at]),
      );
    }
    row = next;
  }
  return row[b.length];
}

/** Warns of a name that isn't among the words of `known`. */
export function checkName(
  owner: object,
  what: string,
  given: unknown,
  known: string,
): void {
  const name = String(given);
  const names = known.split(" ");
  if (!names.includes(name)) {
    // Relative to the lengths, or short names would be near to everything.
    const gap = (other: string) =>
      distance(name.toLowerCase(), other.toLowerCase()) / (name + other).length;
    const [nearest] = names.sort((a, b) => gap(a) - gap(b));
    warn(owner, `"${name}" is an unknown ${what}; the nearest is "${nearest}"`);
  }
}

export function checkOptions(
  owner: object,
  call: string,
  options: unknown,
  known: string,
): void {
  if (options && typeof options == "object") {
    for (const name of Object.keys(options)) {
      checkName(owner, `option of ${call}`, name, known);
    }
    const { term } = options as { term?: { epoch?: unknown } };
    if (term && typeof term.epoch != "number") {
      warn(owner, `the option "term" of ${call} needs the term from lead()`);
    }
  } else if (options) {
    warn(owner, `${call} takes its options as an object`);
  }
}

export function requireFunction(call: string, given: unknown): void {
  if (typeof given != "function") {
    throw failure(INVALID, `${call} needs a function`);
  }
}

/** Only warns, because apps pass optional callbacks on as listeners. */
export function isListener(
  owner: object,
  call: string,
  given: unknown,
): boolean {
  if (typeof given != "function") {
    warn(owner, `${call} needs a function`);
  }
  return typeof given == "function";
}

/**
 * JSON.stringify() that warns of a lost part. If all is lost, it throws, unless
 * the value is `optional`.
 */
export function toJson(
  owner: object,
  name: string,
  value: unknown,
  optional = false,
): string | undefined {
  const json = JSON.stringify(value) as string | undefined;
  const loss = describeLoss(name, value, json);
  if (loss && !optional && isEmptied(value, json)) {
    throw failure(INVALID, loss);
  }
  warn(owner, loss);
  return json;
}
