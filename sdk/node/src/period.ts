// Turns the options of `once` into the fields that choose the run's key.
import type { OnceOptions } from "./types.js";
import type { Fields } from "./wire.js";

const UNIT_MS: Record<string, number> = {
  ms: 1,
  s: 1000,
  m: 60_000,
  h: 3_600_000,
  d: 86_400_000,
};

function periodMs({ every, everyMs }: OnceOptions): number | undefined {
  if (every == undefined) {
    return everyMs;
  }
  if (everyMs != undefined) {
    throw new TypeError("expected every or everyMs, not both");
  }
  const [, count, unit] = /^(\d+)(ms|[smhd])$/.exec(every) ?? [];
  if (!unit) {
    throw new RangeError(
      `expected a period such as "30s", "5m", "1h" or "1d" in every, not ${every}`,
    );
  }
  return Number(count) * UNIT_MS[unit];
}

/** Throws a RangeError for an unknown time zone. */
function offsetMs({ timeZone, utcOffsetMs }: OnceOptions, time: Date) {
  if (timeZone == undefined) {
    return utcOffsetMs;
  }
  if (utcOffsetMs != undefined) {
    throw new TypeError("expected timeZone or utcOffsetMs, not both");
  }
  const format = { timeZone, timeZoneName: "longOffset" } as const;
  const text = time.toLocaleString("en-US", format);
  const [, sign, hours = 0, minutes = 0] = /GMT(.)(\d+):(\d+)/.exec(text) ?? [];
  const ms = Number(hours) * UNIT_MS.h + Number(minutes) * UNIT_MS.m;
  return sign == "+" ? ms : 0 - ms;
}

/** The clock is read once, so that a long wait doesn't change the period. */
export function keyFields(options: OnceOptions, time = new Date()): Fields {
  const { key } = options;
  const everyMs = periodMs(options);
  let utcOffsetMs = offsetMs(options, time);
  if (key == undefined && everyMs == undefined) {
    throw new TypeError("expected a key, every or everyMs");
  }
  if (key == undefined) {
    utcOffsetMs ??= -60_000 * time.getTimezoneOffset();
    return { everyMs, utcOffsetMs, timeMs: time.getTime() };
  }
  // With `new Date()`, each replica would run the job under a key of its own.
  if (typeof key != "string" && !Number.isSafeInteger(key)) {
    throw new TypeError(
      `expected a key such as "2027-01-31" or 7, not ${key}; the option every makes keys from the time`,
    );
  }
  return { everyMs, utcOffsetMs, key: `${key}` };
}
