import * as crypto from "node:crypto";

import { readSecret, type Secret, signingSecret, unquoted } from "./secret.js";

/** A key file has further fields, such as `kid`. */
type JsonWebKey = crypto.webcrypto.JsonWebKey & Record<string, unknown>;

/**
 * The content of the relays' `secret-file`, or the parsed JSON of a key file
 * from `baton-token new-key`.
 */
export type SigningKey = Secret | { keys: JsonWebKey[] };

export interface Claims {
  user: string;
  namespace?: string;
  device?: string;
  /** Default: all browser permissions. */
  permissions?: readonly string[];
  /** Default: ten minutes. */
  ttlMs?: number;
  /** Extra claims, such as `iss` and `aud`. */
  more?: Record<string, unknown>;
}

const part = (json: object) =>
  Buffer.from(JSON.stringify(json)).toString("base64url");

function signatureOf(text: string, jwk: JsonWebKey): Buffer {
  const [, family, bits] = /^([EHPR]S)(256|384|512)$/.exec(`${jwk.alg}`) ?? [];
  if (family == "HS" && jwk.k) {
    const secret = Buffer.from(jwk.k, "base64url");
    return crypto.createHmac(`sha${bits}`, secret).update(text).digest();
  }
  if (!jwk.d || !(family || jwk.alg == "EdDSA")) {
    throw new TypeError("expected a private key of baton-token new-key");
  }
  return crypto.sign(bits ? `sha${bits}` : null, Buffer.from(text), {
    key: crypto.createPrivateKey({ key: jwk, format: "jwk" }),
    dsaEncoding: "ieee-p1363",
    ...(family == "PS" && {
      padding: crypto.constants.RSA_PKCS1_PSS_PADDING,
      saltLength: crypto.constants.RSA_PSS_SALTLEN_DIGEST,
    }),
  });
}

function lastKeyOf(key: SigningKey): JsonWebKey {
  if (typeof key != "string" && !ArrayBuffer.isView(key)) {
    return key.keys.at(-1) ?? {};
  }
  const secret = signingSecret(key);
  // The unparsed text of keys would make tokens that every relay refuses.
  if (secret.length < 32 || /^\{\s*"/.test(`${secret}`)) {
    throw new TypeError(
      "expected a secret of 32 bytes or more, or parsed keys",
    );
  }
  return { alg: "HS256", k: secret.toString("base64url") };
}

/**
 * Creates a JSON Web Token for a browser or backend. If `key` contains several
 * keys, the last key is used.
 */
export function signToken(key: SigningKey, claims: Claims): string {
  const { user: sub, namespace: ns, device: dev, ttlMs = 600_000 } = claims;
  const jwk = lastKeyOf(key);
  const iat = Math.floor(Date.now() / 1000);
  const exp = iat + Math.ceil(ttlMs / 1000);
  const head = { alg: jwk.alg, kid: jwk.kid, typ: "JWT" };
  const body = { sub, ns, dev, baton_scope: claims.permissions, iat, exp };
  const text = `${part(head)}.${part({ ...body, ...claims.more })}`;
  return `${text}.${signatureOf(text, jwk).toString("base64url")}`;
}

/**
 * Returns true if a relay signed this request within the last five minutes.
 * Pass the content of the relays' `webhook-secret-file`, the `Baton-Signature`
 * header, and the raw request body.
 */
export function checkWebhook(
  secret: Secret,
  header: string | string[] | null | undefined,
  body: string | Uint8Array,
): boolean {
  const said = new URLSearchParams(`${header}`.replaceAll(",", "&"));
  const time = said.get("t") ?? "";
  const given = Buffer.from(said.get("v1") ?? "");
  const signs = (key: Buffer) => {
    const mac = crypto.createHmac("sha256", key).update(`${time}.`);
    const expected = Buffer.from(mac.update(body).digest("hex"));
    return (
      given.length == expected.length && crypto.timingSafeEqual(given, expected)
    );
  };
  // A relay signs with its file's quotes, but only the app's copy may have some.
  const whole = readSecret(secret);
  return (
    unquoted(whole).length > 0 &&
    Math.abs(Date.now() / 1000 - Number(time)) < 300 &&
    [whole, unquoted(whole)].some(signs)
  );
}
