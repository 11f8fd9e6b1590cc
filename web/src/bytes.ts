/* Conversions between bytes and text, and random values. */

/* No coder is made at import, because Jest's jsdom has none. */
let encoder: TextEncoder | undefined;
let decoder: TextDecoder | undefined;

export const toUtf8 = (text?: string): Uint8Array<ArrayBuffer> =>
  (encoder ??= new TextEncoder()).encode(text);
export const fromUtf8 = (bytes: Uint8Array): string =>
  (decoder ??= new TextDecoder()).decode(bytes);

const HEX = Array.from({ length: 256 }, (_, byte) =>
  byte.toString(16).padStart(2, "0"),
);

export function hex(bytes: ArrayLike<number> = []): string {
  let text = "";
  for (let at = 0; at < bytes.length; at++) {
    text += HEX[bytes[at]];
  }
  return text;
}

export function concat(parts: ArrayLike<number>[]): Uint8Array<ArrayBuffer> {
  const all = new Uint8Array(parts.reduce((n, { length }) => n + length, 0));
  let at = 0;
  for (const part of parts) {
    all.set(part, at);
    at += part.length;
  }
  return all;
}

/** Returns undefined if the data isn't JSON. */
export function parseJson(data: Uint8Array | string): unknown {
  try {
    // Empty data is common, and an exception is slow.
    return data.length
      ? JSON.parse(typeof data == "string" ? data : fromUtf8(data))
      : undefined;
  } catch {
    return undefined;
  }
}

/** Stands for a text in storage that must not have the text itself. */
export function digest(text: string): string {
  let hash = 0xcbf29ce484222325n; // FNV-1a
  for (const byte of toUtf8(text)) {
    hash = BigInt.asUintN(64, (hash ^ BigInt(byte)) * 0x100000001b3n);
  }
  return hash.toString(36);
}

export const randomBytes = (n: number): Uint8Array<ArrayBuffer> =>
  crypto.getRandomValues(new Uint8Array(n));

export const randomName = (): string =>
  Array.from(randomBytes(6), (n) => n.toString(36).padStart(2, "0")).join("");

/** Never 0. It has 52 bits, so that the next numbers are exact, too. */
export function randomId(): number {
  const [high, low] = crypto.getRandomValues(new Uint32Array(2));
  return (high >>> 12) * 2 ** 32 + low || 1;
}
