/* Backs off the deadline for a silent relay. On a narrow link, one large frame
 * looks like silence, and a new connection would only get that frame again. By
 * HTTP, the device's own upload can also delay its requests for frames. */
import type { RelayFrame } from "../wire/wire.js";
import { PROBE_MS } from "./limits.js";

const DOUBLINGS_MAX = 3;
/* The usual deadline returns after this time without a long silence. */
const MEMORY_MS = 60_000;

export class Silences {
  #doublings = 0;
  #silentAt = -Infinity;
  #heardAt = 0;
  #ping_ms = 0;

  get probe_ms(): number {
    return PROBE_MS * 2 ** this.#doublings;
  }

  /** A connection was given up. The first time, the relay is probably dead. */
  lost(): void {
    const now = performance.now();
    const repeats = now < this.#silentAt + MEMORY_MS;
    this.#doublings = repeats
      ? Math.min(this.#doublings + 1, DOUBLINGS_MAX)
      : 0;
    this.#silentAt = now;
  }

  heard({ ping }: RelayFrame): void {
    this.#ping_ms = ping?.next_ms ?? this.#ping_ms;
    if (!this.#doublings) {
      return;
    }
    const now = performance.now();
    if (now >= this.#silentAt + MEMORY_MS) {
      this.#doublings = 0;
    } else if (now > this.#heardAt + this.#ping_ms + 2 * PROBE_MS) {
      this.#silentAt = now;
    }
    this.#heardAt = now;
  }
}
