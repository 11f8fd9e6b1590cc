/* RFC 6455 frames for both sides of a connection, for the WebSocket of
 * node.ts. Text is handled as bytes. */
import { createHash, randomInt } from "node:crypto";

export const enum Op {
  More = 0,
  Text = 1,
  Binary = 2,
  Close = 8,
  Ping = 9,
  Pong = 10,
}

/** A server's answer to the client's key (4.2.2). */
export const acceptKey = (key: string): string =>
  createHash("sha1")
    .update(`${key}258EAFA5-E914-47DA-95CA-C5AB0DC85B11`)
    .digest("base64");

/** Clients mask their frames, servers don't. */
export function frame(op: Op, data: Uint8Array, mask: boolean): Buffer {
  const n = data.length;
  const key = n < 126 ? 2 : n < 65_536 ? 4 : 10;
  const start = mask ? key + 4 : key;
  const all = Buffer.allocUnsafe(start + n);
  all[0] = 0x80 | op;
  if (n < 126) {
    all[1] = n;
  } else if (n < 65_536) {
    all[1] = 126;
    all.writeUInt16BE(n, 2);
  } else {
    all[1] = 127;
    all.writeBigUInt64BE(BigInt(n), 2);
  }
  all.set(data, start);
  if (mask) {
    all[1] |= 0x80;
    all.writeUInt32BE(randomInt(2 ** 32), key); // it draws its bytes in bulk
    for (let at = 0; at < n; at++) {
      all[start + at] ^= all[key + (at % 4)];
    }
  }
  return all;
}

export interface Limits {
  bytes: number;
}

/**
 * Reads a stream of bytes. Calls `on` for each message, and for each control
 * frame in between. Throws if a frame is malformed or too large. `data` may be
 * a part of the chunk, which is unmasked in place.
 */
export function reader(
  on: (op: Op, data: Uint8Array) => void,
  { bytes: most }: Limits,
): (chunk: Buffer) => void {
  let rest: Buffer | undefined;
  const parts: Uint8Array[] = [];
  let kind = Op.Binary;
  const take = (first: number, data: Uint8Array) => {
    const op = (first & 15) as Op;
    if (op >= Op.Close) {
      on(op, data);
      return;
    }
    kind = op == Op.More ? kind : op;
    if (first & 128) {
      on(kind, parts.length ? Buffer.concat([...parts.splice(0), data]) : data);
    } else {
      parts.push(data);
    }
  };
  return (chunk) => {
    const all = rest ? Buffer.concat([rest, chunk]) : chunk;
    const { buffer, byteOffset, length } = all;
    let at = 0;
    while (at + 2 <= length) {
      const first = all[at];
      const isMasked = all[at + 1] & 128;
      const short = all[at + 1] & 127;
      const wide = short == 126 ? 2 : short == 127 ? 8 : 0;
      const key = at + 2 + wide;
      const start = key + (isMasked ? 4 : 0);
      if (length < start) {
        break;
      }
      const digits = Math.min(wide, 6);
      const n = wide ? all.readUIntBE(key - digits, digits) : short;
      if (n > most || first & 0x70) {
        throw new RangeError("not a frame that was agreed on, or too large");
      }
      if (length < start + n) {
        break;
      }
      const data = new Uint8Array(buffer, byteOffset + start, n);
      for (let i = 0; isMasked && i < n; i++) {
        data[i] ^= all[key + (i % 4)];
      }
      at = start + n;
      take(first, data);
    }
    rest = at < length ? all.subarray(at) : undefined;
  };
}
