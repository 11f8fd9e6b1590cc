/* Over HTTP/1.1, a browser has six connections to a host, and each streaming link
 * (http.ts) occupies one. So only the oldest links of a browser may stream. They
 * find each other on a channel, because pages without HTTPS have no Web Locks. */

/* The other three connections are for writes, polls and the app. */
const STREAMS_MAX = 3;
/* A link announces each read, and a read lasts up to 25 s. */
const SILENCE_MS = 30_000;

type Announcement = [startedAt: number, isOpen: boolean];

export class StreamLimit {
  readonly #origin: string;
  readonly #channel?: BroadcastChannel;
  /** It's also the link's id. */
  readonly #startedAt = Date.now() + Math.random();
  /** When each older link was last heard. */
  readonly #older = new Map<number, number>();

  /** `exceeded`: this link must end its stream. */
  constructor(origin: string, exceeded: () => void) {
    this.#origin = origin;
    // Node.js has no such limit.
    if (!globalThis.location || !globalThis.BroadcastChannel) {
      return;
    }
    this.#channel = new BroadcastChannel(`baton-streams ${origin}`);
    this.#channel.onmessage = ({ data }: { data: Announcement }) => {
      const [startedAt, isOpen] = data;
      if (!isOpen) {
        this.#older.delete(startedAt);
      } else if (startedAt > this.#startedAt) {
        this.acquire(); // the newer link may not know this one
      } else {
        this.#older.set(startedAt, performance.now());
        if (this.#isReached) {
          exceeded();
        }
      }
    };
  }

  get #isReached(): boolean {
    const since = performance.now() - SILENCE_MS;
    this.#older.forEach((at, id) => at < since && this.#older.delete(id));
    return this.#older.size >= STREAMS_MAX && !this.#isMultiplexed;
  }

  /** The browser may hide the protocol of another origin. */
  get #isMultiplexed(): boolean {
    const requests = performance.getEntriesByType?.("resource") ?? [];
    return (requests as PerformanceResourceTiming[]).some(
      ({ name, nextHopProtocol }) =>
        name.startsWith(`${this.#origin}/`) && /^h[23]/.test(nextHopProtocol),
    );
  }

  /** True: this link may stream one more answer. */
  acquire(): boolean {
    const may = !this.#isReached;
    if (may) {
      this.#channel?.postMessage([this.#startedAt, true]);
    }
    return may;
  }

  close(): void {
    this.#channel?.postMessage([this.#startedAt, false]);
    this.#channel?.close();
  }
}
