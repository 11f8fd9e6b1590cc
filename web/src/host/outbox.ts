/* The tabs' requests at their host: those that wait for the relay's rate limit
 * or a slow link, and those that wait for an answer.
 *
 * Each waiting request is in one of four *lanes*. The lanes take turns, so a
 * backlog in one doesn't hold back the others. Within a lane, requests leave by
 * priority, and then in order. */
import type { Connection } from "./connection.js";
import { BURST_MS, HELD_MAX, NORMAL, PACE_MS } from "./limits.js";
import type { Ask, HostTab } from "./protocol.js";
import {
  NOT_SENT,
  BUSY,
  LIMIT,
  LOST,
  OK,
  REFUSAL_BYTES,
  type KeyState,
  toBytes,
  type RelayFrame,
} from "../wire/wire.js";

/* The priorities of normal, urgent and bulk messages, indexed by enum Urgency.
 * The lowest leaves first. Requests for shared state count as normal, and
 * claims and updates have priority 0. */
const PRIORITIES = [NORMAL, 1, 3];
/* The lanes: direct messages, kept ones, requests with their answers (calls.ts),
 * and all else, which is mostly shared state. */
const DIRECT = 0;
const KEPT = 1;
const CALLS = 2;
const OTHERS = 3;
const LANES = 4;
/* Messages with `latest` leave so much of the relay's burst to others. */
const RESERVE_MS = 0.8 * BURST_MS;
/* A tab gets a warning if it adds a message to a backlog of this size and age. */
const BACKLOG_MIN = 100;
const BACKLOG_MS = 2_000;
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
  lane: number;
  /** Direct messages and calls with the same address keep their order. */
  address: string | number;
  since: number;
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

function requestOf(tab: HostTab, re: number, frame: Ask): Request {
  const { send, put, subscribe, history } = frame;
  const lane = !send ? OTHERS : send.keep ? KEPT : send.route ? DIRECT : CALLS;
  return {
    tab,
    re,
    frame,
    bytes: toBytes(frame),
    priority:
      (send ?? put ?? subscribe ?? history)
        ? (PRIORITIES[send?.urgency ?? 0] ?? 0)
        : 0,
    lane,
    address:
      send && !send.keep ? `${[send.target, send.device, send.role]}` : lane,
    since: performance.now(),
    versions: [],
  };
}

export class Outbox {
  readonly #connection: Connection;
  readonly #asked = new Map<number, Request>();
  readonly #held: Request[] = [];
  /** The lane that had the last turn. */
  #lane = 0;
  #sentAt = 0;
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
    const { send, claim, update, ready, yielded, resign } = op;
    const held = this.#held;
    const replaced =
      send?.latest &&
      held.find(
        (one) => one.tab == tab && one.frame.send?.latest == send.latest,
      );
    if (replaced) {
      // At the queue's end, a kind that changes often would never leave. So it
      // takes the older message's place, also in the order that receivers check.
      send.sequence = replaced.frame.send!.sequence;
    }
    const request = requestOf(tab, re, { id: ++connection.ids, ...op });
    // The relay would close the connection for good.
    const most = connection.welcome!.frame_bytes || FRAME_BYTES;
    if (this.#exceeds(tab, re, request.bytes, most)) {
      return;
    }
    if (replaced) {
      held[held.indexOf(replaced)] = request;
      answer(tab, replaced.re, OK);
      this.#flow();
    } else if (!(request.priority || claim || update)) {
      // What remains are frames about leading, which skip the queue. A leader's
      // messages and writes must arrive before it gives up, so they hurry
      // ahead. `ready` only answers an offer to lead, and needs no such hurry.
      if (!ready) {
        this.#hurry(tab, !!(yielded ?? resign?.to_device));
      }
      this.#send(request);
    } else if (update || this.#hasRoom(request)) {
      this.#hold(request);
    } else {
      const text = `${HELD_MAX} requests wait for the relay already: await some`;
      answer(tab, re, BUSY, text);
    }
  }

  /** Requests that the rate allows, and that only wait for the link, don't count. */
  #hasRoom({ tab, lane }: Request): boolean {
    const { credit_ms, frame_ms } = this.#connection;
    const most = HELD_MAX + Math.max(credit_ms / frame_ms, 0);
    const held = this.#held;
    return (
      held.length < most ||
      held.filter((one) => one.tab == tab && one.lane == lane).length < most
    );
  }

  #hold(request: Request): void {
    const { tab, lane, priority, since } = request;
    const held = this.#held;
    const at = held.findLastIndex((one) => one.priority <= priority) + 1;
    held.splice(at, 0, request);
    if (
      !tab.hadBacklog &&
      lane < CALLS &&
      priority <= NORMAL &&
      at >= BACKLOG_MIN &&
      held.find((one) => one.lane == lane)!.since < since - BACKLOG_MS
    ) {
      tab.hadBacklog = true;
      tab.port.postMessage({ backlog: true });
    }
    this.#flow();
  }

  #send(request: Request): void {
    this.#sentAt = performance.now();
    this.#asked.set(request.frame.id!, request);
    this.#connection.send(request.frame, request.bytes);
  }

  /**
   * The requests of the tab's page don't wait for a slow link (pace.ts). A
   * hand-off has a deadline, so it passes the messages that need no term.
   */
  #hurry(from: HostTab, isHandOff = false): void {
    this.#flow(
      ({ tab, frame: { send } }) =>
        (tab == from || tab == from.page) &&
        !(isHandOff && send && !send.epoch),
    );
  }

  #flow(hurries?: (request: Request) => boolean): void {
    const connection = this.#connection;
    const held = this.#held;
    clearTimeout(this.#pace);
    while (held.length) {
      const waits = connection.pace.holds(held) || this.#savesRate;
      if ((waits && !(hurries && held.some(hurries))) || connection.isFull) {
        this.#pace = setTimeout(() => this.#flow(), PACE_MS);
        return;
      }
      this.#send(held.splice(this.#takeTurn(), 1)[0]);
    }
  }

  /** Messages with `latest` take half of the rate until the reserve is back. */
  get #savesRate(): boolean {
    const { credit_ms, frame_ms } = this.#connection;
    return (
      credit_ms < RESERVE_MS &&
      performance.now() < this.#sentAt + 2 * frame_ms &&
      this.#held.every(({ frame }) => frame.send?.latest)
    );
  }

  /** Returns the index of the next request. The first one's lane always has one. */
  #takeTurn(): number {
    const held = this.#held;
    const first = held[0].priority;
    // Urgent messages pass other messages, but stop writes and calls only on a
    // slow link.
    const shares = first && !this.#connection.pace.isFull;
    for (;;) {
      const lane = (this.#lane = (this.#lane + 1) % LANES);
      const at = held.findIndex((one) => one.lane == lane);
      if (at >= 0) {
        const { priority, address } = held[at];
        if (
          (priority == first ||
            (shares && lane >= CALLS && priority == NORMAL)) &&
          held.findIndex((one) => one.address == address) == at
        ) {
          return at;
        }
      }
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
    this.#hurry(tab);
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
