/* The app's keys, and the format of encrypted bytes (docs/reference/encryption.md):
 *
 *    0xb1 | key id: 4 | nonce: 12 | AES-GCM's ciphertext | its tag: 16
 *
 * The first key encrypts, and each one decrypts. */
import { failure } from "../errors.js";
import type { Key } from "../types.js";
import { hex, toUtf8 } from "../bytes.js";
import { INVALID, UNSUPPORTED } from "../wire/wire.js";
import {
  NAME,
  newNonce,
  NONCE_BYTES,
  Keystreams,
  TAG_BYTES,
} from "./keystreams.js";

/* No UTF-8 text begins with this byte. */
const FORMAT = 0xb1;
const ID_BYTES = 4;
const HEAD_BYTES = 1 + ID_BYTES + NONCE_BYTES;
export const EXTRA_BYTES = HEAD_BYTES + TAG_BYTES;
/* A key's id is the start of zeros that it has encrypted with this nonce. */
const ID_NONCE = "baton key id";
/* OWASP's number for PBKDF2 with SHA-256. */
const ITERATIONS = 600_000;
const USAGES: KeyUsage[] = ["encrypt", "decrypt"];
const KINDS =
  "a CryptoKey for AES-GCM that may encrypt and decrypt, 16 or 32 random bytes, or { passphrase, salt }";

type Bytes = Uint8Array<ArrayBuffer>;

/** Encrypted bytes decrypt only in the same context (contexts.ts). */
export type Context = (string | number)[];

/** `why` says why there are no bytes. */
export type Opened =
  { bytes: Uint8Array; why?: undefined } | { bytes?: undefined; why: string };

interface Loaded {
  key: CryptoKey;
  id: Uint8Array;
}

export const isEncrypted = (bytes: Uint8Array): boolean => bytes[0] == FORMAT;

const idOf = (sealed: Uint8Array): string =>
  hex(sealed.subarray(1, 1 + ID_BYTES));

const additionalOf = (context: Context): Bytes => toUtf8(context.join("\0"));

const howFor = (sealed: Uint8Array, context: Context): AesGcmParams => ({
  name: NAME,
  iv: sealed.slice(1 + ID_BYTES, HEAD_BYTES),
  additionalData: additionalOf(context),
});

async function derive(passphrase: string, salt: string): Promise<CryptoKey> {
  const { subtle } = crypto;
  if (![passphrase, salt].every((text) => text && typeof text == "string")) {
    throw new TypeError("a passphrase and its salt are text, and not empty");
  }
  // Keyboards differ in how they compose accents.
  const bytes = toUtf8(passphrase.normalize());
  const name = "PBKDF2";
  return subtle.deriveKey(
    { name, hash: "SHA-256", iterations: ITERATIONS, salt: toUtf8(salt) },
    await subtle.importKey("raw", bytes, name, false, ["deriveKey"]),
    { name: NAME, length: 256 },
    false,
    USAGES,
  );
}

function cryptoKeyOf(given: Key): CryptoKey | Promise<CryptoKey> {
  // The message must not have the value, which may be a secret.
  if (!given || typeof given != "object") {
    throw new TypeError(`it's ${given ? `a ${typeof given}` : "missing"}`);
  }
  if (ArrayBuffer.isView(given)) {
    // Chrome has no AES with 24 bytes.
    if (given.byteLength != 16 && given.byteLength != 32) {
      throw new TypeError(`it has ${given.byteLength} bytes`);
    }
    return crypto.subtle.importKey("raw", given as Bytes, NAME, false, USAGES);
  }
  if ("passphrase" in given) {
    return derive(given.passphrase, given.salt);
  }
  if (
    given.algorithm?.name != NAME ||
    !USAGES.every((usage) => given.usages.includes(usage))
  ) {
    throw new TypeError("it's another object");
  }
  return given as CryptoKey;
}

async function load(given: Key): Promise<Loaded> {
  const key = await cryptoKeyOf(given);
  const how = { name: NAME, iv: toUtf8(ID_NONCE) };
  const sealed = await crypto.subtle.encrypt(
    how,
    key,
    new Uint8Array(ID_BYTES),
  );
  return { key, id: new Uint8Array(sealed, 0, ID_BYTES) };
}

export class Keyring {
  /** Of the key that encrypts. */
  readonly id: string;
  readonly #keys: Loaded[];
  readonly #keystreams: Keystreams;

  constructor(keys: Loaded[], keystreams: Keystreams) {
    this.#keys = keys;
    this.#keystreams = keystreams;
    this.id = hex(keys[0].id);
  }

  has(id?: string): boolean {
    return this.#keys.some((one) => hex(one.id) == id);
  }

  /** True if the first key has encrypted these bytes, as far as they say. */
  isCurrent(sealed: Uint8Array): boolean {
    return isEncrypted(sealed) && idOf(sealed) == this.id;
  }

  /** Copies `plain` before it returns. */
  async seal(plain: Uint8Array, context: Context): Promise<Uint8Array> {
    const [{ key, id }] = this.#keys;
    const sealed = new Uint8Array(plain.length + EXTRA_BYTES);
    sealed.set([FORMAT, ...id, ...newNonce()]);
    const how = howFor(sealed, context);
    const rest = await crypto.subtle.encrypt(how, key, plain as Bytes);
    sealed.set(new Uint8Array(rest), HEAD_BYTES);
    return sealed;
  }

  /** For a page without a later. undefined: it has used up its keystreams. */
  sealNow(plain: Uint8Array, context: Context): Uint8Array | undefined {
    const rest = this.#keystreams.seal(plain, additionalOf(context));
    if (rest) {
      const sealed = new Uint8Array(plain.length + EXTRA_BYTES);
      sealed.set([FORMAT, ...this.#keys[0].id]);
      sealed.set(rest, 1 + ID_BYTES);
      return sealed;
    }
  }

  /** Never rejects. */
  async open(sealed: Uint8Array, ...contexts: Context[]): Promise<Opened> {
    if (!isEncrypted(sealed)) {
      return { why: "it isn't encrypted" };
    }
    const id = idOf(sealed);
    let why = `it's encrypted with the key ${id}, which this page lacks`;
    // Two keys may have the same id.
    for (const { key } of this.#keys.filter((one) => hex(one.id) == id)) {
      for (const context of contexts) {
        try {
          const how = howFor(sealed, context);
          const rest = sealed.subarray(HEAD_BYTES) as Bytes;
          const plain = await crypto.subtle.decrypt(how, key, rest);
          return { bytes: new Uint8Array(plain) };
        } catch {
          why = "it was changed, or encrypted for another place";
        }
      }
    }
    return { why };
  }
}

export async function keyringOf(encrypt?: Key | Key[]): Promise<Keyring> {
  if (!globalThis.crypto?.subtle) {
    throw failure(UNSUPPORTED, "`encrypt` needs Web Crypto, which needs HTTPS");
  }
  try {
    const [first, ...others] = [encrypt].flat() as Key[];
    const keys = await Promise.all([first, ...others].map(load));
    return new Keyring(keys, await Keystreams.of(keys[0].key));
  } catch (error) {
    const { message } = error as Error;
    throw failure(INVALID, `a key in \`encrypt\` must be ${KINDS}: ${message}`);
  }
}
