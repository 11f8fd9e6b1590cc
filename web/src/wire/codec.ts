/* Protocol Buffers, by the tables of fields.ts. An OPAQUE field is a
 * varint that stays as its bytes, because a number holds only 53 bits. A
 * VIEW has bytes that the decoder doesn't copy. */
import { concat, fromUtf8, toUtf8 } from "../bytes.js";
import {
  BLANKS,
  BOOL,
  BYTES,
  FIELDS,
  NONE,
  OPAQUE,
  SINT,
  STRING,
  UINT,
  VIEW,
  type Table,
} from "./fields.js";

export type Message = Record<string, unknown>;

/* Wire types. */
const VARINT = 0;
const FIXED_64 = 1;
const DELIMITED = 2;

const MESSAGE = 0;
const NUMBERS = [UINT, SINT, BOOL];
const ZERO: Message = {
  [UINT]: 0,
  [SINT]: 0,
  [BOOL]: false,
  [STRING]: "",
  [BYTES]: NONE,
  [VIEW]: NONE,
};

interface Field {
  name: string;
  number: number;
  kind: number;
  repeated: boolean;
  /** For a MESSAGE. */
  layout?: Layout;
}

interface Layout {
  byNumber: (Field | undefined)[];
  byName: Record<string, Field | undefined>;
  blank(): Message;
}

function layoutOf(table: Table, path: string): Layout {
  const byNumber: Field[] = [];
  const byName: Layout["byName"] = {};
  Object.entries(table).forEach(([name, entry], at) => {
    const repeated = Array.isArray(entry);
    const type = repeated ? entry[0] : entry;
    if (type) {
      const isScalar = typeof type == "number";
      byNumber[at + 1] = byName[name] = {
        name,
        number: at + 1,
        kind: isScalar ? type : MESSAGE,
        repeated,
        layout: isScalar ? undefined : layoutOf(type, `${path}.${name}`),
      };
    }
  });
  const blank = () => {
    const message: Message = {};
    byNumber.forEach(({ name, kind, repeated }) => {
      if (repeated || kind in ZERO) {
        message[name] = repeated ? [] : ZERO[kind];
      }
    });
    return message;
  };
  return { byNumber, byName, blank: BLANKS[path] ?? blank };
}

const layouts: Record<string, Layout> = {};
const frameLayout = (type: string): Layout =>
  (layouts[type] ??= layoutOf(FIELDS[type], type));

// --- encoding ---

function varint(value: number): number[] {
  const bytes = [];
  for (; value > 127; value = Math.floor(value / 128)) {
    bytes.push((value % 128) | 128);
  }
  return [...bytes, value];
}

function encodeField(
  { number, kind, layout }: Field,
  value: unknown,
): ArrayLike<number>[] {
  const key = (wireType: number) => varint(number * 8 + wireType);
  if (NUMBERS.includes(kind)) {
    const n = Number(value);
    const unsigned = kind != SINT ? n : n < 0 ? -2 * n - 1 : 2 * n;
    // An invalid number would make the relay refuse the whole frame. With 0, it
    // refuses only this request.
    const isValid = unsigned > 0 && unsigned < 2 ** 53;
    return [key(VARINT), varint(isValid ? unsigned : 0)];
  }
  let bytes = value as Uint8Array;
  if (kind == STRING) {
    bytes = toUtf8(value as string);
  } else if (layout) {
    bytes = encodeMessage(layout, value as Message);
  }
  return kind == OPAQUE
    ? [key(VARINT), bytes]
    : [key(DELIMITED), varint(bytes.length), bytes];
}

function encodeMessage(
  layout: Layout,
  message: Message,
): Uint8Array<ArrayBuffer> {
  const parts = [];
  for (const name in message) {
    const value = message[name];
    const field = layout.byName[name];
    if (value && field) {
      for (const one of field.repeated ? (value as unknown[]) : [value]) {
        parts.push(...encodeField(field, one));
      }
    }
  }
  return concat(parts);
}

/** Leaves out fields that are 0, empty or missing, like proto3. */
export const encode = (
  type: string,
  message: object,
): Uint8Array<ArrayBuffer> =>
  encodeMessage(frameLayout(type), message as Message);

// --- decoding ---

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

  #number(kind?: number): unknown {
    const start = this.#at;
    const n = this.#varint();
    switch (kind) {
      case OPAQUE:
        return this.#data.slice(start, this.#at);
      case BOOL:
        return !!n;
      case SINT:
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
    if (kind == STRING) {
      return this.#text(this.#at, end);
    }
    return kind == VIEW
      ? this.#data.subarray(this.#at, end)
      : this.#data.slice(this.#at, end);
  }

  message(layout: Layout, end: number): Message {
    const result = layout.blank();
    while (this.#at < end) {
      const key = this.#varint();
      const wireType = key & 7;
      const field = layout.byNumber[key >>> 3];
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
  new Reader(data).message(frameLayout(type), data.length);
