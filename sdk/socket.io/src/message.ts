/* Reads Protocol Buffers without a schema, so that fields of newer pages and
 * relays pass unchanged. It refuses all that a relay might read differently. */

const VARINT = 0;
const BYTES = 2;
const FIXED_BYTES: Record<number, number | undefined> = { 1: 8, 5: 4 };
const VARINT_BYTES_MAX = 10;
const KEY_MAX = 2 ** 31 - 1;

interface Field {
  number: number;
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
    return { number: key >> 3, value, raw: this.data.subarray(start, this.at) };
  }
}

const varint = (n: number): number[] =>
  n < 128 ? [n] : [(n & 127) | 128, ...varint(n >> 7)];

/** All methods throw a RangeError for malformed bytes. */
export class Message {
  readonly #fields: Field[] = [];

  constructor(data: Buffer) {
    for (const reader = new Reader(data); !reader.done;) {
      this.#fields.push(reader.field());
    }
  }

  #values(number: number): Field["value"][] {
    return this.#fields.flatMap((one) =>
      one.number == number ? [one.value] : [],
    );
  }

  /** Of a repeated field, packed or not. */
  numbers(field: number): number[] {
    return this.#values(field).flatMap((value) => {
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

  number(field: number): number {
    return this.numbers(field).at(-1) ?? 0;
  }

  text(field: number): string {
    return this.#values(field).at(-1)?.toString() ?? "";
  }

  messages(field: number): Message[] {
    return this.#values(field).flatMap((value) =>
      typeof value == "number" ? [] : new Message(value),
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
