/* Sends only as much as the link carries, and reports its quality.
 *
 * Nothing overtakes in the buffers of browsers, kernels and routers, and
 * `bufferedAmount` shows only the first. But an answer proves that all earlier
 * frames have arrived. So a window limits the bytes without that proof, and the
 * rest waits in the outbox. Its size follows relay/edge/window.h. */
import type { ConnectionOwner, Connection } from "./connection.js";
import { HttpSocket } from "./http.js";
import { HELD_MAX, NORMAL } from "./limits.js";
import type { Request } from "./outbox.js";
import type { Quality } from "../types.js";
import {
  TARGET_BACKEND,
  type RelayFrame,
  type TabFrame,
} from "../wire/wire.js";

const WINDOW_MIN = 4_096;
const WINDOW_FIRST = 16_384;
const WINDOW_MAX = 2 ** 20;
/* Frames may wait in the network for this time, and one round trip. */
const DELAY_MS = 100;
/* If the window is hardly used for so long, the link may have become slower. */
const PAUSE_MS = 10_000;
/* With so few bytes under way, an answer measures the link's own round trip. */
const EMPTY_BYTES = 1_024;
/* Further requests go into the network's buffers, where they delay echoes. At the
 * relay's default rate, the outbox refuses a tab's messages before that. */
const OUTBOX_MAX = 4 * HELD_MAX;
/* Between two reports. A smaller change of the round trip isn't one. */
const REPORT_MS = 250;
const RTT_SHARE = 0.25;
const RTT_MS = 10;

interface Flight {
  at: number;
  /** The bytes sent up to its end, and those of them that were under way. */
  end: number;
  ahead: number;
  frame: TabFrame;
}

export class Pace {
  /** Set while all requests wait; see drain(). */
  drained?: () => void;
  readonly #connection: Connection;
  readonly #host: ConnectionOwner;
  /** Requests without an answer, by id. The hello has 0. */
  readonly #flights = new Map<number, Flight>();
  #sent = 0;
  #confirmed = 0;
  #movedAt = 0; // when either of these last changed
  #window = WINDOW_FIRST;
  #usedAt = 0;
  #base = DELAY_MS;
  #probe = 0; // id of a request that only asks for an answer

  #held: Request[] = [];
  #rtt = 0;
  #down = 0;
  #reported?: Quality;
  #reportedAt = -Infinity;
  #due = false;

  constructor(connection: Connection, host: ConnectionOwner) {
    this.#connection = connection;
    this.#host = host;
  }

  /** The smoothed round-trip time of the present or last connection; 0: unknown. */
  get rtt(): number {
    return this.#rtt;
  }

  get #goal(): number {
    return 2 * this.#base + DELAY_MS;
  }

  get isFull(): boolean {
    return this.#sent - this.#confirmed >= this.#window;
  }

  /** True: the first of the outbox's requests must wait. */
  holds(held: Request[]): boolean {
    const connection = this.#connection;
    const full = this.isFull;
    this.#held = held;
    this.#report();
    // The cluster and the backend may answer late.
    if (
      full &&
      !this.#flights.get(this.#probe)?.frame.id &&
      performance.now() > this.#movedAt + this.#goal
    ) {
      this.#probe = ++connection.ids;
      connection.send({ id: this.#probe, update: { tab: 1 } });
    }
    return (
      held.length < OUTBOX_MAX &&
      (!!this.drained || (full && held[0].priority >= NORMAL))
    );
  }

  /** Holds all requests, and calls `then` once no message is in doubt. */
  drain(then: () => void): void {
    this.drained = then;
    this.#checkDrained();
  }

  #checkDrained(): void {
    // Later, so that the tabs get their answers first.
    queueMicrotask(() => {
      const flights = [...this.#flights.values()];
      if (!flights.some(({ frame: { send } }) => send && !send.keep)) {
        this.drained?.();
      }
    });
  }

  sent(frame: TabFrame, bytes: number): void {
    const at = performance.now();
    if (frame.hello) {
      this.#flights.clear();
      this.#confirmed = this.#sent;
      this.#rtt = this.#down = 0;
    } else if (!frame.id) {
      return;
    }
    if (frame.hello || at > this.#usedAt + PAUSE_MS) {
      this.#window = Math.min(this.#window, WINDOW_FIRST);
    }
    const end = (this.#sent += bytes);
    const ahead = end - this.#confirmed;
    this.#movedAt = at;
    this.#flights.set(frame.id ?? 0, { at, end, ahead, frame });
  }

  receive({ re = 0, welcome, state, ping, mark }: RelayFrame): void {
    const flight = (re || welcome) && this.#flights.get(re);
    if (flight) {
      this.#flights.delete(re);
      this.#land(flight);
    }
    if (ping?.rtt_ms) {
      this.#measure(ping.rtt_ms);
    }
    if (state) {
      this.#reported = undefined; // a new tab may need it
    }
    if (this.drained) {
      this.#checkDrained();
    }
    this.#down = mark?.waiting_bytes ?? this.#down;
    this.#report();
  }

  #land({ at, end, ahead, frame }: Flight): void {
    const { send, put, history, claim } = frame;
    const bytes = end - this.#confirmed;
    if (bytes <= 0) {
      return; // a later request had its answer first
    }
    const used = this.#sent - this.#confirmed >= this.#window / 2;
    const now = (this.#movedAt = performance.now());
    const took = Math.max(now - at, 1);
    this.#confirmed = end;
    this.#usedAt = used ? now : this.#usedAt;
    if (send?.target == TARGET_BACKEND) {
      return;
    }
    if (!(
      send?.keep ||
      put ||
      history ||
      frame.subscribe ||
      claim ||
      frame.resign ||
      frame.yielded
    )) {
      this.#measure(took);
    }
    this.#base = ahead < EMPTY_BYTES ? took : Math.min(this.#base, took);
    this.#resize(took, ahead, used ? bytes : 0);
  }

  #resize(took: number, ahead: number, growth: number): void {
    const size = this.#window;
    const fits = (ahead * this.#goal) / took;
    const next =
      took > this.#goal
        ? Math.min(size, Math.max(fits, size / 2))
        : Math.max(size, Math.min(fits, size + growth));
    if (size == WINDOW_MIN && next < size) {
      this.#base = took / 2; // a smaller queue can't be had: the way is longer
    }
    this.#window = Math.min(Math.max(next, WINDOW_MIN), WINDOW_MAX);
  }

  // --- quality ---

  #measure(ms: number): void {
    this.#rtt = ((this.#rtt || ms) + ms) / 2;
    this.#base = Math.min(this.#base, ms);
  }

  /** Later, because the outbox is about to send what it can. */
  #report(): void {
    if (!this.#due) {
      this.#due = true;
      setTimeout(
        () => this.#sendReport(),
        Math.max(this.#reportedAt + REPORT_MS - performance.now(), 0),
      );
    }
  }

  #sendReport(): void {
    const { socket, isOpen } = this.#connection;
    const rtt = Math.ceil(this.#rtt);
    const up = this.#held.reduce((n, { bytes }) => n + bytes.length, 0);
    const via = socket instanceof HttpSocket ? "http" : "websocket";
    const old = this.#reported;
    this.#due = false;
    this.#reportedAt = performance.now();
    if (
      isOpen &&
      rtt &&
      (old?.via != via ||
        old.backlog.up != up ||
        old.backlog.down != this.#down ||
        Math.abs(rtt - old.rtt) > Math.max(RTT_MS, old.rtt * RTT_SHARE))
    ) {
      this.#reported = { rtt, backlog: { up, down: this.#down }, via };
      this.#host.postToAll({ quality: this.#reported });
    }
  }
}
