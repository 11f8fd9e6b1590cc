// Refuses arguments with which `lock` or `once` would succeed, but skip the work
// or ignore an option. Plain JavaScript has no compiler that finds them.
import type { LockOptions, OnceOptions } from "./types.js";

type Names<Options> = Record<keyof Options, true>;

const COMMON_OPTIONS = {
  device: true,
  maxRunMs: true,
  signal: true,
  stopTimeoutMs: true,
  ttlMs: true,
  waitMs: true,
} as const;

const OPTIONS: { lock: Names<LockOptions>; once: Names<OnceOptions> } = {
  lock: {
    ...COMMON_OPTIONS,
    features: true,
    pool: true,
    priority: true,
    role: true,
    slots: true,
  },
  once: {
    ...COMMON_OPTIONS,
    attempts: true,
    backoffMs: true,
    every: true,
    everyMs: true,
    key: true,
    skip: true,
    skipBusy: true,
    timeZone: true,
    utcOffsetMs: true,
  },
};

export const GENERATOR_MISTAKE =
  "the work is a generator or returns one, so its body doesn't run. Use a plain or async function, and iterate inside it";

/** Unlike instanceof, it also knows the values of other realms, as in Jest. */
const classOf = (value: unknown): string =>
  Object.prototype.toString.call(value).slice("[object ".length, -1);

/** A compiler's substitute for a generator has only the methods in common with it. */
export function isGenerator(value: unknown): boolean {
  const methods = Object(value);
  return ["next", "throw"].every(
    (name) => name in methods && typeof methods[name] == "function",
  );
}

/** Throws for a generator function. The result throws if `work` returns a generator. */
export function refusingGenerators<Term, T>(
  work: (term: Term) => T | Promise<T>,
): (term: Term) => Promise<T> {
  if (classOf(work).endsWith("GeneratorFunction")) {
    throw new TypeError(GENERATOR_MISTAKE);
  }
  return async (term) => {
    const value = await work(term);
    if (isGenerator(value)) {
      throw new TypeError(GENERATOR_MISTAKE);
    }
    return value;
  };
}

export const isOptions = (value: unknown): value is object =>
  classOf(value) == "Object" && !("then" in Object(value));

export function checkOptions(call: "lock" | "once", options: unknown): void {
  if (!isOptions(options)) {
    throw new TypeError(
      `expected the options of ${call} as an object, such as { waitMs: 0 }`,
    );
  }
  const known = Object.keys(OPTIONS[call]);
  for (const [name, value] of Object.entries(options)) {
    if (value !== undefined && !known.includes(name)) {
      throw new TypeError(
        `${call} has no option ${name}. Its options are ${known.sort().join(", ")}`,
      );
    }
  }
}

// `baton once` has the same rule, in cli/jobs/cli_run_args.c.
const PERIODS = [
  /^(hourly|daily|nightly|weekly|monthly|yearly)$/i,
  /^[\d. ]+(s|sec|seconds|m|min|minutes?|h|hr|hours?|d|days?|w|weeks?|mo|months?|y|year)$/i,
  /^ *(\d+(ms|s|min|m|h|d) *)+$/,
  /\* \*/,
];
/** A short commit hash such as 012345d is a key, not a number of days. */
const HASH = /^[\da-f]{7,}$/i;

/** A key that stays the same by mistake would stop a job after its first run. */
export function checkKey(key: unknown): void {
  if (typeof key != "string" || HASH.test(key)) {
    return;
  }
  if (PERIODS.some((period) => period.test(key.replace(/^@/, "")))) {
    throw new RangeError(
      `the key "${key}" looks like a period, but would run only once. Pass a period as an option, such as { every: "1d" }, or give the key a prefix`,
    );
  }
  if (key.startsWith("$")) {
    throw new RangeError(
      `the key "${key}" looks like a variable that wasn't expanded. If you mean this key, give it a prefix`,
    );
  }
}
