/* A host's connection to a relay, and all changes of its state.
 *
 *    idle --> authenticating --> dialing --> handshaking --> online
 *     ^   a tab opens       token       open, hello      welcome |
 *     |                                                          | lost, as in
 *     |-- roll call <-- waiting (backoff with full jitter) <-----| each state
 *     '-- a new tab <-- closed (refused for good) <--------------' before
 *
 * A roll call asks all tabs to open their sessions again. Frozen ones miss it. */
import { refusalFrom } from "../wire/older-relays.js";
import { Failover } from "./failover.js";
import { Fallback } from "./fallback.js";
import { Pace } from "./pace.js";
import * as limits from "./limits.js";
import { Renewal } from "./renewal.js";
import { Silences } from "./silences.js";
import { Prober, type Fetch } from "./prober.js";
import {
  CONNECTING,
  NO_TOKEN_SOURCE,
  type Credentials,
  type ToHost,
  type ToTab,
} from "./protocol.js";
import type { Status, WebSocketClass, WebSocketLike } from "../types.js";
import {
  CLOSE_BUSY,
  CLOSE_FINAL,
  CLOSE_FORBIDDEN,
  CLOSE_REPLACED,
  CLOSE_TOKENS,
  FEATURE_REFUSALS,
  fromBytes,
  toBytes,
  type RelayFrame,
  type TabFrame,
  type Welcome,
} from "../wire/wire.js";

/** The functions of its host that a Connection uses. */
export interface ConnectionOwner {
  /** Posts to all tabs. */
  postToAll(message: ToTab): void;
  /** Asks a tab for a token, which it passes to token(). */
  askToken(): void;
  /** The socket is open: send the hello. */
  sendHello(token: string, user: string): void;
  receive(frame: RelayFrame): void;
  /** Takes a message, a cursor or a room's frame. */
  receiveData(frame: RelayFrame): void;
  /** Nothing that was sent gets an answer any more. */
  disconnected(): void;
}

export type ConnectionState =
  | "idle"
  | "authenticating"
  | "dialing"
  | "handshaking"
  | "online"
  | "waiting"
  | "closed";

/** A class for Node.js says that it takes the same way as its fetch(). */
type SocketClass = WebSocketClass & {
  direct?: boolean;
  fetch?: Fetch;
  isInner?: boolean;
};

export class Connection {
  /** The state as apps see it. */
  status = CONNECTING;
  /** The last one; it stays while the device is offline. */
  welcome?: Welcome;
  /** Counts the relays' addresses, modulo their number. */
  at: number;
  /** The last id of a request. */
  ids = 0;
  /** Of the last hello, with the newest token. */
  credentials?: Credentials;
  /** The lifetime of the last token; 0: none was accepted. */
  token_ms = 0;
  /** Set while a tab is asked for a token. */
  takeToken?: (token: string) => void;
  readonly renewal: Renewal;
  readonly pace: Pace;
  /** Absent with an app's own class, which may take another way than fetch(). */
  readonly fallback?: Fallback;
  socket?: WebSocketLike;
  readonly urls: string[];
  /** It runs inside the device's connection, as a room's does. */
  readonly isInner: boolean;
  /** The fallback may replace it. */
  socketClass: WebSocketClass;

  readonly #host: ConnectionOwner;
  readonly #failover: Failover;
  readonly #prober?: Prober;
  #state: ConnectionState = "idle";
  #next?: WebSocketLike; // to the relay that it moves to
  #failures = 0;
  #timeouts = 0; // attempts in which no socket opened in time
  /** How long the last socket took to open. */
  #open_ms = 0;
  readonly #silences = new Silences();
  #refusals = 0; // of tokens, in a row
  #retry?: ReturnType<typeof setTimeout>;
  #watch?: ReturnType<typeof setTimeout>;
  #user = ""; // that the last token must be for; empty: any
  #quiet_ms = limits.CONNECT_MS;
  /** When the relay's silence makes the connection suspect. 0: it is. */
  #due = 0;
  #paid = 0; // when the relay's rate limit has room again

  constructor(
    urls: string[],
    socketClass: SocketClass,
    host: ConnectionOwner,
    at = Math.floor(Math.random() * urls.length),
  ) {
    this.urls = urls;
    this.socketClass = socketClass;
    this.isInner = !!socketClass.isInner;
    this.#host = host;
    this.at = at;
    this.renewal = new Renewal(this, host);
    this.pace = new Pace(this, host);
    this.#failover = new Failover(this);
    if (
      socketClass.direct ??
      socketClass == (globalThis.WebSocket as unknown)
    ) {
      this.fallback = new Fallback(this);
      this.#prober = new Prober(this, socketClass.fetch);
    }
  }

  get state(): ConnectionState {
    return this.#state;
  }

  /** The hello was sent, so frames can follow. */
  get isOpen(): boolean {
    return this.#state == "handshaking" || this.#state == "online";
  }

  /** That relay answers; an attempt that began earlier may hang. */
  found(at: number, hangs: boolean): void {
    if (hangs || this.#state == "waiting") {
      this.at = at;
      this.#drop();
      this.#callRoll();
    }
  }

  /** A frame uses so much of the relay's rate limit. */
  get frame_ms(): number {
    return 1000 / (this.welcome?.messages_per_second || 100);
  }

  /** The unused part of the burst that the rate limit allows. */
  get credit_ms(): number {
    return limits.BURST_MS - Math.max(this.#paid - performance.now(), 0);
  }

  /**
   * The relay's rate limit or a slow network makes requests wait. So does a
   * connection that may have ended while the page was blocked: there, nobody
   * could tell whether a request has taken effect.
   */
  get isFull(): boolean {
    if (this.#due && this.#due < performance.now()) {
      this.#probe();
    }
    return (
      !this.#due ||
      this.credit_ms < 0 ||
      this.socket!.bufferedAmount > limits.BUFFER_BYTES
    );
  }

  /**
   * False: it wasn't sent. Firefox closes a page's socket before `pagehide`,
   * perhaps without an event, and a closed socket drops data silently.
   */
  send(frame: TabFrame, bytes = toBytes(frame)): boolean {
    const socket = this.socket!;
    const can = this.isOpen && (socket.readyState ?? 1) == 1;
    if (can) {
      this.#paid = Math.max(this.#paid, performance.now()) + this.frame_ms;
      this.pace.sent(frame, bytes.length);
      this.#failover.sent(frame);
      this.fallback?.sent(frame);
      socket.send(bytes.buffer);
    }
    return can;
  }

  /** A tab has opened before the hello. */
  start(): void {
    if (this.#state == "closed") {
      // The other tabs may have frozen since then.
      this.#setStatus({ state: "connecting" });
      this.#callRoll();
    } else if (this.#state == "idle") {
      this.#authenticate();
    }
  }

  wake(): void {
    if (this.isOpen) {
      this.#probe();
    } else if (this.#state == "waiting") {
      this.#callRoll();
    } else {
      this.#failures = 0; // if the current attempt fails, the next follows soon
    }
  }

  stop(): void {
    this.#prober?.stop();
    this.#drop();
  }

  // --- tokens ---

  /** A tab's answer to askToken(). */
  token({ token = "", failed, user }: ToHost): void {
    const take = this.takeToken;
    if (!failed) {
      this.takeToken = undefined;
      this.#user = take ? user || this.status.user : this.#user;
      take?.(token);
    } else if (this.isOpen) {
      this.renewal.onFailure();
    } else if (take) {
      this.#lost(0, failed);
    }
  }

  /** The tab that was asked for a token has left. */
  askAgain(): void {
    if (this.takeToken) {
      if (this.isOpen) {
        this.#host.askToken();
      } else {
        this.#callRoll();
      }
    }
  }

  // --- connecting ---

  #setStatus(status: Partial<Status>): void {
    this.status = { ...this.status, ...status };
    this.#host.postToAll({ status: this.status, stream: this.welcome?.stream });
  }

  /** The deadline of an attempt to connect. It backs off, as in RFC 6298. */
  get connect_ms(): number {
    // A name can have several addresses, and dead ones are more common than a
    // link that is this slow.
    const brief = Math.max(this.urls.length, limits.HURRIED);
    const hurries = this.#failures && this.#failures < limits.HURRIED;
    const usual = hurries ? limits.RECONNECT_MS : limits.CONNECT_MS;
    return this.#timeouts >= brief
      ? limits.SLOW_CONNECT_MS
      : Math.min(Math.max(usual, 2 * this.#open_ms), limits.SLOW_CONNECT_MS);
  }

  get #probe_ms(): number {
    const trips_ms = Math.min(2 * this.pace.rtt, limits.SLOW_PROBE_MS);
    return Math.max(this.#silences.probe_ms, trips_ms);
  }

  #authenticate(): void {
    this.#state = "authenticating";
    this.#setStatus({ state: "connecting" });
    this.#expect(this.connect_ms);
    this.takeToken = (token) => this.#dial(token);
    if (!this.fallback?.giveToken()) {
      this.#host.askToken();
    }
  }

  #dial(token: string): void {
    const next = this.#next;
    let socket: WebSocketLike;
    try {
      socket = next ?? this.newSocket();
    } catch (error) {
      this.#lost(CLOSE_FINAL, String(error));
      return;
    }
    this.#state = "dialing";
    this.#expect(this.connect_ms); // the token may have crossed a slow link, too
    this.#next = undefined;
    this.socket = socket;
    socket.binaryType = "arraybuffer";
    const dialledAt = performance.now();
    socket.onopen = () => {
      this.#open_ms = performance.now() - dialledAt;
      this.#handshake(token);
    };
    socket.onmessage = ({ data }: { data: ArrayBuffer }) => {
      try {
        this.#receive(fromBytes(data));
      } catch (error) {
        this.#lost(0, String(error));
      }
    };
    socket.onclose = ({ code, reason }: { code: number; reason: string }) =>
      this.#lost(code, reason);
    if (next) {
      this.#handshake(token);
    } else {
      this.fallback?.watch(socket);
    }
  }

  #handshake(token: string): void {
    this.#prober?.stop();
    this.fallback?.cancel();
    this.#state = "handshaking";
    this.#timeouts = 0;
    // The welcome needs a round trip, and opening has taken at least one.
    if (this.#due < performance.now() + this.#open_ms) {
      this.#expect(this.#open_ms);
    }
    this.#host.postToAll({ answers: true });
    this.credentials = { url: this.#url, token };
    this.#host.sendHello(token, this.#user || "*");
  }

  get #url(): string {
    return this.urls[this.at % this.urls.length];
  }

  newSocket(at = this.at): WebSocketLike {
    return new this.socketClass(this.urls[at % this.urls.length], ["baton.v1"]);
  }

  /** Keeps an open socket to another relay for the next hello. */
  move(next: WebSocketLike): void {
    this.#drop();
    this.#next = next;
    next.onclose = () => (this.#next = undefined);
    this.#callRoll();
  }

  #receive(frame: RelayFrame): void {
    this.#silences.heard(frame);
    if (frame.room ?? frame.delivery ?? frame.kept) {
      this.#expect(this.#quiet_ms);
      this.#host.receiveData(frame);
      return;
    }
    const { re, welcome, ping, mark, cluster } = frame;
    if (welcome) {
      const user = `${welcome.namespace}/${welcome.group}`;
      if (user != (this.#user || user)) {
        // An older relay ignores the hello's user.
        this.#lost(CLOSE_FORBIDDEN, "the token is for another user");
        return;
      }
      this.welcome = welcome;
      if (!re) {
        this.#state = "online";
        this.#setStatus({
          ...CONNECTING,
          state: "online",
          relay: welcome.relay,
          user,
        });
      }
      this.token_ms = welcome.token_ms;
      this.renewal.onWelcome();
    }
    if (ping) {
      this.#quiet_ms = ping.next_ms + this.#probe_ms;
      if (ping.echoes) {
        this.#failures = this.#refusals = 0; // the connection has proved stable
      }
    }
    if (mark) {
      this.socket!.send(toBytes({ mark }).buffer); // the rate doesn't count it
    }
    if (frame.status && !((this.welcome?.features ?? 0) & FEATURE_REFUSALS)) {
      frame.refusal = refusalFrom(frame.message);
    }
    this.pace.receive(frame);
    this.fallback?.receive(frame);
    this.#failover.receive(frame);
    if (cluster) {
      this.#setStatus({ stale: cluster.stale });
    }
    this.#expect(this.#quiet_ms);
    this.#host.receive(frame);
  }

  // --- losing it ---

  /** Asks the relay after so many ms of silence. A later time needs no new timer. */
  #expect(ms: number): void {
    const before = this.#due;
    const due = (this.#due = performance.now() + ms);
    if (!before || due < before) {
      this.#watchUntil(due);
    }
  }

  #watchUntil(due: number): void {
    clearTimeout(this.#watch);
    this.#watch = setTimeout(
      () => (this.#due > due ? this.#watchUntil(this.#due) : this.#probe()),
      Math.max(due - performance.now(), 0),
    );
  }

  #probe(): void {
    clearTimeout(this.#watch);
    this.#due = 0;
    this.#timeouts += this.#state == "dialing" ? 1 : 0;
    // After a sleep, messages may be there unread: an answer follows them.
    const asked = this.send({ id: ++this.ids, update: { tab: 1 } });
    this.#watch = setTimeout(
      () => {
        if (this.#state == "online") {
          this.#silences.lost();
        }
        this.#lost(
          0,
          this.takeToken && !asked
            ? NO_TOKEN_SOURCE
            : "the relay doesn't answer",
        );
      },
      asked ? this.#probe_ms : 0,
    );
  }

  #drop(): void {
    clearTimeout(this.#watch);
    clearTimeout(this.#retry);
    this.renewal.stop();
    this.fallback?.cancel();
    this.#failover.stop();
    for (const socket of [this.socket, this.#next]) {
      if (socket) {
        socket.onopen = socket.onmessage = socket.onclose = null;
        socket.close();
      }
    }
    this.socket = this.#next = this.takeToken = undefined;
    this.#state = "idle";
    this.#paid = this.#due = 0;
    this.#host.disconnected();
  }

  #lost(code: number, reason: string): void {
    this.#drop();
    this.at++;
    this.#refusals = code < CLOSE_TOKENS ? 0 : this.#refusals + 1;
    // A refused token may just have expired: ask for a new one first.
    const over =
      code >= CLOSE_FINAL ||
      this.#refusals >
        (this.token_ms ? limits.REFUSALS : limits.FIRST_REFUSALS);
    if (over) {
      this.#state = "closed";
      this.#prober?.stop();
      this.token_ms = this.#refusals = this.#failures = 0;
    } else {
      this.#failures += code >= CLOSE_BUSY && code <= CLOSE_REPLACED ? 5 : 1;
      const longest = Math.min(
        code >= CLOSE_BUSY ? limits.LONGEST_BUSY_MS : limits.LONGEST_MS,
        (limits.FIRST_MS / 2) * 2 ** this.#failures,
      );
      this.#state = "waiting";
      this.#retry = setTimeout(
        () => this.#callRoll(),
        Math.random() * longest + (this.#prober?.down ? limits.DOWN_MS : 0),
      );
      if (code < CLOSE_BUSY) {
        this.fallback?.failed();
        this.#prober?.start();
      }
    }
    this.#setStatus({ state: over ? "closed" : "offline", code, reason });
  }

  /** The first tab that answers is asked for a token. */
  #callRoll(): void {
    clearTimeout(this.#retry);
    this.#state = "idle";
    this.#host.postToAll({ rollCall: true });
  }
}
