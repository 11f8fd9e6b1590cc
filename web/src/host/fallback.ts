/* Chooses between WebSockets and HTTP.
 *
 *   an attempt fails or hangs --> the other way opens --> it's the usual one
 *
 *   on HTTP, after a ping:  a WebSocket carries a frame and its answer
 *   after the next ping:    another one opens --> requests end --> move
 *
 * The connection sees one attempt, and fails only if both ways have. A leader
 * has most of its right just after a ping, so it keeps leading in the move. */
import type { Connection } from "./connection.js";
import { HttpSocket, type Closed } from "./http.js";
import { CONNECT_MS } from "./limits.js";
import { mayFetch } from "./prober.js";
import type { WebSocketClass, WebSocketLike } from "../types.js";
import type { RelayFrame, TabFrame } from "../wire/wire.js";

/* An attempt has this time before the other way starts beside it. */
const HEAD_START_MS = 2_000;
/* Pauses between WebSockets on trial. Browsers report each one that fails. */
const FIRST_TRIAL_MS = 1_000;
const LONGEST_TRIAL_MS = 60_000;
/* for the answers to messages that a move would leave in doubt */
const QUIET_MS = 500;
/* enum CloseCode: the lowest one, and the answer to a frame before the hello */
const CLOSE_RELAY = 4000;
const CLOSE_PROTOCOL = 4202;

/** Browsers hide why a WebSocket fails, but an answer by HTTP may show it. */
function explained(first: Closed, second: Closed): Closed {
  const [answer] = /HTTP gives \d.*/.exec(second.reason) ?? [];
  const reason = `${first.reason || "no WebSocket opens"}, and ${answer}`;
  return answer ? { code: first.code, reason } : first;
}

export class Fallback {
  readonly #connection: Connection;
  readonly #webSocket: WebSocketClass;
  #tried?: WebSocketLike;
  #timer?: ReturnType<typeof setTimeout>;
  /** Nothing has come since the hello. Some proxies pass only the upgrade. */
  #mute = false;
  #pause = FIRST_TRIAL_MS;
  #trialAt = 0;
  /** The last WebSocket on trial has worked. */
  #works = false;
  /** The token for the hello after a move; the app's function may be slow. */
  #spare?: string;

  constructor(connection: Connection) {
    this.#connection = connection;
    this.#webSocket = connection.socketClass;
  }

  /** Follows a socket that connects, and has the connection's handlers. */
  watch(socket: WebSocketLike): void {
    const connection = this.#connection;
    const lost = socket.onclose as (closed: Closed) => void;
    const other = socket instanceof HttpSocket ? this.#webSocket : HttpSocket;
    let failed: Closed | undefined;
    let begun = false;
    const begin = () => {
      if (!begun && mayFetch()) {
        begun = true;
        this.#dial(
          other,
          (next) => this.#move(other, next),
          (closed) => {
            if (closed.code >= CLOSE_RELAY) {
              lost(closed);
            } else if (failed) {
              lost(explained(failed, closed));
            }
          },
        );
      }
    };
    this.#timer = setTimeout(begin, HEAD_START_MS);
    socket.onclose = (closed: Closed) => {
      const refused = connection.isOpen || closed.code >= CLOSE_RELAY;
      if (!refused) {
        failed = closed;
        begin();
      }
      if (refused || !this.#tried) {
        lost(closed);
      }
    };
  }

  /** Ends an attempt, a trial, or the wait for a move. */
  cancel(): void {
    const socket = this.#tried;
    clearTimeout(this.#timer);
    this.#tried = this.#connection.pace.drained = undefined;
    if (socket) {
      socket.onopen = socket.onclose = null;
      socket.close();
    }
  }

  /** The connection was lost, and not by a relay's refusal. */
  failed(): void {
    if (this.#mute && mayFetch()) {
      this.#choose(HttpSocket);
    }
    this.#mute = false;
  }

  sent({ hello }: TabFrame): void {
    this.#mute ||= !!hello;
  }

  receive({ ping }: RelayFrame): void {
    const now = performance.now();
    this.#mute = false;
    if (
      ping &&
      !this.#tried &&
      this.#connection.socket instanceof HttpSocket &&
      (this.#works || now >= this.#trialAt)
    ) {
      if (this.#works) {
        this.#return();
      } else {
        this.#try(now);
      }
    }
  }

  /** True: it has given the connection its token. */
  giveToken(): boolean {
    const token = this.#spare;
    this.#spare = undefined;
    if (token != undefined) {
      this.#connection.token({ token });
    }
    return token != undefined;
  }

  #try(now: number): void {
    this.#pause = Math.min(2 * this.#pause, LONGEST_TRIAL_MS);
    this.#trialAt = now + this.#pause;
    this.#dial(
      this.#webSocket,
      (socket) => socket.send(new ArrayBuffer(0)),
      ({ code }) => (this.#works = code == CLOSE_PROTOCOL),
    );
  }

  #return(): void {
    this.#works = false;
    this.#dial(
      this.#webSocket,
      (socket) => {
        clearTimeout(this.#timer);
        this.#timer = setTimeout(() => this.cancel(), QUIET_MS);
        this.#connection.pace.drain(() => {
          HttpSocket.polls = false; // the network has changed
          this.#spare = this.#connection.credentials!.token;
          this.#move(this.#webSocket, socket);
        });
      },
      () => undefined,
    );
  }

  #dial(
    way: WebSocketClass,
    opened: (socket: WebSocketLike) => void,
    closed: (event: Closed) => unknown,
  ): void {
    const { urls, at } = this.#connection;
    const fail = (event: Closed) => {
      this.cancel();
      closed(event);
    };
    this.cancel();
    const socket = new way(urls[at % urls.length], ["baton.v1"]);
    this.#tried = socket;
    this.#timer = setTimeout(
      () => fail({ code: 0, reason: "" }),
      Math.max(CONNECT_MS, this.#connection.connect_ms),
    );
    socket.onopen = () => opened(socket);
    socket.onclose = fail;
  }

  #choose(way: WebSocketClass): void {
    this.#connection.socketClass = way;
    this.#works = false;
    this.#pause = FIRST_TRIAL_MS;
    this.#trialAt = performance.now() + FIRST_TRIAL_MS;
  }

  #move(way: WebSocketClass, socket: WebSocketLike): void {
    this.#tried = undefined;
    this.#choose(way);
    this.#connection.move(socket);
  }
}
