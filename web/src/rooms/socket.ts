/* A membership's connection inside the device's, as a WebSocket. It has its own
 * rate at the relay, so it writes to the device's socket directly. */
import type { Connection } from "../host/connection.js";
import type { WebSocketLike } from "../types.js";
import {
  CLOSE_FINAL,
  CLOSE_TOKENS,
  toBytes,
  type RoomFrame,
  type TabRoom,
} from "../wire/wire.js";

/* Values of readyState. */
const OPEN = 1;
const CLOSED = 3;
/** The most that a TabRoom adds to a frame after the first. */
export const WRAP_BYTES = 16;

type Handler<T> = ((event: T) => void) | null;

export class RoomSocket implements WebSocketLike {
  binaryType = "arraybuffer";
  onopen: Handler<unknown> = null;
  onmessage: Handler<{ data: Uint8Array }> = null;
  onclose: Handler<{ code: number; reason: string }> = null;
  /** 0: it isn't open. */
  number = 0;
  isOver = false;
  readonly #connection: Connection;
  readonly #room: string;
  /** All frames so far, until the relay has answered. */
  #unanswered?: ArrayBuffer[] = [];

  constructor(
    connection: Connection,
    room: string,
    dialled: (socket: RoomSocket) => void,
  ) {
    this.#connection = connection;
    this.#room = room;
    dialled(this);
  }

  get readyState(): number {
    const { socket } = this.#connection;
    return this.number && socket ? (socket.readyState ?? OPEN) : CLOSED;
  }

  get bufferedAmount(): number {
    return this.#connection.socket?.bufferedAmount ?? 0;
  }

  send(data: ArrayBuffer): void {
    const isFirst = this.#unanswered?.push(data) == 1;
    this.#write({
      join: isFirst ? this.#room : "",
      frame: new Uint8Array(data),
    });
  }

  close(): void {
    this.#write({ leave: true });
    this.number = 0;
    this.isOver = true;
  }

  #write(room: Omit<TabRoom, "number">): void {
    if (this.readyState == OPEN) {
      const { buffer } = toBytes({ room: { ...room, number: this.number } });
      this.#connection.socket!.send(buffer);
    }
  }

  // --- the relay's end ---

  open(number: number): void {
    this.number = number;
    this.onopen?.({});
  }

  /** Joins again after a refusal, unnoticed by the membership's host. */
  retry(number: number): void {
    this.number = number;
    this.#unanswered?.splice(0).forEach((data) => this.send(data));
  }

  take({ frame, closed, reason }: RoomFrame): void {
    if (frame.length) {
      this.#unanswered = undefined;
      this.onmessage?.({ data: frame });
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
