/* Decides how long a tab waits for another page's update(), which only that page
 * can compute again.
 *
 * A page is silent until its update is first in the queue, and while it waits for
 * storage. So a page with open updates sends a sign of life each second. The others
 * give up on a page that sends none, or that doesn't take its turn. The second rule
 * also ends the wait of two tabs that disagree on whose turn it is. */
import type { Write } from "./write.js";

export const GONE_MS = 5_000;
const SIGN_OF_LIFE_MS = 1_000;

export class Patience {
  /** When each page was last heard from. */
  readonly #aliveAt = new Map<number, number>();
  /** The same, without the times when it only waited for its turn. */
  readonly #workedAt = new Map<number, number>();
  /** When each update first came to the head of its queue. */
  #turnAt = new WeakMap<Write, number>();
  /** When this page's next sign of life is due; undefined: it needs none. */
  signAt?: number;

  connect(): void {
    this.#aliveAt.clear();
    this.#workedAt.clear();
    this.#turnAt = new WeakMap();
  }

  /** `waits`: the page has only said that it waits for its turn. */
  hear(page: number, now: number, waits = false): void {
    this.#aliveAt.set(page, now);
    if (!waits) {
      this.#workedAt.set(page, now);
    }
  }

  /**
   * Returns the end of the wait for an update that is first in its queue.
   * `assumedAt` stands in for the last sign of a page that wasn't heard.
   */
  deadlineOf(update: Write, now: number, assumedAt: number): number {
    const turnAt = this.#turnAt.get(update) ?? now;
    this.#turnAt.set(update, turnAt);
    const workedAt = Math.max(turnAt, this.#workedAt.get(update.page) ?? 0);
    const aliveAt = this.#aliveAt.get(update.page) ?? assumedAt;
    return Math.min(workedAt, aliveAt) + GONE_MS;
  }

  /** True if this page must send a sign of life now. */
  owesSign(hasUpdates: boolean, now: number): boolean {
    const isDue = hasUpdates && now >= (this.signAt ?? Infinity);
    if (!hasUpdates) {
      this.signAt = undefined;
    } else if (isDue || !this.signAt) {
      this.signAt = now + SIGN_OF_LIFE_MS;
    }
    return isDue;
  }
}
