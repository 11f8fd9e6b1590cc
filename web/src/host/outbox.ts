/* The tabs' requests at their host: those that wait for the relay's rate limit
 * or a slow link, and those that wait for an answer. */
import type { Connection } from "./connection.js";
import { HELD_MAX, PACE_MS } from "./limits.js";
import type { HostTab } from "./talk.js";
import {
  AWAY,
  BUSY,
  LIMIT,
  LOST,
  NOT_FOUND,
  toBytes,
  type RelayFrame,
  type TabFrame,
} from "../wire/wire.js";

/* Places in the queue by enum Urgency. Claims and updates have place 0. */
const PLACES = [2, 1, 3];
/* The limits of a relay that doesn't name its own. */
const MESSAGE_BYTES = 4096;
const FRAME_BYTES = 65_536;

export interface Request {
  tab: HostTab;
  /** The tab's id for it. */
  re: number;
  /** With the connection's id. */
  frame: TabFrame;
  bytes: Uint8Array<ArrayBuffer>;
  place: number;
  /** It's no error if the message has no receiver. */
  lenient?: boolean;
}

export function answer(
  tab: HostTab,
  re: number,
  status: number,
  message = "",
): void {
  tab.port.postMessage({ frame: { re, status, message } });
}

export class Outbox {
  readonly #connection: Connection;
  readonly #asked = new Map<number, Request>();
  readonly #held: Request[] = [];
  #pace?: ReturnType<typeof setTimeout>;

  constructor(connection: Connection) {
    this.#connection = connection;
  }

  /** Refuses a message that is too long for the relay, as far as known. */
  refuses(tab: HostTab, { id, send }: TabFrame): boolean {
    const { welcome } = this.#connection;
    const most = welcome && (welcome.message_bytes || MESSAGE_BYTES);
    return !!send && this.#exceeds(tab, id!, send.data, most);
  }

  #exceeds(
    tab: HostTab,
    re: number,
    { length }: Uint8Array,
    most = Infinity,
  ): boolean {
    if (length > most) {
      const text = `it has ${length} bytes, the relay's limit is ${most}: shorten it`;
      answer(tab, re, LIMIT, text);
    }
    return length > most;
  }

  /** Frames about leading leave at once; others wait for the rate limit. */
  add(tab: HostTab, { id: re = 0, ...op }: TabFrame, lenient?: boolean): void {
    const connection = this.#connection;
    const { send, part, claim, update } = op;
    const frame = { id: ++connection.ids, ...op };
    const bytes = toBytes(frame);
    const place = (send ?? part) ? (PLACES[send?.urgency ?? 0] ?? 0) : 0;
    const request = { tab, re, frame, bytes, place, lenient };
    const held = this.#held;
    // The relay would close the connection for good.
    const most = connection.welcome!.frame_bytes || FRAME_BYTES;
    if (this.#exceeds(tab, re, bytes, most)) {
      return;
    }
    if (!(place || claim || update)) {
      // A leader's messages and writes must arrive before it gives up.
      this.#flow(!op.ready);
      this.#send(request);
    } else if (
      update ||
      held.filter((one) => one.tab == tab).length < HELD_MAX
    ) {
      held.splice(held.filter((one) => one.place <= place).length, 0, request);
      this.#flow();
    } else {
      const text = `${HELD_MAX} requests wait for the relay already: await some`;
      answer(tab, re, BUSY, text);
    }
  }

  #send(request: Request): void {
    this.#asked.set(request.frame.id!, request);
    this.#connection.send(request.frame, request.bytes);
  }

  /** `hurried`: requests don't wait for a slow link (pace.ts). */
  #flow(hurried?: boolean): void {
    const connection = this.#connection;
    clearTimeout(this.#pace);
    while (this.#held.length) {
      if (
        (connection.scout?.holds(this.#held) && !hurried) ||
        connection.isFull
      ) {
        this.#pace = setTimeout(() => this.#flow(), PACE_MS);
        return;
      }
      this.#send(this.#held.shift()!);
    }
  }

  /** Passes an answer to its tab. False: no request waits for this frame. */
  settle(frame: RelayFrame, raw: Uint8Array): boolean {
    const { tab, re, lenient } = this.#asked.get(frame.re!) ?? {};
    const status = lenient && frame.status == NOT_FOUND ? 0 : frame.status;
    tab?.port.postMessage({ frame: { ...frame, raw, re, status } });
    this.#flow();
    return this.#asked.delete(frame.re!);
  }

  forget(tab: HostTab): void {
    this.#flow(true);
    const held = this.#held;
    held.push(...held.splice(0).filter((one) => one.tab != tab));
  }

  /** The connection has ended. */
  lose(): void {
    this.#asked.forEach(({ tab, re }) => answer(tab, re, LOST));
    this.#asked.clear();
    this.#held.splice(0).forEach(({ tab, re }) => answer(tab, re, AWAY));
  }
}
