/* Moves a connection to another relay while the old one still answers: because
 * that relay stops, has lost its cluster, or doesn't hear the device (path.ts). */
import type { WebSocketLike } from "../types.js";
import type { RelayFrame, TabFrame } from "../wire/wire.js";
import type { Connection } from "./connection.js";
import { FIRST_MS, RECONNECT_MS } from "./limits.js";
import { Path } from "./path.js";

/* Devices leave a relay without a cluster spread over this time. */
const LEAVE_MS = 2_000;

export class Failover {
  readonly #connection: Connection;
  readonly #path: Path;
  #nextDial?: ReturnType<typeof setTimeout>;
  #socket?: WebSocketLike;
  /** Other relays that were dialled since one had the cluster. */
  #dialled = 0;
  #leaving?: ReturnType<typeof setTimeout>;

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
    if (stale) {
      this.#leaveStale();
    } else if (frame.cluster || frame.ping?.echoes) {
      this.#dialled = 0;
    }
    if (frame.go_away && !(stale && this.#leaving)) {
      this.#dialWithin(frame.go_away.window_ms);
    } else if (this.#path.isBroken(frame)) {
      // The tab gets this frame first.
      queueMicrotask(() => connection.found(connection.at + 1, true));
    }
  }

  /** The connection has ended. */
  stop(): void {
    clearTimeout(this.#leaving);
    this.#leaving = undefined;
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
      let socket: WebSocketLike;
      try {
        connection.at++;
        socket = this.#socket = connection.newSocket();
      } catch {
        return; // the next regular dial reports the error
      }
      socket.onclose = () => {
        this.#socket = undefined;
        if (until - performance.now() > FIRST_MS) {
          this.#dialWithin(until - performance.now());
        }
      };
      socket.onopen = () => {
        this.#socket = undefined;
        connection.move(socket);
      };
    }, Math.random() * ms);
  }

  #cancelDial(): void {
    const socket = this.#socket;
    clearTimeout(this.#nextDial);
    this.#socket = undefined;
    if (socket) {
      socket.onopen = socket.onclose = null;
      socket.close();
    }
  }
}
