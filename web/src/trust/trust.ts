/* The part behind the option deviceKey: it proves the device's key to relays
 * (relay/token/token_proof.h).
 *
 *    tab -- "DPoP TOKEN" --> host --> relay
 *    tab <-- challenge ----- host <-- relay     to one tab, with that token
 *    tab -- proof ---------> host --> relay
 *
 * A relay welcomes such a token only after its proof, and an older relay never.
 * Only tabs with the same key share a host. So nothing of these tabs goes out on
 * an unproven connection. */
import { encode, tables, toUtf8 } from "../wire/codec.js";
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
proof key:b signature:b
TabFrame proof18
`;
const schema = tables(SCHEMA);
/* Relays without proofs take the scheme for a part of the token. */
const OLD_RELAY = /a header of JSON|isn't taken here/;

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

  /** Returns a TabFrame with the proof for a token, as the relay got that. */
  async sign(
    purpose: string,
    token: string,
    ...more: (string | number)[]
  ): Promise<Uint8Array<ArrayBuffer>> {
    const lines = [purpose, await hash(token.slice(SCHEME.length)), ...more];
    const signature = await crypto.subtle.sign(
      { ...CURVE, hash: "SHA-256" },
      this.keyPair.privateKey,
      toUtf8(lines.join("\n")) as BufferSource,
    );
    return encode(schema, "TabFrame", {
      proof: { key: this.point, signature: new Uint8Array(signature) },
    });
  }

  signGoodbye(token: string, session: number, device: string) {
    return this.sign("baton-goodbye", token, session, device);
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
      return super.post(
        token == undefined ? message : { ...message, token: SCHEME + token },
      );
    }

    protected override receive(message: ToTab): boolean {
      const { frame, ticket, status } = message;
      if (frame?.challenge && ticket) {
        key.sign("baton-proof", ticket.token, frame.challenge.nonce).then(
          (raw) => this.post({ raw }),
          (error) => this.failed(error),
        );
      }
      // Without claims, the token may really be malformed.
      return super.receive(
        status && this.claims
          ? { ...message, status: explain(status) }
          : message,
      );
    }
  };
}
