/* AES-GCM without waiting, for a page that closes before Web Crypto answers.
 *
 * Web Crypto encrypts zeros with a random nonce, ahead of time. The result is that
 * nonce's keystream, and its tag has the mask (NIST SP 800-38D):
 *
 *    ciphertext = plaintext ^ keystream
 *    tag        = GHASH(additional data, ciphertext) ^ mask
 *
 * The result is the same as Web Crypto's. A keystream serves once, and never leaves
 * the page. Only GHASH is computed here, so no script needs the key's bytes. */

export const NAME = "AES-GCM";
export const NONCE_BYTES = 12;
export const TAG_BYTES = 16;
/* How many keystreams of each length wait, the shortest first. */
const STOCK = [
  [32, 2 ** 10],
  [8, 2 ** 14],
  [2, 2 ** 17],
];

/** An element of GCM's field, as four words. The highest bit stands for 1. */
type Block = Int32Array;

/* The field's polynomial without x^128, and the inverse of x^60. */
const POLYNOMIAL = 0xe1000000;
const INVERSE = Int32Array.of(0x80000000, 0, 0x0da2b1ef, 0xc9753840);

interface Keystream {
  nonce: Uint8Array;
  stream: Uint8Array;
  tag: Uint8Array;
}

const NOTHING = new Uint8Array();

/** No branch and no index depends on the factors. */
function times(x: Block, [a, b, c, d]: Block): Block {
  const product = new Int32Array(4);
  for (let bit = 0; bit < 128; bit++) {
    const set = (x[bit >> 5] << (bit & 31)) >> 31;
    const overflow = -(d & 1);
    product[0] ^= a & set;
    product[1] ^= b & set;
    product[2] ^= c & set;
    product[3] ^= d & set;
    d = (d >>> 1) | (c << 31);
    c = (c >>> 1) | (b << 31);
    b = (b >>> 1) | (a << 31);
    a = (a >>> 1) ^ (POLYNOMIAL & overflow);
  }
  return product;
}

/** Adds the first 16 bytes to the block. */
function add(block: Block, bytes: Uint8Array): Block {
  for (let at = 0; at < Math.min(bytes.length, TAG_BYTES); at++) {
    block[at >> 2] ^= bytes[at] << (24 - 8 * (at & 3));
  }
  return block;
}

function ghash(h: Block, additional: Uint8Array, text: Uint8Array): Block {
  let sum: Block = new Int32Array(4);
  for (const bytes of [additional, text]) {
    for (let at = 0; at < bytes.length; at += TAG_BYTES) {
      sum = times(add(sum, bytes.subarray(at)), h);
    }
  }
  sum[1] ^= 8 * additional.length;
  sum[3] ^= 8 * text.length;
  return times(sum, h);
}

export const newNonce = () =>
  crypto.getRandomValues(new Uint8Array(NONCE_BYTES));

async function keystreamOf(
  key: CryptoKey,
  bytes: number,
  nonce = newNonce(),
  additionalData = NOTHING,
): Promise<Keystream> {
  const how = { name: NAME, iv: nonce, additionalData };
  const made = await crypto.subtle.encrypt(how, key, new Uint8Array(bytes));
  const stream = new Uint8Array(made, 0, bytes);
  return { nonce, stream, tag: new Uint8Array(made, bytes) };
}

/**
 * Returns GHASH's factor H. Two tags of one nonce differ by their hashes. With
 * two and with three zeros as additional data, only the lengths count: 16 and
 * 24 bits. So the tags differ by H times x^60.
 */
async function factorOf(key: CryptoKey): Promise<Block> {
  const nonce = newNonce();
  const [one, other] = await Promise.all(
    [2, 3].map((zeros) => keystreamOf(key, 0, nonce, new Uint8Array(zeros))),
  );
  return times(add(add(new Int32Array(4), one.tag), other.tag), INVERSE);
}

export class Keystreams {
  readonly #key: CryptoKey;
  readonly #h: Block;
  /** undefined: it has served, and the next one isn't ready. */
  readonly #keystreams: (Keystream | undefined)[];

  private constructor(key: CryptoKey, h: Block, keystreams: Keystream[]) {
    this.#key = key;
    this.#h = h;
    this.#keystreams = keystreams;
  }

  static async of(key: CryptoKey): Promise<Keystreams> {
    const keystreams = STOCK.flatMap(([n, bytes]) =>
      Array.from({ length: n }, () => keystreamOf(key, bytes)),
    );
    const [h, ...made] = await Promise.all([factorOf(key), ...keystreams]);
    return new Keystreams(key, h, made);
  }

  /** Returns nonce, ciphertext and tag; undefined: no keystream is long enough. */
  seal(plain: Uint8Array, additional: Uint8Array): Uint8Array | undefined {
    const keystream = this.#take(plain.length);
    if (!keystream) {
      return undefined;
    }
    const text = Uint8Array.from(
      plain,
      (byte, at) => byte ^ keystream.stream[at],
    );
    const mask = add(ghash(this.#h, NOTHING, keystream.stream), keystream.tag);
    const hash = ghash(this.#h, additional, text);
    const sealed = new Uint8Array(NONCE_BYTES + text.length + TAG_BYTES);
    const tag = new DataView(sealed.buffer, sealed.length - TAG_BYTES);
    sealed.set(keystream.nonce);
    sealed.set(text, NONCE_BYTES);
    hash.forEach((word, at) => tag.setInt32(4 * at, word ^ mask[at]));
    return sealed;
  }

  #take(bytes: number): Keystream | undefined {
    const keystreams = this.#keystreams;
    const at = keystreams.findIndex(
      (keystream) => keystream && keystream.stream.length >= bytes,
    );
    const keystream = keystreams[at];
    if (keystream) {
      keystreams[at] = undefined;
      keystreamOf(this.#key, keystream.stream.length).then(
        (next) => (keystreams[at] = next),
        () => undefined, // the page has one less
      );
    }
    return keystream;
  }
}
