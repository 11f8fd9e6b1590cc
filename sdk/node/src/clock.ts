import { uptime } from "node:os";
import { setTimeout } from "node:timers/promises";

/** Shorter sleeps can't be told from the steps in which the uptime counts. */
const STEP_MS = process.platform == "linux" ? 20 : 2000;
/** The uptime is read at least this often. On Linux, that means reading a file. */
const UPTIME_MS = 100;
let ahead = -Infinity;
/** The other two clocks at the last reading of the uptime. */
let checked = { wall: NaN, awake: NaN };

/**
 * Monotonic ms that also count while the machine sleeps. The uptime shows a
 * sleep. It is read first, so that a pause between the readings looks like none.
 */
export function now(): number {
  const wall = Date.now();
  let awake = performance.now();
  const passedMs = awake - checked.awake;
  // A sleep moves the wall clock, too, and that is much cheaper to read.
  const isSteady = Math.abs(wall - checked.wall - passedMs) < STEP_MS / 4;
  if (!isSteady || passedMs > UPTIME_MS) {
    checked = { wall, awake };
    const up = uptime() * 1000;
    awake = performance.now();
    if (up - awake > ahead + STEP_MS) {
      ahead = up - awake;
    }
  }
  return awake + ahead;
}

/** Ends early if the signal aborts. */
export const sleep = (ms: number, signal?: AbortSignal): Promise<void> =>
  setTimeout(ms, undefined, { signal }).catch(() => {});

/** Returns undefined after that time, or when the signal aborts. `work` goes on. */
export function within<T>(ms: number, work: Promise<T>, signal?: AbortSignal) {
  let end: () => void;
  let timer: NodeJS.Timeout;
  return new Promise<T | undefined>((resolve, reject) => {
    end = () => resolve(undefined);
    timer = globalThis.setTimeout(end, ms);
    signal?.addEventListener("abort", end);
    work.then(resolve, reject);
  }).finally(() => {
    clearTimeout(timer);
    signal?.removeEventListener("abort", end);
  });
}
