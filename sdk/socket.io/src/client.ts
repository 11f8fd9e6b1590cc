/* @baton/socket.io/client: @baton/client over a page's Socket.IO connection. */
import { connect as connectBy } from "@baton/client";
import type { Baton, Options, WebSocketLike } from "@baton/client";
import type { Socket } from "socket.io-client";

import { CLOSE, EVENT, type ToPage, type ToServer } from "./talk.js";

export { BatonError } from "@baton/client";
export type * from "@baton/client";

/**
 * The options of @baton/client, except those for tokens and transports. Your
 * server signs the tokens, and each tab uses its own socket.
 */
export type SocketOptions = Omit<
  Options,
  "token" | "deviceKey" | "webSocket" | "transports" | "worker"
>;

/* Only names the connection, in storage and in the console. */
const ADDRESS = "socket.io:";
/* Less than the library waits for a token, so that its status has our reason. */
const ANSWER_MS = 3_500;
const [CONNECTING, OPEN, CLOSED] = [0, 1, 3];

const toBase64 = (bytes: Uint8Array): string =>
  btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(""));
const fromBase64 = (text: string): Uint8Array =>
  Uint8Array.from(atob(text), (one) => one.charCodeAt(0));

/**
 * Sends `first` once the socket is connected, and passes on the server's
 * messages. Returns a function that ends both.
 */
function begin(
  socket: Socket,
  first: ToServer,
  hear: (message: ToPage) => void,
): () => void {
  // Socket.IO would keep every attempt of an outage for the next connection.
  const send = () => void socket.emit(EVENT, first);
  socket.on(EVENT, hear).on("connect", send);
  if (socket.connected) {
    send();
  }
  return () => void socket.off(EVENT, hear).off("connect", send);
}

function askUser(socket: Socket): Promise<string> {
  return new Promise((resolve, reject) => {
    const answer = (user: string, why: string) => {
      clearTimeout(timer);
      end();
      return user ? resolve(user) : reject(new Error(why));
    };
    const timer = setTimeout(() => {
      const why = socket.connected
        ? "the Socket.IO server doesn't answer: does it call attach()?"
        : "the socket isn't connected";
      answer("", why);
    }, ANSWER_MS);
    const end = begin(socket, { op: "who" }, (message) => {
      if (message.op == "user") {
        answer(message.user, "the Socket.IO server knows no user here");
      }
    });
  });
}

/** The page's end of a tunnel. It ends with the socket's connection. */
class Tunnel implements WebSocketLike {
  binaryType = "arraybuffer";
  readyState = CONNECTING;
  onopen: (() => void) | null = null;
  onmessage: ((event: { data: ArrayBufferLike }) => void) | null = null;
  onclose: ((event: { code: number; reason: string }) => void) | null = null;
  readonly #id = toBase64(crypto.getRandomValues(new Uint8Array(9)));
  readonly #socket: Socket;
  readonly #end: () => void;
  #frames = 0;

  constructor(socket: Socket, user: string) {
    this.#socket = socket.on("disconnect", this.#lost);
    this.#end = begin(socket, { op: "open", id: this.#id, user }, (message) => {
      if (message.id == this.#id) {
        this.#hear(message);
      }
    });
  }

  /** Includes the app's own packets, because frames wait behind them. */
  get bufferedAmount(): number {
    return this.#socket.io.engine.writeBuffer.reduce(
      (sum, { data }) => sum + (data?.length ?? data?.byteLength ?? 0),
      0,
    );
  }

  send(frame: ArrayBuffer): void {
    const data = toBase64(new Uint8Array(frame));
    this.#tell({ op: "frame", id: this.#id, n: ++this.#frames, data });
  }

  close(): void {
    this.#tell({ op: "close", id: this.#id });
    this.#stop();
  }

  #tell(message: ToServer): void {
    if (this.readyState != CLOSED && this.#socket.connected) {
      this.#socket.emit(EVENT, message);
    }
  }

  #hear(message: ToPage): void {
    if (message.op == "open") {
      this.readyState = OPEN;
      this.onopen?.();
    } else if (message.op == "frame") {
      this.onmessage?.({ data: fromBase64(message.data).buffer });
    } else if (message.op == "close") {
      this.#stop();
      this.onclose?.(message);
    }
  }

  readonly #lost = (why: string): void => {
    const reason = `the socket has disconnected: ${why}`;
    this.#hear({ op: "close", id: this.#id, code: CLOSE.lost, reason });
  };

  #stop(): void {
    this.readyState = CLOSED;
    this.#socket.off("disconnect", this.#lost);
    this.#end();
  }
}

/**
 * Returns a Baton client that uses this Socket.IO connection. Your server
 * determines the user. The client keeps working when the socket reconnects.
 */
export function connect<Data = unknown, Activity = string>(
  socket: Socket,
  options?: SocketOptions,
): Promise<Baton<Data, Activity>>;
export function connect(
  socket: Socket,
  options?: SocketOptions,
): Promise<Baton>;
export function connect(
  socket: Socket,
  options: SocketOptions = {},
): Promise<Baton> {
  let user = "";
  let tokens = 0;
  // On a slow link, each answer arrives after askUser() has given up.
  const remember = (message: ToPage) => {
    if (message.op == "user") {
      socket.off(EVENT, remember);
      user ||= message.user;
    }
  };
  return connectBy(ADDRESS, {
    ...options,
    // A stand-in without a signature, which the server replaces. The library
    // keeps users' stored data apart by `sub`, and renews only a changed token.
    async token() {
      if (!user) {
        socket.off(EVENT, remember).on(EVENT, remember);
        user = await askUser(socket);
      }
      const claims = JSON.stringify({ sub: user, jti: ++tokens });
      return `.${toBase64(new TextEncoder().encode(claims))}.`;
    },
    webSocket: class extends Tunnel {
      constructor() {
        super(socket, user);
      }
    },
  });
}
