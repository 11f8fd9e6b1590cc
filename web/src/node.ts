/* @baton/client for Node.js: the same library, with a WebSocket of its own.
 *
 * The WebSocket of Node.js can't skip a bad address of a relay's name. Its close()
 * also waits for a silent relay without a limit, which keeps the process alive. */
import { randomBytes } from "node:crypto";
import http, { request as plain } from "node:http";
import { request as secure } from "node:https";
import type { Socket } from "node:net";

import { fromUtf8 } from "./bytes.js";
import { connect as connectAnywhere } from "./client.js";
import { fetchHead, resolverOf } from "./node-names.js";
import { acceptKey, frame, Op, reader } from "./wire/frames.js";
import { lacksUrl, urlAndOptions } from "./tab/options.js";
import { inMicrotask } from "./tab/task.js";
import type { Baton, WebSocketClass, WebSocketLike } from "./types.js";

export { BatonError } from "./client.js";
export type * from "./types.js";

const MESSAGE_BYTES = 1 << 20;
const CLOSE_MS = 2_000;
const ABNORMAL = 1006;

type Handler = ((event: never) => void) | null;

/** The part of the browser's WebSocket that the client uses. */
export class NodeWebSocket implements WebSocketLike {
  /** It takes the same way to a relay as fetch(). */
  static readonly direct = true;
  binaryType = "arraybuffer";
  onopen: Handler = null;
  onmessage: Handler = null;
  onclose: Handler = null;
  #socket?: Socket;
  #abort?: () => void;
  #closed = false;
  #code = ABNORMAL;
  #reason = "";
  /** The frames of a chunk, and the number of those that were taken. */
  #frames: { op: Op; data: Uint8Array }[] = [];
  #taken = 0;
  readonly #read = reader((op, data) => this.#frames.push({ op, data }), {
    bytes: MESSAGE_BYTES,
  });

  constructor(url: string, protocols: string[]) {
    const target = new URL(url);
    const tls = target.protocol == "wss:" || target.protocol == "https:";
    target.protocol = tls ? "https:" : "http:";
    const key = randomBytes(16).toString("base64");
    const resolver = resolverOf(url);
    const { first, lookup } = resolver;
    const request = (tls ? secure : plain)(target, {
      lookup,
      headers: {
        Connection: "Upgrade",
        Upgrade: "websocket",
        "Sec-WebSocket-Version": "13",
        "Sec-WebSocket-Key": key,
        "Sec-WebSocket-Protocol": protocols.join(", "),
      },
    });
    this.#abort = () => request.destroy();
    request.on("error", (error) => {
      resolver.avoid(first);
      this.#end(error.message);
    });
    request.on("response", (response) => {
      resolver.avoid(first);
      response.destroy(); // the next attempt must not get this connection
      this.#end(`refused with HTTP ${response.statusCode}`);
    });
    request.on("upgrade", (response, socket, head) => {
      if (response.headers["sec-websocket-accept"] != acceptKey(key)) {
        socket.destroy();
        this.#end("the answer isn't a WebSocket's");
        return;
      }
      this.#open(socket as Socket, head);
    });
    request.end();
  }

  get bufferedAmount(): number {
    return this.#socket?.writableLength ?? 0;
  }

  #emit(handler: Handler, event: unknown): void {
    (handler as ((event: unknown) => void) | null)?.(event);
  }

  #open(socket: Socket, head: Buffer): void {
    if (this.#closed) {
      socket.destroy();
      return;
    }
    this.#socket = socket;
    socket.setNoDelay(true);
    socket.on("data", (chunk: Buffer) => this.#onChunk(chunk));
    socket.on("error", (error) => this.#end(error.message));
    socket.on("close", () => this.#end("the connection was lost"));
    this.#emit(this.onopen, {});
    if (head.length) {
      this.#onChunk(head);
    }
  }

  #onChunk(chunk: Buffer): void {
    try {
      this.#read(chunk);
    } catch (error) {
      this.#socket!.pause();
      setImmediate(() => this.#fail(error)); // after the frames before it
    }
    if (!this.#taken && this.#frames.length) {
      this.#takeNext();
    }
  }

  #fail(error: unknown): void {
    this.#end(String(error));
    this.#socket!.destroy();
  }

  /** As in a browser, all promises settle between two messages. */
  #takeNext = (): void => {
    const { op, data } = this.#frames[this.#taken++];
    if (this.#taken < this.#frames.length) {
      inMicrotask(this.#takeAfterPromises);
    } else {
      this.#frames = [];
      this.#taken = 0;
    }
    try {
      this.#take(op, data);
    } catch (error) {
      this.#fail(error);
    }
  };

  #takeAfterPromises = (): void => process.nextTick(this.#takeNext);

  #take(op: Op, data: Uint8Array): void {
    if (op == Op.Ping) {
      this.#socket!.write(frame(Op.Pong, data, true));
    } else if (op == Op.Close) {
      this.#code = data.length > 1 ? data[0] * 256 + data[1] : 1005;
      this.#reason = fromUtf8(data.subarray(2));
      this.#socket!.end(frame(Op.Close, data.subarray(0, 2), true));
      this.#end(this.#reason);
    } else if (op != Op.Pong) {
      this.#emit(this.onmessage, { data: this.payloadOf(data) });
    }
  }

  /** @internal */
  protected payloadOf(data: Uint8Array): Uint8Array {
    return Buffer.from(data);
  }

  #end(reason: string): void {
    if (!this.#closed) {
      this.#closed = true;
      this.#emit(this.onclose, {
        code: this.#code,
        reason: this.#reason || reason,
      });
    }
  }

  send(data: ArrayBuffer): void {
    if (!this.#closed) {
      this.#socket!.write(frame(Op.Binary, new Uint8Array(data), true));
    }
  }

  close(code = 1000, reason = ""): void {
    const socket = this.#socket;
    if (!socket) {
      this.#closed = true;
      this.#abort?.();
      return;
    }
    const said = Buffer.alloc(2 + Buffer.byteLength(reason));
    said.writeUInt16BE(code);
    said.write(reason, 2);
    socket.end(frame(Op.Close, said, true));
    setTimeout(() => socket.destroy(), CLOSE_MS).unref();
  }
}

class OwnSocket extends NodeWebSocket {
  /** For host/prober.ts. */
  static readonly fetch = fetchHead;

  /** The library needs no Buffer, and copies what it keeps. */
  protected override payloadOf(data: Uint8Array): Uint8Array {
    return data;
  }
}

/** True if the program sends the requests of Node.js through a proxy or a mock. */
function hasOwnDispatcher(): boolean {
  const key = Symbol.for("undici.globalDispatcher.2");
  const dispatcher = Reflect.get(globalThis, key) as object | undefined;
  return !!dispatcher && dispatcher.constructor.name != "Agent";
}

/**
 * The global class if the program has replaced or redirected it, unless the
 * relay's name is slow.
 */
function defaultClass(): WebSocketClass {
  const global: unknown = globalThis.WebSocket;
  const isPlain = global == http.WebSocket && !hasOwnDispatcher();
  const theirs = isPlain ? undefined : (global as WebSocketClass);
  return new Proxy(OwnSocket, {
    construct: (ours, [url, protocols]: [string, string[]]) =>
      new (theirs && !resolverOf(url).slow ? theirs : ours)(url, protocols),
  });
}

export const connect: typeof connectAnywhere = async (
  ...given: unknown[]
): Promise<Baton> => {
  if (lacksUrl(given)) {
    return connectAnywhere(...given);
  }
  const [url, options] = urlAndOptions(given);
  return connectAnywhere(url, { webSocket: defaultClass(), ...options });
};
