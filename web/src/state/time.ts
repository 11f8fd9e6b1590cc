/* The time of shared state. The device's wall clock can be set at any moment,
 * so each `expires` in a page is by steady(), which only that page has.
 *
 * A record for another page has the time that is left instead. It's an upper
 * bound, since nobody knows how long the record rests in storage. So it also
 * has the end by the relay's clock, which the next connection makes exact.
 * Until then a key may expire late, but never early. */
import { clock } from "../tab/clock.js";

export interface Expiring {
  /** By steady(); 0: never. In a packed record: by Date.now(), for older pages. */
  expires: number;
  /** In a packed record: the ms until it expires. */
  left_ms?: number;
  /** When it expires by the relay's clock. */
  due?: number;
}

/** Whole ms, above 0. On most systems it stops while the machine sleeps. */
export const steady = (): number => Math.floor(performance.now()) + 1;

/* Shorter sleeps can't be told from the clocks' coarse steps. */
const SLEEP_MS = 500;

const slept = (): number => clock() - performance.now();

export class Expiry {
  /** The relay's clock minus steady(); 0: unknown. */
  #offset = 0;
  #slept = 0; // when that was measured

  /** A sleep makes the offset wrong. */
  get #known(): number {
    return slept() - this.#slept < SLEEP_MS ? this.#offset : 0;
  }

  /** `fresh`: the connection's first time. A frame may have waited. */
  tune(relay_ms: number, fresh: boolean): void {
    if (relay_ms) {
      this.#offset = Math.max(relay_ms - steady(), fresh ? 0 : this.#known);
      this.#slept = slept();
    }
  }

  /** Converts a time of the relay's clock to one of Date.now(). */
  toLocal(relay_ms: number): number {
    return relay_ms + (this.#known && Date.now() - steady() - this.#known);
  }

  /** Gives a record its `due`, or corrects its `expires` by that. */
  align<T extends Expiring>(record: T): T {
    const offset = record.expires && this.#known;
    if (offset) {
      record.due ??= record.expires + offset;
      const expires = Math.min(record.expires, record.due - offset);
      record.expires = Math.max(1, expires);
    }
    return record;
  }

  /** Returns a copy for storage or another tab. */
  pack = <T extends Expiring>(record: T): T => {
    const left_ms = this.align(record).expires - steady();
    return record.expires
      ? { ...record, left_ms, expires: Date.now() + left_ms }
      : { ...record };
  };

  unpack = <T extends Expiring>(record: T): T => {
    // An older page's record has nothing but the wall clock.
    const { expires, left_ms = expires - Date.now() } = record;
    return expires
      ? this.align({ ...record, expires: Math.max(1, steady() + left_ms) })
      : record;
  };
}
