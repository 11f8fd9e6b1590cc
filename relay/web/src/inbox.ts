/* The messages that reach a tab: each once, and the tab's place in those that
 * the cluster keeps.
 *
 * The stored cursor moves only past messages that a listener got. So kept
 * messages wait here for the page's first listener, and the next page gets them
 * if there's none. */
import { parse } from "./lead.js";
import type { Core } from "./part.js";
import { keep, kept } from "./storage.js";
import type { Counts, Message, Scope } from "./types.js";
import type { Cursor, Delivery, Kept } from "./wire.js";

export const SCOPES: Scope[] = ["device", "user"];
/* More than a cluster keeps by default, and than may wait for the relay. */
const SEEN_MAX = 2000;
const WAITING_MAX = 256;

export const hex = (bytes: Uint8Array = new Uint8Array()): string =>
  Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");

export const messageOf = ({
  correlation_id,
  kind = "",
  recovered = false,
  device,
  tab,
  level,
  epoch,
  data: bytes,
}: Delivery): Message => ({
  id: hex(correlation_id),
  kind,
  recovered,
  device,
  tab,
  scope: SCOPES[level - 1],
  epoch,
  bytes,
  get data() {
    return parse(bytes);
  },
});

export class Inbox {
  readonly counts: Counts = {
    sent: 0,
    delivered: 0,
    recovered: 0,
    lost: 0,
    gaps: 0,
    last: "",
  };
  cursor?: Cursor;
  readonly #core: Core;
  readonly #key: string;
  readonly #seen = new Set<number>();
  #waiting: Delivery[] = [];
  /** A gap waits for its first listener. */
  #missed = false;

  constructor(core: Core) {
    this.#core = core;
    this.#key = `${core.home}/cursor`;
    this.cursor = kept(this.#key);
  }

  /** Returns false if a message with that id has come, or was this tab's. */
  isNew(id = 0): boolean {
    const seen = this.#seen;
    const known = seen.has(id);
    if (seen.add(id).size > SEEN_MAX) {
      seen.delete(seen.values().next().value!);
    }
    return !id || !known;
  }

  take(delivery: Delivery): void {
    const { id, revision, request, answers } = delivery;
    if (request ?? answers) {
      import("./calls.js").then(
        ({ take }) => take(this.#core, delivery),
        (error) => this.#core.failed(error),
      );
    } else if (this.isNew(id)) {
      this.flush();
      if (
        !this.#show(delivery) &&
        revision &&
        this.#waiting.push(delivery) > WAITING_MAX
      ) {
        this.#waiting.shift();
        this.gap();
      }
    }
    if (revision) {
      this.move({ revision });
    }
  }

  #show(delivery: Delivery): boolean {
    return this.#core.emit("message", () => {
      const message = messageOf(delivery);
      this.counts.delivered++;
      this.counts.recovered += +message.recovered;
      return message;
    });
  }

  move({ stream = this.cursor?.stream, revision, gap }: Kept): void {
    const old = this.cursor;
    // The relay starts at the oldest cursor of the host's tabs.
    if (
      gap ||
      !old ||
      revision > old.revision ||
      `${stream}` != `${old.stream}`
    ) {
      this.cursor = { stream, revision };
      this.#store();
    }
    if (gap) {
      this.gap();
    }
  }

  #store(): void {
    if (!this.#waiting.length) {
      keep(this.#key, this.cursor);
    }
  }

  gap(): void {
    this.counts.gaps++;
    this.#missed = !this.#core.emit("gap", () => undefined);
  }

  /** A listener was added. */
  flush(): void {
    if (this.#missed) {
      this.#missed = !this.#core.emit("gap", () => undefined);
    }
    while (this.#waiting.length && this.#show(this.#waiting[0])) {
      this.#waiting.shift();
      this.#store();
    }
  }

  /** The user was erased. */
  forget(): void {
    this.#waiting = [];
    this.cursor = undefined;
    this.#store();
  }
}
