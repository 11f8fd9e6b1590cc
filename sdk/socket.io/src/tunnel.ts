/* The server's end of a tunnel: one WebSocket to a relay. It passes frames on
 * unchanged, but puts the server's tokens into them. It answers no ping, so
 * only the page's own code keeps the page alive. */
import WebSocket from "ws";

import type { Resolver } from "../../../web/src/resolver.js";
import { clock } from "../../../web/src/tab/clock.js";
import { HELLO, TAB_FRAME, TOKEN } from "./fields.js";
import { Message } from "./message.js";
import { Rights } from "./rights.js";
import { CLOSE } from "./talk.js";

/* A relay's limit for a page's frame. */
const FRAME_BYTES = 75_776;
const RELAY_FRAME_BYTES = 1 << 20;
/* Frames that wait for a relay that doesn't read. */
const WAITING_BYTES = 1 << 20;
/* Less than a page waits, so that the error gets reported. */
const CONNECT_MS = 3_000;
const CLOSE_MS = 2_000;

/** Ends a tunnel with one of CLOSE. The page gets the message. */
export class Refusal extends Error {
  constructor(
    readonly code: number,
    message: string,
  ) {
    super(message);
  }
}

export interface Relay {
  url: string;
  resolver: Resolver;
}

/** The parts of a socket that a tunnel needs. */
export interface Owner {
  /** May throw a Refusal. */
  token(): Promise<string>;
  relay(): Relay & { headers: Record<string, string> };
  opened(): void;
  deliver(frame: Buffer): void;
  /** The rights may have changed. */
  changed(): void;
  closed(code: number, reason: string): void;
  failed(error: unknown): void;
}

export class Tunnel {
  readonly rights = new Rights(clock);
  readonly #owner: Owner;
  #relay?: WebSocket;
  /** For the hello; undefined once that is sent. */
  #token?: string;
  #frames = 0;
  #over = false;

  constructor(owner: Owner) {
    this.#owner = owner;
    this.#withToken((token) => this.#dial(token));
  }

  /** Takes the page's frame number `n`. */
  send(n: number, data: Buffer): void {
    if (n <= this.#frames) {
      return; // a repeated echo would lengthen the page's right
    }
    try {
      if (n != ++this.#frames || this.#relay?.readyState != WebSocket.OPEN) {
        throw new Refusal(CLOSE.lost, "a frame came out of turn");
      }
      this.#pass(data);
    } catch (error) {
      const { code = CLOSE.protocol, message } = error as Refusal;
      this.close(code, message);
    }
  }

  /** While the page is slow, its frames wait at the relay, which has limits. */
  pause(): void {
    this.#relay?.pause();
  }

  resume(): void {
    // ws throws for a WebSocket that has failed to connect.
    if (this.#relay?.isPaused) {
      this.#relay.resume();
    }
  }

  close(code: number, reason: string): void {
    if (this.#over) {
      return;
    }
    this.#over = true;
    this.#owner.closed(code, reason);
    const relay = this.#relay;
    if (relay) {
      this.resume();
      relay.close(); // after the page's goodbye, which may still wait
      setTimeout(() => relay.terminate(), CLOSE_MS).unref();
    }
  }

  #withToken(use: (token: string) => void): void {
    this.#owner
      .token()
      .then((token) => this.#over || use(token))
      .catch((error: unknown) => this.#fail(error));
  }

  #fail(error: unknown): void {
    if (error instanceof Refusal) {
      this.close(error.code, error.message);
    } else if (!this.#over) {
      // The page must not learn the addresses and errors behind the server.
      this.close(CLOSE.lost, "the Socket.IO server can't connect to a relay");
      this.#owner.failed(error);
    }
  }

  #dial(token: string): void {
    const { url, resolver, headers } = this.#owner.relay();
    const { first, lookup } = resolver;
    // The second offer only names the transport, for `baton why`.
    const relay = new WebSocket(url, ["baton.v1", "baton.socket.io"], {
      lookup,
      headers,
      handshakeTimeout: CONNECT_MS,
      maxPayload: RELAY_FRAME_BYTES,
      perMessageDeflate: false,
    });
    this.#relay = relay;
    this.#token = token;
    relay.on("open", () => this.#owner.opened());
    relay.on("message", (data: Buffer) => this.#over || this.#receive(data));
    relay.on("close", (code, reason) => {
      // The token is the server's, so only its developer can correct it.
      if (!this.#over && (code == CLOSE.token || code == CLOSE.forbidden)) {
        this.#owner.failed(new Error(`relay ${url}: ${reason.toString()}`));
      }
      this.close(code, reason.toString());
    });
    relay.on("error", (cause) => {
      resolver.avoid(first);
      this.#fail(new Error(`relay ${url}: ${cause.message}`, { cause }));
    });
  }

  #receive(data: Buffer): void {
    try {
      this.rights.fromRelay(new Message(data));
    } catch (error) {
      this.#fail(error);
      return;
    }
    this.#owner.changed();
    this.#owner.deliver(data);
  }

  #pass(data: Buffer): void {
    const relay = this.#relay!;
    if (data.length > FRAME_BYTES) {
      throw new Refusal(CLOSE.large, "the frame is too long");
    }
    if (relay.bufferedAmount > WAITING_BYTES) {
      throw new Refusal(CLOSE.busy, "the relay reads too slowly");
    }
    const frame = new Message(data);
    const renewal = frame.message(TAB_FRAME.token);
    this.rights.fromPage(frame);
    this.#owner.changed();
    if (this.#token != undefined) {
      // A relay takes its user from the first frame, and allows no change.
      const hello = frame.message(TAB_FRAME.hello);
      if (!hello) {
        throw new Refusal(CLOSE.protocol, "expected a hello first");
      }
      const signed = hello.with(HELLO.token, Buffer.from(this.#token));
      this.#token = undefined;
      relay.send(frame.with(TAB_FRAME.hello, signed));
    } else if (renewal) {
      this.#withToken((token) => {
        const signed = renewal.with(TOKEN.token, Buffer.from(token));
        relay.send(frame.with(TAB_FRAME.token, signed));
      });
    } else {
      relay.send(data);
    }
  }
}
