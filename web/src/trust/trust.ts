/* The part behind the option deviceKey: it proves the device's key to relays
 * (relay/token/token_proof.h).
 *
 *    tab -- "DPoP TOKEN" --> host --> relay
 *    tab <-- challenge ----- host <-- relay     the host doesn't know these two
 *    tab -- proof ---------> host --> relay
 *
 * A relay welcomes such a token only after its proof, and an older relay never.
 * Only tabs with the same key share a host. So nothing of these tabs goes out on
 * an unproven connection. */
import { decode, encode, tables, toUtf8 } from "../wire/codec.js";
import { CURVE, dropUnstored, keyPairOf } from "./keys.js";
import type { LinkOptions, Prover } from "../tab/link.js";
import { failure } from "../tab/requests.js";
import type { Tab } from "../tab/tab.js";
import type { HostStatus, ToHost, ToTab } from "../host/talk.js";
import type { DeviceKey, Options } from "../types.js";
import { INVALID, TOKEN_REFUSED, UNSUPPORTED } from "../wire/wire.js";

const SCHEME = "DPoP ";
/* The first byte of a point with x and y. */
const UNCOMPRESSED = 4;
export const SCHEMA = `
challenge nonce:s token_hash:s
proof key:b signature:b
TabFrame proof18
RelayFrame challenge24
`;
const schema = tables(SCHEMA);
/* Relays without proofs take the scheme for a part of the token. */
const OLD_RELAY = /a header of JSON|isn't taken here/;

interface Challenge {
  nonce: string;
  token_hash: string;
}

/** The SHA-256, in base64url. */
async function hash(text: string): Promise<string> {
  const bytes = toUtf8(text) as BufferSource;
  const digest = new Uint8Array(await crypto.subtle.digest("SHA-256", bytes));
  return btoa(String.fromCharCode(...digest))
    .replace(/\+/g, "-")
    .replace(/\//g, "_")
    .replace(/=/, "");
}

const bytesOf = (base64url: string): number[] =>
  Array.from(atob(base64url.replace(/-/g, "+").replace(/_/g, "/")), (byte) =>
    byte.charCodeAt(0),
  );

class Key implements Prover {
  constructor(
    readonly jkt: string,
    readonly keyPair: CryptoKeyPair,
    /** The public key, as in a TabProof. */
    readonly point: number[],
  ) {}

  static async of(keyPair: CryptoKeyPair): Promise<Key> {
    const { name, namedCurve } = (keyPair.privateKey?.algorithm ??
      {}) as EcKeyAlgorithm;
    if (name != CURVE.name || namedCurve != CURVE.namedCurve) {
      throw failure(INVALID, "deviceKey is true, or a pair for ECDSA P-256");
    }
    const { crv, kty, x, y } = await crypto.subtle.exportKey(
      "jwk",
      keyPair.publicKey,
    );
    // RFC 7638 sets these fields and their order.
    const jkt = await hash(JSON.stringify({ crv, kty, x, y }));
    return new Key(jkt, keyPair, [
      UNCOMPRESSED,
      ...bytesOf(x!),
      ...bytesOf(y!),
    ]);
  }

  /** Returns a TabFrame with the proof of these lines. */
  async sign(...lines: (string | number)[]): Promise<Uint8Array<ArrayBuffer>> {
    const signature = await crypto.subtle.sign(
      { ...CURVE, hash: "SHA-256" },
      this.keyPair.privateKey,
      toUtf8(lines.join("\n")) as BufferSource,
    );
    return encode(schema, "TabFrame", {
      proof: { key: this.point, signature: new Uint8Array(signature) },
    });
  }

  async signGoodbye(token: string, session: number, device: string) {
    const tokenHash = await hash(token.slice(SCHEME.length));
    return this.sign("baton-goodbye", tokenHash, session, device);
  }
}

/** Adds the key to each name of a host that the session chooses. */
function apart(link: LinkOptions, prover: Prover): LinkOptions {
  let name = link.name;
  return {
    ...link,
    prover,
    get name() {
      return name;
    },
    set name(chosen) {
      const [talk, device, users, ...urls] = JSON.parse(chosen) as unknown[];
      name = JSON.stringify([talk, device, [users, prover.jkt], ...urls]);
    },
  };
}

function explain(status: HostStatus): HostStatus {
  const reason = "this relay is too old for deviceKey: upgrade baton-relay";
  return status.code == TOKEN_REFUSED && OLD_RELAY.test(status.reason)
    ? { ...status, reason }
    : status;
}

/** Returns the class for the tabs of a device with a key. */
export async function keyed(
  Base: typeof Tab,
  { deviceKey }: Options,
  device: string,
): Promise<typeof Tab> {
  if (!globalThis.crypto.subtle) {
    throw failure(UNSUPPORTED, "deviceKey needs a page with HTTPS");
  }
  const key = await Key.of(
    typeof deviceKey == "object" ? deviceKey : await keyPairOf(device),
  );
  const shown: DeviceKey = { jkt: key.jkt, keyPair: key.keyPair };

  return class extends Base {
    /** The token that this tab has given, until it has proven it. */
    #unproven?: string;

    constructor(options: Options, link: LinkOptions) {
      const { token } = options;
      super(
        typeof token == "function"
          ? { ...options, token: () => token(shown) }
          : options,
        apart(link, key),
      );
      this.on("out", () => dropUnstored(device));
    }

    override post(message: ToHost): boolean | void {
      const { token } = message;
      if (token == undefined) {
        return super.post(message);
      }
      this.#unproven = token;
      return super.post({ ...message, token: SCHEME + token });
    }

    protected override receive(message: ToTab): boolean {
      const { raw, status } = message;
      if (raw && this.#unproven) {
        this.#prove(raw, this.#unproven).catch((error) => this.failed(error));
      }
      if (status?.state == "offline" || status?.state == "closed") {
        this.#unproven = undefined;
      }
      // Without claims, the token may really be malformed.
      return super.receive(
        status && this.claims
          ? { ...message, status: explain(status) }
          : message,
      );
    }

    /** All tabs get a challenge, and the relay takes only one answer. */
    async #prove(raw: Uint8Array, token: string): Promise<void> {
      const { challenge } = decode(schema, "RelayFrame", raw) as {
        challenge?: Challenge;
      };
      if (challenge && challenge.token_hash == (await hash(token))) {
        const { token_hash, nonce } = challenge;
        const proof = await key.sign("baton-proof", token_hash, nonce);
        if (this.#unproven == token) {
          this.#unproven = undefined;
          this.post({ raw: proof });
        }
      }
    }
  };
}
