/* The tabs' requests at their host: those that wait for the relay's rate limit
 * or a slow link, and those that wait for an answer. */
import type { Connection } from "./connection.js";
import { HELD_MAX, PACE_MS } from "./limits.js";
import type { Ask, HostTab } from "./protocol.js";
import {
  NOT_SENT,
  BUSY,
  LIMIT,
  LOST,
  REFUSAL_BYTES,
  type KeyState,
  toBytes,
  type RelayFrame,
} from "../wire/wire.js";

/* The priorities of normal, urgent and bulk messages, indexed by enum Urgency.
 * The lowest leaves first. Requests for shared state count as normal, and
 * claims and updates have priority 0. */
const PRIORITIES = [2, 1, 3];
/* The limits of a relay that doesn't name its own. */
const MESSAGE_BYTES = 4096;
const FRAME_BYTES = 65_536;

export interface Request {
  tab: HostTab;
  /** The tab's id for it. */
  re: number;
  /** With the connection's id. */
  frame: Ask;
  bytes: Uint8Array<ArrayBuffer>;
  priority: number;
  /** The parts of its answer so far, if it asks for a history. */
  versions: KeyState[];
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
  refuses(tab: HostTab, { id, send }: Ask): boolean {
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
      const frame = {
        re,
        status: LIMIT,
        refusal: REFUSAL_BYTES,
        message: text,
      };
      tab.port.postMessage({ frame });
    }
    return length > most;
  }

  /** Frames about leading leave at once; others wait for the rate limit. */
  add(tab: HostTab, { id: re = 0, ...op }: Ask): void {
    const connection = this.#connection;
    const { send, put, subscribe, history, claim, update } = op;
    const frame = { id: ++connection.ids, ...op };
    const bytes = toBytes(frame);
    const priority =
      (send ?? put ?? subscribe ?? history)
        ? (PRIORITIES[send?.urgency ?? 0] ?? 0)
        : 0;
    const request = { tab, re, frame, bytes, priority, versions: [] };
    const held = this.#held;
    // The relay would close the connection for good.
    const most = connection.welcome!.frame_bytes || FRAME_BYTES;
    if (this.#exceeds(tab, re, bytes, most)) {
      return;
    }
    if (!(priority || claim || update)) {
      // What remains are frames about leading, which skip the queue. A leader's
      // messages and writes must arrive before it gives up, so they hurry
      // ahead. `ready` only answers an offer to lead, and needs no such hurry.
      this.#flow(!op.ready);
      this.#send(request);
    } else if (
      update ||
      held.filter((one) => one.tab == tab).length < HELD_MAX
    ) {
      held.splice(
        held.filter((one) => one.priority <= priority).length,
        0,
        request,
      );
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
        (connection.pace.holds(this.#held) && !hurried) ||
        connection.isFull
      ) {
        this.#pace = setTimeout(() => this.#flow(), PACE_MS);
        return;
      }
      this.#send(this.#held.shift()!);
    }
  }

  /**
   * Returns the request that the frame ends. The last part of a history gets the
   * versions of all parts.
   */
  settle({ re = 0, status, versions }: RelayFrame): Request | undefined {
    const request = this.#asked.get(re);
    this.#flow();
    if (request && versions) {
      request.versions.push(...versions.versions);
      versions.versions = request.versions;
    }
    const isLast = status || !versions?.more;
    return isLast && this.#asked.delete(re) ? request : undefined;
  }

  /** The tab leaves, so its last requests hurry. */
  forget(tab: HostTab): void {
    this.#flow(true);
    this.#takeHeld(tab);
  }

  /** The tab's session has ended, so its requests wait for the next one. */
  giveBack(tab: HostTab): void {
    this.#takeHeld(tab).forEach(({ re }) => answer(tab, re, NOT_SENT));
  }

  #takeHeld(tab: HostTab): Request[] {
    const all = this.#held.splice(0);
    this.#held.push(...all.filter((one) => one.tab != tab));
    return all.filter((one) => one.tab == tab);
  }

  /** The connection has ended. */
  lose(): void {
    this.#asked.forEach(({ tab, re }) => answer(tab, re, LOST));
    this.#asked.clear();
    this.#held.splice(0).forEach(({ tab, re }) => answer(tab, re, NOT_SENT));
  }
}
