/* Encodes and decodes frames by the .proto files themselves, so that the model
 * shares no mistake with the library's codec. Enums are their names. An integer
 * is a bigint only if a number can't hold it. */
import { readFileSync } from "node:fs";

type Message = Record<string, unknown>;
interface Field {
  name: string;
  number: number;
  type: string;
  repeated: boolean;
  /** It has a length, instead of being a varint. */
  delimited: boolean;
  /** Of an enum, by number. */
  names?: string[];
}
interface MessageType {
  byName: Map<string, Field>;
  byNumber: Field[];
  defaults: Message;
}

const SOURCE = ["types", "relay"]
  .map((name) => readFileSync(`proto/baton/v1/${name}.proto`, "utf8"))
  .join("")
  .replace(/\/\/.*/g, "")
  .replace(/oneof \w+ \{([^}]*)\}/g, "$1");
const DEFAULTS: Message = { string: "", bytes: new Uint8Array(), bool: false };
const types = new Map<string, MessageType>();

const bodyOf = (kind: "message" | "enum", name: string): string | undefined =>
  new RegExp(`${kind} ${name} \\{([^}]*)\\}`).exec(SOURCE)?.[1];

function namesOf(type: string): string[] | undefined {
  const names: string[] = [];
  for (const [, name, number] of bodyOf("enum", type)?.matchAll(
    /(\w+) = (\d+)/g,
  ) ?? []) {
    names[+number] = name;
  }
  return names.length ? names : undefined;
}

function parseType(message: string): MessageType {
  const parsed: MessageType = { byName: new Map(), byNumber: [], defaults: {} };
  const fields = bodyOf("message", message)!.matchAll(
    /(repeated )?(\w+) (\w+) = (\d+)/g,
  );
  for (const [, repeated, type, name, number] of fields) {
    const isMessage = bodyOf("message", type) != undefined;
    const delimited = isMessage || type == "string" || type == "bytes";
    const field = {
      name,
      number: +number,
      type,
      repeated: !!repeated,
      delimited,
      names: namesOf(type),
    };
    parsed.byName.set(name, field);
    parsed.byNumber[field.number] = field;
    if (repeated || !isMessage) {
      parsed.defaults = {
        ...parsed.defaults,
        [name]: repeated ? [] : (field.names?.[0] ?? DEFAULTS[type] ?? 0),
      };
    }
  }
  types.set(message, parsed);
  return parsed;
}

const typeOf = (name: string): MessageType =>
  types.get(name) ?? parseType(name);

// --- encoding ---

function writeVarint(out: number[], value: number | bigint): void {
  if (typeof value == "bigint") {
    out.push(Number(value & 127n) | 128);
    const rest = value >> 7n;
    return writeVarint(
      out,
      rest > Number.MAX_SAFE_INTEGER ? rest : Number(rest),
    );
  }
  for (; value >= 128; value = Math.floor(value / 128)) {
    out.push((value % 128) | 128);
  }
  out.push(value);
}

function writeDelimited(
  out: number[],
  field: Field,
  bytes: Uint8Array | number[],
): void {
  writeVarint(out, field.number * 8 + 2);
  writeVarint(out, bytes.length);
  for (let i = 0; i < bytes.length; i++) {
    out.push(bytes[i]);
  }
}

function writeField(out: number[], field: Field, value: unknown): void {
  if (field.delimited) {
    for (const item of (field.repeated ? value : [value]) as (
      string | object
    )[]) {
      const bytes = typeof item == "string" ? Buffer.from(item) : item;
      writeDelimited(
        out,
        field,
        bytes instanceof Uint8Array ? bytes : writeMessage(field.type, bytes),
      );
    }
  } else if (field.repeated) {
    const packed: number[] = [];
    (value as number[]).forEach((item) => writeVarint(packed, item));
    writeDelimited(out, field, packed);
  } else {
    const integer =
      field.names?.indexOf(value as string) ??
      (typeof value == "bigint" ? value : Number(value));
    if (integer) {
      writeVarint(out, field.number * 8);
      writeVarint(out, integer);
    }
  }
}

function writeMessage(type: string, message: object): number[] {
  const { byName } = typeOf(type);
  const out: number[] = [];
  for (const name in message) {
    const value = (message as Message)[name];
    if (value && (value as unknown[]).length !== 0) {
      writeField(out, byName.get(name)!, value);
    }
  }
  return out;
}

export const encode = (type: string, message: object): Uint8Array =>
  new Uint8Array(writeMessage(type, message));

// --- decoding ---

const utf8 = new TextDecoder();

class Reader {
  #at = 0;

  constructor(readonly bytes: Uint8Array) {}

  message(type: string, end: number): Message {
    const { byNumber, defaults } = typeOf(type);
    const message = { ...defaults };
    while (this.#at < end) {
      const tag = Number(this.#varint());
      const field = byNumber[tag >> 3];
      if (!field) {
        throw new Error(`${type} has no field ${tag >> 3}`);
      }
      const length = (tag & 7) == 2 ? Number(this.#varint()) : 1;
      const values = this.#values(field, this.#at + length);
      message[field.name] = field.repeated
        ? (message[field.name] as unknown[]).concat(values)
        : values[0];
    }
    return message;
  }

  #values({ type, delimited, names }: Field, end: number): unknown[] {
    if (type == "string" || type == "bytes") {
      const bytes = this.bytes.slice(this.#at, end);
      this.#at = end;
      return [type == "string" ? utf8.decode(bytes) : bytes];
    }
    if (delimited) {
      return [this.message(type, end)];
    }
    const values = [];
    while (this.#at < end) {
      const value = this.#varint();
      values.push(type == "bool" ? !!value : (names?.[Number(value)] ?? value));
    }
    return values;
  }

  #varint(): number | bigint {
    const start = this.#at;
    let value = 0;
    for (let byte = 128, scale = 1; byte >= 128; scale *= 128) {
      byte = this.bytes[this.#at++];
      value += (byte & 127) * scale;
    }
    return Number.isSafeInteger(value)
      ? value
      : this.bytes
          .slice(start, this.#at)
          .reduceRight((sum, byte) => (sum << 7n) | BigInt(byte & 127), 0n);
  }
}

export const decode = <T>(type: string, bytes: Uint8Array): T =>
  new Reader(bytes).message(type, bytes.length) as T;
