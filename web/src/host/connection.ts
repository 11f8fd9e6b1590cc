/* A host's WebSocket, with its tokens and its attempts to connect.
 *
 *   a tab opens --> ask a tab for a token --> WebSocket --> hello
 *        ^                                                    |
 *        '-- roll: who is alive? <-- pause (full jitter) <-- lost */
import * as limits from "./limits.js";
import type { Renewal } from "./renewal.js";
import type { Scout } from "./scout.js";
import { CONNECTING, type Ticket, type ToHost, type ToTab } from "./talk.js";
import type { Status, WebSocketClass, WebSocketLike } from "../types.js";
import {
  CLOSE_BUSY,
  CLOSE_FINAL,
  CLOSE_FORBIDDEN,
  CLOSE_REPLACED,
  CLOSE_TOKENS,
  fromBytes,
  toBytes,
  type RelayFrame,
  type TabFrame,
  type Welcome,
} from "../wire/wire.js";

/** The functions of its host that a Connection uses. */
export interface Carried {
  /** Posts to all tabs. */
  tell(message: ToTab): void;
  /** Asks a tab for a token, which it passes to token(). */
  askToken(): void;
  /** The socket is open: send the hello. */
  greet(token: string, user: string): void;
  receive(frame: RelayFrame, raw: Uint8Array): void;
  /** Nothing that was sent gets an answer any more. */
  severed(): void;
}

export class Connection {
  status = CONNECTING;
  /** The hello was sent. */
  greeted = false;
  /** The last one; it stays while the device is offline. */
  declare welcome?: Welcome;
  /** Counts the relays' addresses, modulo their number. */
  declare at: number;
  /** The last id of a request. */
  ids = 0;
  /** Of the last hello, with the newest token. */
  declare ticket?: Ticket;
  /** The lifetime of the last token; 0: none was accepted. */
  token_ms = 0;
  /** Set while a tab is asked for a token. */
  declare takeToken?: (token: string) => void;
  /** Absent until their part has loaded. */
  declare scout?: Scout;
  declare renewal?: Renewal;
  declare socket?: WebSocketLike;
  declare readonly urls: string[];
  /** The scout may replace it (fallback.ts). */
  declare socketClass: WebSocketClass;

  readonly #host: Carried;
  #next?: WebSocketLike; // to the relay that it moves to
  #busy = false; // connecting, connected, or about to
  #failures = 0;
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
    socketClass: WebSocketClass,
    host: Carried,
    at = Math.floor(Math.random() * urls.length),
  ) {
    this.urls = urls;
    this.socketClass = socketClass;
    this.#host = host;
    this.at = at;
  }

  /** The scout has found a relay; an attempt that began earlier may hang. */
  found(at: number, hangs: boolean): void {
    if (hangs || this.#retry) {
      this.at = at;
      this.#drop();
      this.#roll();
    }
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
      this.#paid > performance.now() + limits.BURST_MS ||
      this.socket!.bufferedAmount > limits.BUFFER_BYTES
    );
  }

  /**
   * False: it wasn't sent. Firefox closes a page's socket before `pagehide`,
   * perhaps without an event, and a closed socket drops data silently.
   */
  send(frame: TabFrame, bytes = toBytes(frame)): boolean {
    const socket = this.socket!;
    const can = this.greeted && (socket.readyState ?? 1) == 1;
    if (can) {
      this.#paid =
        Math.max(this.#paid, performance.now()) +
        1000 / (this.welcome?.messages_per_second || 100);
      this.scout?.post(frame, bytes);
      socket.send(bytes.buffer);
    }
    return can;
  }

  /** A tab has opened before the hello. */
  start(): void {
    if (this.status.state == "closed") {
      // The other tabs may have frozen since then.
      this.#say({ state: "connecting" });
      this.#roll();
    } else if (!this.#busy) {
      this.#dial();
    }
  }

  wake(): void {
    if (this.greeted) {
      this.#probe();
    } else if (this.#retry) {
      this.#roll();
    } else {
      this.#failures = 0; // if the current attempt fails, the next follows soon
    }
  }

  stop(): void {
    this.scout?.stop();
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
    } else if (take && !this.greeted) {
      this.#lost(0, failed); // a failed renewal changes nothing yet
    }
  }

  /** The tab that was asked for a token has left. */
  askAgain(): void {
    if (this.takeToken) {
      if (this.greeted) {
        this.#host.askToken();
      } else {
        this.#roll();
      }
    }
  }

  // --- connecting ---

  #say(status: Partial<Status>): void {
    this.status = { ...this.status, ...status };
    this.#host.tell({ status: this.status });
  }

  #dial(): void {
    this.#busy = true;
    this.#say({ state: "connecting" });
    const hurries = this.#failures && this.#failures < limits.HURRIED;
    this.#expect(hurries ? limits.RECONNECT_MS : limits.CONNECT_MS);
    this.takeToken = (token) => {
      const next = this.#next;
      let socket: WebSocketLike;
      try {
        socket = next ?? this.connect();
      } catch (error) {
        this.#lost(CLOSE_FINAL, String(error));
        return;
      }
      const greet = () => {
        this.scout?.stop();
        this.greeted = true;
        this.ticket = { url: this.#url, token };
        this.#host.greet(token, this.#user || "*");
      };
      this.#next = undefined;
      this.socket = socket;
      socket.binaryType = "arraybuffer";
      socket.onopen = greet;
      socket.onmessage = ({ data }: { data: ArrayBuffer }) => {
        try {
          this.#receive(new Uint8Array(data));
        } catch (error) {
          this.#lost(0, String(error));
        }
      };
      socket.onclose = ({ code, reason }: { code: number; reason: string }) =>
        this.#lost(code, reason);
      if (next) {
        greet();
      } else {
        this.scout?.watch(socket);
      }
    };
    if (!this.scout?.askToken()) {
      this.#host.askToken();
    }
  }

  get #url(): string {
    return this.urls[this.at % this.urls.length];
  }

  connect(): WebSocketLike {
    return new this.socketClass(this.#url, ["baton.v1"]);
  }

  /** Keeps an open socket to another relay for the next hello. */
  move(next: WebSocketLike): void {
    this.#drop();
    this.#next = next;
    next.onclose = () => (this.#next = undefined);
    this.#roll();
  }

  #receive(raw: Uint8Array): void {
    const frame = fromBytes(raw);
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
        this.#say({
          ...CONNECTING,
          state: "online",
          relay: welcome.relay,
          user,
        });
      }
      this.token_ms = welcome.token_ms;
      this.renewal?.start();
    }
    if (ping) {
      this.#quiet_ms = ping.next_ms + limits.PROBE_MS;
      if (ping.echoes) {
        this.#failures = this.#refusals = 0; // the connection has proved stable
      }
    }
    if (mark) {
      this.socket!.send(toBytes({ mark }).buffer); // the rate doesn't count it
    }
    this.scout?.hear(frame);
    if (cluster) {
      this.#say({ stale: cluster.stale });
    }
    this.#expect(this.#quiet_ms);
    this.#host.receive(frame, raw);
  }

  // --- losing it ---

  /** Asks the relay after so many ms of silence. */
  #expect(ms: number): void {
    clearTimeout(this.#watch);
    this.#due = performance.now() + ms;
    this.#watch = setTimeout(() => this.#probe(), ms);
  }

  #probe(): void {
    clearTimeout(this.#watch);
    this.#due = 0;
    // After a sleep, messages may be there unread: an answer follows them.
    const asked = this.send({ id: ++this.ids, update: { tab: 1 } });
    this.#watch = setTimeout(
      () =>
        this.#lost(
          0,
          this.takeToken && !asked
            ? "no tab gave a token"
            : "the relay doesn't answer",
        ),
      asked ? limits.PROBE_MS : 0,
    );
  }

  #drop(): void {
    clearTimeout(this.#watch);
    clearTimeout(this.#retry);
    this.renewal?.stop();
    this.scout?.stay();
    for (const socket of [this.socket, this.#next]) {
      if (socket) {
        socket.onopen = socket.onmessage = socket.onclose = null;
        socket.close();
      }
    }
    this.socket = this.#next = this.#retry = this.takeToken = undefined;
    this.greeted = this.#busy = false;
    this.#paid = 0;
    this.#host.severed();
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
      this.scout?.stop();
      this.token_ms = this.#refusals = this.#failures = 0;
    } else {
      this.#failures += code >= CLOSE_BUSY && code <= CLOSE_REPLACED ? 5 : 1;
      const longest = Math.min(
        code >= CLOSE_BUSY ? limits.LONGEST_BUSY_MS : limits.LONGEST_MS,
        (limits.FIRST_MS / 2) * 2 ** this.#failures,
      );
      this.#busy = true;
      this.#retry = setTimeout(
        () => this.#roll(),
        Math.random() * longest + (this.scout?.down ? limits.DOWN_MS : 0),
      );
      if (code < CLOSE_BUSY) {
        this.scout?.start();
      }
    }
    this.#say({ state: over ? "closed" : "offline", code, reason });
  }

  /** The first tab that answers is asked for a token. */
  #roll(): void {
    clearTimeout(this.#retry);
    this.#retry = undefined;
    this.#busy = false;
    this.#host.tell({ roll: true });
  }
}
