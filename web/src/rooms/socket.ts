/* A membership's connection inside the device's, as a WebSocket. It has its own
 * rate at the relay, so it writes to the device's socket directly. */
import type { Connection } from "../host/connection.js";
import type { WebSocketLike } from "../types.js";
import { CLOSE_FINAL, CLOSE_TOKENS } from "../wire/wire.js";
import { wrap, type RoomFrame, type TabRoom } from "./wire.js";

/* Values of readyState. */
const OPEN = 1;
const CLOSED = 3;

type Handler<T> = ((event: T) => void) | null;

export class RoomSocket implements WebSocketLike {
  binaryType = "arraybuffer";
  onopen: Handler<unknown> = null;
  onmessage: Handler<{ data: ArrayBufferLike }> = null;
  onclose: Handler<{ code: number; reason: string }> = null;
  /** 0: it isn't open. */
  number = 0;
  isOver = false;
  readonly #connection: Connection;
  /** The room's name, until the first frame has taken it. */
  #join?: string;

  constructor(connection: Connection, room: string) {
    this.#connection = connection;
    this.#join = room;
  }

  get readyState(): number {
    const { socket } = this.#connection;
    return this.number && socket ? (socket.readyState ?? OPEN) : CLOSED;
  }

  get bufferedAmount(): number {
    return this.#connection.socket?.bufferedAmount ?? 0;
  }

  send(data: ArrayBuffer): void {
    this.#write({ join: this.#join, frame: new Uint8Array(data) });
    this.#join = undefined;
  }

  close(): void {
    this.#write({ leave: true });
    this.number = 0;
    this.isOver = true;
  }

  #write(room: Omit<TabRoom, "number">): void {
    if (this.readyState == OPEN) {
      const { buffer } = wrap({ ...room, number: this.number });
      this.#connection.socket!.send(buffer);
    }
  }

  // --- the relay's end ---

  open(number: number): void {
    this.number = number;
    this.onopen?.({});
  }

  take({ frame, closed, reason }: RoomFrame): void {
    if (frame.length) {
      this.onmessage?.({ data: frame.buffer });
    }
    // The user's rights have changed. No token was refused, so join again soon.
    const changed = closed >= CLOSE_TOKENS && closed < CLOSE_FINAL;
    if (closed) {
      this.end(changed ? 0 : closed, reason);
    }
  }

  end(code: number, reason: string): void {
    this.number = 0;
    this.isOver = true;
    this.onclose?.({ code, reason });
  }
}
