/* Moves a connection to another relay while the old one still answers: because
 * that relay stops, has lost its cluster, or doesn't hear the device (path.ts). */
import type { WebSocketLike } from "../types.js";
import type { RelayFrame, TabFrame } from "../wire/wire.js";
import type { Connection } from "./connection.js";
import { HttpSocket } from "./http.js";
import { FIRST_MS, RECONNECT_MS } from "./limits.js";
import { Path, type Trouble } from "./path.js";

/* Devices leave a relay without a cluster spread over this time. */
const LEAVE_MS = 2_000;
/* If no relay is better, the device's own network is at fault. So after trying
 * all relays, it stays for this long. */
const STAY_MS = 60_000;
/* A smaller advantage of another relay is noise. */
const RACE_MS = 200;

export class Failover {
  readonly #connection: Connection;
  readonly #path: Path;
  #nextDial?: ReturnType<typeof setTimeout>;
  #socket?: WebSocketLike;
  /** Other relays that were dialled since one had the cluster. */
  #dialled = 0;
  #leaving?: ReturnType<typeof setTimeout>;
  /** Recent moves because of the path, and the time of the last one. */
  #moves = 0;
  #movedAt = 0;
  /** No search for a faster relay begins before this time. */
  #searchAt = 0;
  /** The request on the present connection that a dialled relay must beat. */
  #race?: { id: number; lost: () => void };

  constructor(connection: Connection) {
    this.#connection = connection;
    this.#path = new Path(connection.urls.length);
  }

  sent(frame: TabFrame): void {
    this.#path.sent(frame);
  }

  receive(frame: RelayFrame): void {
    const connection = this.#connection;
    const { stale } = frame.cluster ?? connection.status;
    if (frame.re && frame.re == this.#race?.id) {
      this.#race.lost();
    }
    if (stale) {
      this.#leaveStale();
    } else if (frame.cluster || frame.ping?.echoes) {
      this.#dialled = 0;
    }
    if (frame.go_away && !(stale && this.#leaving)) {
      this.#dialWithin(frame.go_away.window_ms);
    } else {
      const trouble = this.#path.judge(frame, connection.pace.rtt);
      if (trouble && !connection.isInner) {
        this.#avoid(trouble);
      }
    }
  }

  #avoid(trouble: Trouble): void {
    const connection = this.#connection;
    const now = performance.now();
    if (now - this.#movedAt > STAY_MS) {
      this.#moves = 0;
    }
    if (this.#moves >= connection.urls.length) {
      return;
    }
    if (trouble == "cut") {
      this.#countMove();
      // The tab gets this frame first.
      queueMicrotask(() => connection.found(connection.at + 1, true));
    } else if (now >= this.#searchAt && !this.#nextDial && !this.#socket) {
      this.#searchAt = now + STAY_MS;
      this.#findFaster(1);
    }
  }

  #countMove(): void {
    this.#moves++;
    this.#movedAt = performance.now();
  }

  /**
   * Dials the relays in turn, the present one last, and moves to the first that
   * answers much sooner than the present connection. If the device's own network
   * is slow, none does. A move would only interrupt a leader's work there.
   */
  #findFaster(step: number): void {
    const connection = this.#connection;
    const at = connection.at + step;
    const began = performance.now();
    const next = () => this.#findFaster(step + 1);
    this.#cancelDial();
    if (step > connection.urls.length) {
      return;
    }
    // Otherwise the link is fine, and the relay gives too short rights.
    if (this.#path.lags) {
      this.#race = { id: ++connection.ids, lost: next };
      connection.send({ id: this.#race.id, update: { tab: 1 } });
    }
    this.#nextDial = setTimeout(next, RECONNECT_MS);
    this.#dial(at, next, (move) => {
      // By HTTP, a frame may have to wait for other requests.
      const margin = connection.socket instanceof HttpSocket ? 4 : 1;
      clearTimeout(this.#nextDial);
      this.#nextDial = setTimeout(
        () => {
          this.#countMove();
          move();
        },
        margin * (performance.now() - began) + RACE_MS,
      );
    });
  }

  /** The connection has ended. */
  stop(): void {
    clearTimeout(this.#leaving);
    this.#leaving = undefined;
    this.#searchAt = 0;
    this.#cancelDial();
  }

  /**
   * Tries each other relay once, also past a silent one. A relay without a
   * cluster sends its devices away, too, but ever more rarely.
   */
  #leaveStale(): void {
    const connection = this.#connection;
    if (!this.#leaving && this.#dialled < connection.urls.length - 1) {
      this.#dialled++;
      this.#dialWithin(LEAVE_MS);
      this.#leaving = setTimeout(() => {
        this.#leaving = undefined;
        if (connection.status.stale) {
          this.#leaveStale();
        }
      }, LEAVE_MS + RECONNECT_MS);
    }
  }

  /**
   * Dials other relays at random times within `ms`, until one accepts. The
   * device keeps its connection meanwhile: all relays may be restarting.
   */
  #dialWithin(ms: number): void {
    const connection = this.#connection;
    const until = performance.now() + ms;
    this.#cancelDial();
    connection.fallback?.cancel();
    this.#nextDial = setTimeout(() => {
      this.#nextDial = undefined;
      this.#dial(++connection.at, () => {
        if (until - performance.now() > FIRST_MS) {
          this.#dialWithin(until - performance.now());
        }
      });
    }, Math.random() * ms);
  }

  /** Dials relay number `at`. `opened` gets a function that moves there. */
  #dial(
    at: number,
    failed: () => void,
    opened = (move: () => void) => move(),
  ): void {
    const connection = this.#connection;
    let socket: WebSocketLike;
    try {
      socket = this.#socket = connection.newSocket(at);
    } catch {
      return; // the next regular dial reports the error
    }
    socket.onclose = () => {
      this.#socket = undefined;
      failed();
    };
    socket.onopen = () =>
      opened(() => {
        this.#socket = undefined;
        connection.at = at;
        connection.move(socket);
      });
  }

  #cancelDial(): void {
    const socket = this.#socket;
    clearTimeout(this.#nextDial);
    this.#socket = this.#nextDial = this.#race = undefined;
    if (socket) {
      socket.onopen = socket.onclose = null;
      socket.close();
    }
  }
}
