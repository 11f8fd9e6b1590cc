/* The option deviceKey: proves the device's key to relays
 * (relay/token/token_proof.h).
 *
 *    tab -- "DPoP TOKEN" --> host --> relay
 *    tab <-- challenge ----- host <-- relay     to one tab, with that token
 *    tab -- proof ---------> host --> relay
 *
 * A relay welcomes such a token only after its proof, and an older relay never.
 * Only tabs with the same key share a host. So nothing of these tabs goes out on
 * an unproven connection. */
import { toUtf8 } from "../bytes.js";
import { failure } from "../errors.js";
import type { KeyPair } from "../types.js";
import { INVALID, UNSUPPORTED, type TabProof } from "../wire/wire.js";
import { CURVE, keyPairOf } from "./keys.js";

export const SCHEME = "DPoP ";
export const NO_PROOFS =
  "this relay is too old for deviceKey: upgrade baton-relay";
/* The first byte of a point with x and y. */
const UNCOMPRESSED = 4;

/** The SHA-256, in base64url. */
async function hash(text: string): Promise<string> {
  const bytes = toUtf8(text);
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

export class Prover {
  constructor(
    readonly jkt: string,
    readonly keyPair: CryptoKeyPair,
    /** The public key, as in a TabProof. */
    readonly point: number[],
  ) {}

  static async of(given: true | KeyPair, device: string): Promise<Prover> {
    if (!globalThis.crypto.subtle) {
      throw failure(UNSUPPORTED, "deviceKey needs a page with HTTPS");
    }
    const keyPair = typeof given == "object" ? given : await keyPairOf(device);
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
    return new Prover(jkt, keyPair, [
      UNCOMPRESSED,
      ...bytesOf(x!),
      ...bytesOf(y!),
    ]);
  }

  /** Returns the proof for a token, as the relay got that. */
  async sign(
    purpose: string,
    token: string,
    ...more: (string | number)[]
  ): Promise<TabProof> {
    const lines = [purpose, await hash(token.slice(SCHEME.length)), ...more];
    const signature = await crypto.subtle.sign(
      { ...CURVE, hash: "SHA-256" },
      this.keyPair.privateKey,
      toUtf8(lines.join("\n")),
    );
    return {
      key: new Uint8Array(this.point),
      signature: new Uint8Array(signature),
    };
  }

  signGoodbye(token: string, session: number, device: string) {
    return this.sign("baton-goodbye", token, session, device);
  }
}
