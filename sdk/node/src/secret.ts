// Reads a secret's file as relays do, however an editor has saved it. The rules
// are those of util/text/text.h.

/** A file's text or bytes. */
export type Secret = string | Uint8Array;

const CONTROL = /[^\P{Cc}\t\n\r]/u;
const INVISIBLE = /[\ufeff\xad\u200b\u200e\u200f\u202a-\u202e\u2060-\u2069]/g;

/** Without a mark, UTF-16 shows by many zeros, all at even or all at odd places. */
function encodingOf(bytes: Buffer): string {
  const [even, odd] = [0, 1].map(
    (rest) => bytes.filter((byte, at) => !byte && at % 2 == rest).length,
  );
  const mark = bytes.toString("hex", 0, 2);
  if (mark == "fffe" || mark == "feff") {
    return mark == "fffe" ? "utf-16le" : "utf-16be";
  }
  if (bytes.length % 2 || even + odd <= bytes.length / 4 || (even && odd)) {
    return "utf-8";
  }
  return even ? "utf-16be" : "utf-16le";
}

function textOf(bytes: Buffer): string | undefined {
  try {
    const decoder = new TextDecoder(encodingOf(bytes), { fatal: true });
    const text = decoder.decode(bytes);
    return CONTROL.test(text) ? undefined : text;
  } catch {
    return undefined;
  }
}

/** A file that is no text loses only the line ends at its end. */
export function readSecret(secret: Secret): Buffer {
  const bytes = Buffer.from(secret);
  const text = textOf(bytes);
  if (text == undefined) {
    const last = bytes.findLastIndex((byte) => byte != 0x0a && byte != 0x0d);
    return bytes.subarray(0, last + 1);
  }
  const lines = text
    .split(/\r\n|[\r\n\u2028\u2029]/)
    .map((line) => line.replace(INVISIBLE, "").replace(/\p{Zs}/gu, " "))
    .map((line) => line.trimEnd());
  return Buffer.from(lines.join("\n").trim());
}

export const unquoted = (secret: Buffer): Buffer =>
  /^("[^"]*"|'[^']*')$/.test(secret.toString("latin1"))
    ? secret.subarray(1, -1)
    : secret;

/** For tokens, relays also take a secret without its quotes, if 32 bytes remain. */
export function signingSecret(secret: Secret): Buffer {
  const whole = readSecret(secret);
  return unquoted(whole).length < 32 ? whole : unquoted(whole);
}
