/* Protocol Buffers, by the tables of fields.ts. An "opaque" field is a
 * varint that stays as its bytes, because a number holds only 53 bits. */
import { concat, fromUtf8, toUtf8 } from "../bytes.js";
import { FIELDS } from "./fields.js";

export type Message = Record<string, unknown>;

/* Wire types. */
const VARINT = 0;
const FIXED_64 = 1;
const DELIMITED = 2;

const NUMBERS = ["uint", "sint", "bool"];
const ZERO: Message = {
  uint: 0,
  sint: 0,
  bool: false,
  string: "",
  bytes: new Uint8Array(),
};

function varint(value: number): number[] {
  const bytes = [];
  for (; value > 127; value = Math.floor(value / 128)) {
    bytes.push((value % 128) | 128);
  }
  return [...bytes, value];
}

function encodeField(
  number: number,
  kind: string,
  value: unknown,
): ArrayLike<number>[] {
  const key = (wireType: number) => varint(number * 8 + wireType);
  if (NUMBERS.includes(kind)) {
    const n = Number(value);
    const unsigned = kind != "sint" ? n : n < 0 ? -2 * n - 1 : 2 * n;
    // An invalid number would make the relay refuse the whole frame. With 0, it
    // refuses only this request.
    const isValid = unsigned > 0 && unsigned < 2 ** 53;
    return [key(VARINT), varint(isValid ? unsigned : 0)];
  }
  let bytes = value as Uint8Array;
  if (kind == "string") {
    bytes = toUtf8(value as string);
  } else if (FIELDS[kind]) {
    bytes = encode(kind, value as Message);
  }
  return kind == "opaque"
    ? [key(VARINT), bytes]
    : [key(DELIMITED), varint(bytes.length), bytes];
}

/** Leaves out fields that are 0, empty or missing, like proto3. */
export function encode(type: string, message: object): Uint8Array<ArrayBuffer> {
  const parts = [];
  for (const [name, [number, kind, repeated]] of Object.entries(FIELDS[type])) {
    const value = (message as Message)[name];
    if (value) {
      for (const one of repeated ? (value as unknown[]) : [value]) {
        parts.push(...encodeField(number, kind, one));
      }
    }
  }
  return concat(parts);
}

class Reader {
  at = 0;

  constructor(readonly data: Uint8Array) {}

  /** Returns the position before the step. */
  #advance(bytes: number): number {
    this.at += bytes;
    if (this.at > this.data.length) {
      throw new RangeError("the frame is cut off");
    }
    return this.at - bytes;
  }

  varint(): number {
    let value = 0;
    for (let scale = 1; ; scale *= 128) {
      const byte = this.data[this.#advance(1)];
      value += (byte & 127) * scale;
      if (byte < 128) {
        return value;
      }
    }
  }

  number(kind: string): unknown {
    const start = this.at;
    const n = this.varint();
    switch (kind) {
      case "opaque":
        return this.data.slice(start, this.at);
      case "bool":
        return !!n;
      case "sint":
        return n % 2 ? -(n + 1) / 2 : n / 2;
      default:
        return n;
    }
  }

  value(kind: string, wireType: number): unknown {
    if (wireType == VARINT) {
      return this.number(kind);
    }
    const fixed = wireType == FIXED_64 ? 8 : 4;
    const start = this.#advance(wireType == DELIMITED ? this.varint() : fixed);
    const bytes = this.data.subarray(start, this.at);
    if (kind == "string") {
      return fromUtf8(bytes);
    }
    return FIELDS[kind] ? decode(kind, bytes) : bytes.slice();
  }
}

/**
 * Throws a RangeError for malformed bytes, and skips unknown fields. Missing
 * fields are 0 or empty, but missing messages and opaque numbers are absent.
 */
export function decode(type: string, data: Uint8Array): Message {
  const fields = FIELDS[type];
  const reader = new Reader(data);
  const result: Message = {};
  const names: string[] = [];
  for (const name in fields) {
    const [number, kind, repeated] = fields[name];
    names[number] = name;
    if (repeated || kind in ZERO) {
      result[name] = repeated ? [] : ZERO[kind];
    }
  }
  while (reader.at < data.length) {
    const key = reader.varint();
    const wireType = key & 7;
    const name = names[key >>> 3];
    const [, kind = "", repeated] = fields[name] ?? [];
    const list = result[name] as unknown[];
    if (!name) {
      reader.value(kind, wireType);
    } else if (!repeated) {
      result[name] = reader.value(kind, wireType);
    } else if (wireType == DELIMITED && NUMBERS.includes(kind)) {
      // Packed numbers have no keys.
      for (const end = reader.varint() + reader.at; reader.at < end;) {
        list.push(reader.number(kind));
      }
    } else {
      list.push(reader.value(kind, wireType));
    }
  }
  return result;
}
