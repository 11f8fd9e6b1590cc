/* How long a row gives its tab the right to lead.
 *
 * A short lease replaces a frozen leader quickly. But it also evicts a leader that
 * is only busy, and its successor then begins the same long task. So a tab that has
 * overrun its lease asks for a longer one: at once if it has no rival, and
 * otherwise after the second eviction. */
import { clock } from "../tab/clock.js";
import { REPLACE_MS, RIGHT_MS } from "./protocol.js";

/* Only the option `failover` gives a longer lease than this. */
const LONGEST_MS = 30_000;
/* One pause may have been a dialog, so it lengthens the lease at most this much. */
const GROWTH_MAX = 4;
const EVICTIONS_TOLERATED = 1;
/* The lease returns to its usual length after so long without a pause or eviction. */
const MEMORY_MS = 3_600_000;
/* A page may learn that it was frozen so long after it has resumed. */
const WAKE_MS = 1000;
/* A term ends a little before its right does. */
const EARLY_MS = 100;

/** A confirmed right. `at` is of performance.now(), and `until` of clock(). */
interface Renewal {
  at: number;
  until: number;
  rightMs: number;
}

export class Lease {
  /** A longer lease may return to this length at any time. */
  readonly usualMs: number;
  /** Enough for the tab's recent pauses. */
  #neededMs = 0;
  #evictions = 0;
  #forgetAt = 0;
  /** Absent unless the tab holds a role. */
  #renewal?: Renewal;
  /** The time that its right had left at that renewal. */
  #leftMs = 0;
  #lastPause?: { endedAt: number; neededBeforeMs: number };
  #wokeAt = -Infinity;

  /** A silent leader's successor may have to wait for `failoverMs`. */
  constructor(failoverMs = REPLACE_MS) {
    this.usualMs = RIGHT_MS + Math.round(failoverMs) - REPLACE_MS;
  }

  rightMs(hasRival: boolean): number {
    const isLonger = !hasRival || this.#evictions > EVICTIONS_TOLERATED;
    return Math.max(this.usualMs, isLonger ? this.#neededMs : 0);
  }

  /** Without a renewal, the tab holds no role. */
  renewed(renewal?: Renewal): void {
    this.#renewal = renewal;
    this.#leftMs = renewal ? renewal.until - clock() : 0;
  }

  /**
   * Measures the time since the last renewal. `hasLost`: a term has ended
   * meanwhile. Returns false if even the longest lease keeps being too short.
   */
  measure(hasLost: boolean): boolean {
    const now = performance.now();
    if (now > this.#forgetAt) {
      this.#neededMs = this.#evictions = 0;
    }
    if (!this.#renewal) {
      return true;
    }
    const { at, until, rightMs } = this.#renewal;
    const pausedMs = now - at;
    if (pausedMs > RIGHT_MS) {
      this.#forgetAt = now + MEMORY_MS;
    }
    const hasOverrun = hasLost || clock() >= until;
    // A jump of the wall clock and a freeze say nothing about the app's work.
    const isShort = pausedMs < Math.max(rightMs / 2, this.#leftMs - EARLY_MS);
    if (!hasOverrun || isShort || this.#wokeAt > at) {
      return true;
    }
    const wantedMs = Math.min(2 * pausedMs, GROWTH_MAX * rightMs, LONGEST_MS);
    this.#lastPause = { endedAt: now, neededBeforeMs: this.#neededMs };
    this.#neededMs = Math.max(this.#neededMs, Math.round(wantedMs));
    this.#forgetAt = now + MEMORY_MS;
    if (hasLost) {
      this.countEviction();
    }
    const isRepeated = hasLost && this.#evictions > EVICTIONS_TOLERATED;
    return !isRepeated || rightMs < LONGEST_MS;
  }

  /** This tab has evicted another one, or has lost a term. */
  countEviction(): void {
    this.#evictions++;
    this.#forgetAt = performance.now() + MEMORY_MS;
  }

  /** The page has come back to the foreground. Phones freeze pages without an event. */
  woke(): void {
    const pause = this.#lastPause;
    this.#wokeAt = performance.now();
    if (pause && this.#wokeAt < pause.endedAt + WAKE_MS) {
      this.#neededMs = pause.neededBeforeMs;
    }
  }
}
