/* Protocol Buffers, by the tables of fields.ts. An "opaque" field is a
 * varint that stays as its bytes, because a number holds only 53 bits. A
 * "view" has bytes that the decoder doesn't copy. */
import { concat, fromUtf8, toUtf8 } from "../bytes.js";
import { BLANKS, FIELDS, NONE } from "./fields.js";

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
  bytes: NONE,
  view: NONE,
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
  const fields = FIELDS[type];
  for (const name in message) {
    const value = (message as Message)[name];
    if (value && fields[name]) {
      const [number, kind, repeated] = fields[name];
      for (const one of repeated ? (value as unknown[]) : [value]) {
        parts.push(...encodeField(number, kind, one));
      }
    }
  }
  return concat(parts);
}

// --- decoding ---

interface Field {
  name: string;
  kind: string;
  repeated?: boolean;
  /** For a message. */
  layout?: Layout;
}

interface Layout {
  /** By their numbers. */
  fields: (Field | undefined)[];
  blank(): Message;
}

const layouts: Record<string, Layout> = {};

function layoutOf(type: string): Layout {
  const fields: Field[] = [];
  for (const [name, [number, kind, repeated]] of Object.entries(FIELDS[type])) {
    fields[number] = {
      name,
      kind,
      repeated,
      layout: FIELDS[kind] && layoutOf(kind),
    };
  }
  const blank = () => {
    const message: Message = {};
    fields.forEach(({ name, kind, repeated }) => {
      if (repeated || kind in ZERO) {
        message[name] = repeated ? [] : ZERO[kind];
      }
    });
    return message;
  };
  return { fields, blank: BLANKS[type] ?? blank };
}

/* Frames repeat the names of their senders, and a TextDecoder takes longer than
 * a comparison. So recent short texts are kept, by a hash of their bytes. */
const NAME_BYTES = 64;
const NAMES_MAX = 4096;
const names = Array<string | undefined>(NAMES_MAX);

class Reader {
  #at = 0;
  readonly #data: Uint8Array;

  constructor(data: Uint8Array) {
    this.#data = data;
  }

  /** It may pass the end of its message, which message() then refuses. */
  #varint(): number {
    let byte = this.#data[this.#at++];
    let value = byte & 127;
    for (let scale = 128; byte > 127; scale *= 128) {
      byte = this.#data[this.#at++];
      value += (byte & 127) * scale;
    }
    return value;
  }

  #number(kind?: string): unknown {
    const start = this.#at;
    const n = this.#varint();
    switch (kind) {
      case "opaque":
        return this.#data.slice(start, this.#at);
      case "bool":
        return !!n;
      case "sint":
        return n % 2 ? -(n + 1) / 2 : n / 2;
      default:
        return n;
    }
  }

  #text(start: number, end: number): string {
    const data = this.#data;
    if (end - start > NAME_BYTES) {
      return fromUtf8(data.subarray(start, end));
    }
    let hash = 0;
    for (let at = start; at < end; at++) {
      hash = (hash * 31 + data[at]) & (NAMES_MAX - 1);
    }
    const name = names[hash] ?? "";
    let isSame = name.length == end - start;
    for (let at = start; isSame && at < end; at++) {
      isSame = data[at] < 128 && data[at] == name.charCodeAt(at - start);
    }
    return isSame ? name : (names[hash] = fromUtf8(data.subarray(start, end)));
  }

  #delimited({ kind, layout }: Field, end: number): unknown {
    if (layout) {
      return this.message(layout, end);
    }
    if (kind == "string") {
      return this.#text(this.#at, end);
    }
    return kind == "view"
      ? this.#data.subarray(this.#at, end)
      : this.#data.slice(this.#at, end);
  }

  message(layout: Layout, end: number): Message {
    const result = layout.blank();
    while (this.#at < end) {
      const key = this.#varint();
      const wireType = key & 7;
      const field = layout.fields[key >>> 3];
      let value;
      if (wireType == VARINT) {
        value = this.#number(field?.kind);
      } else {
        const fixed = wireType == FIXED_64 ? 8 : 4;
        const next =
          (wireType == DELIMITED ? this.#varint() : fixed) + this.#at;
        checkEnd(next, end);
        if (field?.repeated && NUMBERS.includes(field.kind)) {
          // Packed numbers have no keys.
          while (this.#at < next) {
            (result[field.name] as unknown[]).push(this.#number(field.kind));
          }
          continue;
        }
        value = field && this.#delimited(field, next);
        this.#at = next;
      }
      if (field?.repeated) {
        (result[field.name] as unknown[]).push(value);
      } else if (field) {
        result[field.name] = value;
      }
    }
    checkEnd(this.#at, end);
    return result;
  }
}

function checkEnd(at: number, end: number): void {
  // An endless varint gives NaN.
  if (!(at <= end)) {
    throw new RangeError("the frame is cut off");
  }
}

/**
 * Throws a RangeError for malformed bytes, and skips unknown fields. Missing
 * fields are 0 or empty, but missing messages and opaque numbers are absent.
 */
export const decode = (type: string, data: Uint8Array): Message =>
  new Reader(data).message((layouts[type] ??= layoutOf(type)), data.length);
