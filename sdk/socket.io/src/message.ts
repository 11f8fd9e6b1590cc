/* Reads Protocol Buffers without a schema, so that fields of newer pages and
 * relays pass unchanged. It refuses all that a relay might read differently. */

const VARINT = 0;
const BYTES = 2;
const FIXED_BYTES: Record<number, number | undefined> = { 1: 8, 5: 4 };
const VARINT_BYTES_MAX = 10;
const KEY_MAX = 2 ** 31 - 1;
/* A relay drops the higher bits of most numbers. */
const NUMBER_MAX = 2 ** 32 - 1;
/* Each costs the server's only thread some time. The library's longest message
 * is an echo of 257 tabs and slots. */
const FIELDS_MAX = 1024;

interface Field {
  number: number;
  wire: number;
  value: number | Buffer;
  /** With its key. */
  raw: Buffer;
}

class Reader {
  at = 0;
  constructor(readonly data: Buffer) {}

  get done(): boolean {
    return this.at == this.data.length;
  }

  take(n: number | undefined): Buffer {
    if (n == undefined || this.at + n > this.data.length) {
      throw new RangeError("the frame is malformed");
    }
    return this.data.subarray(this.at, (this.at += n));
  }

  varint(): number {
    let value = 0;
    for (let i = 0; i < VARINT_BYTES_MAX && !this.done; i++) {
      const byte = this.data[this.at++];
      value += (byte & 127) * 128 ** i;
      if (byte < 128) {
        return value;
      }
    }
    throw new RangeError("a number in the frame is malformed");
  }

  field(): Field {
    const start = this.at;
    const key = this.varint();
    if (key > KEY_MAX) {
      throw new RangeError("a field's number is too high");
    }
    const wire = key & 7;
    const value =
      wire == VARINT
        ? this.varint()
        : this.take(wire == BYTES ? this.varint() : FIXED_BYTES[wire]);
    const raw = this.data.subarray(start, this.at);
    return { number: key >> 3, wire, value, raw };
  }
}

const varint = (n: number): number[] =>
  n < 128 ? [n] : [(n & 127) | 128, ...varint(n >> 7)];

/** All methods throw a RangeError for malformed bytes. */
export class Message {
  readonly #fields: Field[] = [];

  constructor(data: Buffer) {
    for (const reader = new Reader(data); !reader.done;) {
      if (this.#fields.push(reader.field()) > FIELDS_MAX) {
        throw new RangeError("the frame has too many fields");
      }
    }
  }

  /** The numbers of its fields, with repeats. */
  get fields(): number[] {
    return this.#fields.map(({ number }) => number);
  }

  #values(field: number, ...wires: number[]): Field["value"][] {
    const found = this.#fields.filter(({ number }) => number == field);
    if (!found.every(({ wire }) => wires.includes(wire))) {
      throw new RangeError("a field of the frame has the wrong type");
    }
    return found.map(({ value }) => value);
  }

  /** Of a repeated field, packed or not. */
  numbers(field: number): number[] {
    return this.#values(field, VARINT, BYTES).flatMap((value) => {
      if (typeof value == "number") {
        return value;
      }
      const packed = [];
      for (const reader = new Reader(value); !reader.done;) {
        packed.push(reader.varint());
      }
      return packed;
    });
  }

  /** Of a field with 64 bits. */
  long(field: number): number {
    return Number(this.#values(field, VARINT).at(-1) ?? 0);
  }

  number(field: number): number {
    const value = this.long(field);
    if (value > NUMBER_MAX) {
      throw new RangeError("a number in the frame is too high");
    }
    return value;
  }

  text(field: number): string {
    return this.#values(field, BYTES).at(-1)?.toString() ?? "";
  }

  messages(field: number): Message[] {
    return this.#values(field, BYTES).map(
      (value) => new Message(value as Buffer),
    );
  }

  message(field: number): Message | undefined {
    return this.messages(field).at(-1);
  }

  /** Encodes the message with other bytes in one field. */
  with(field: number, value: Buffer): Buffer {
    const others = this.#fields.filter(({ number }) => number != field);
    const head = [...varint(field * 8 + BYTES), ...varint(value.length)];
    return Buffer.concat([
      ...others.map(({ raw }) => raw),
      Buffer.from(head),
      value,
    ]);
  }
}
