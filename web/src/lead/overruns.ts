/* Notices that a page keeps losing its terms at a relay through its own pauses.
 *
 * A function that blocks for longer than its right starts again, here or in
 * another tab, and blocks again. Each such term looks like an ordinary failover,
 * so the app would never learn why its work doesn't finish. */
import { failure } from "../errors.js";
import { UNAVAILABLE } from "../wire/wire.js";

/* A term that has lasted so long has had time to get work done. */
const SHORT_TERM_MS = 60_000;
const REPORT_AT = 3;

export class Overruns {
  #inRow = 0;

  /**
   * A term has ended after `lastedMs`. `isLate`: the page has noticed that only
   * after the end of its right. Returns the error for the app, if one is due.
   */
  count(name: string, lastedMs: number, isLate: boolean): Error | undefined {
    this.#inRow = isLate && lastedMs < SHORT_TERM_MS ? this.#inRow + 1 : 0;
    return this.#inRow == REPORT_AT
      ? failure(
          UNAVAILABLE,
          `this tab keeps losing "${name}", because it blocks for longer than its lease: move that work to a worker, or give connect() a longer failover`,
        )
      : undefined;
  }
}
