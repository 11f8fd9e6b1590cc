/* Tells tokens of different users apart before a relay has seen them. Only the
 * relay knows which claims name the user, so tabs share a connection only if
 * all claims are equal, except those that each new token has its own of. */
import { fromUtf8 } from "../bytes.js";
import type { Login } from "./store.js";

const FLEETING =
  /,?\s*"(exp|iat|nbf|\w*jti|sid|nonce|auth_time|\w+_hash|event_id|session_state|uti|aio|rh)":[^,}]*/g;

function payloadOf(token = ""): string {
  try {
    return atob(token.split(".")[1].replace(/-/g, "+").replace(/_/g, "/"));
  } catch {
    return "";
  }
}

/** Returns the token's lasting claims as text; "": it's no JSON Web Token. */
export const claimsOf = (token?: string): string =>
  payloadOf(token).replace(FLEETING, "");

/** As Date.now(); Infinity: the token doesn't say. */
export const expiryOf = (token?: string): number =>
  1000 * Number(/"exp":\s*(\d+)/.exec(payloadOf(token))?.[1] ?? Infinity);

/** The claims that stay when the user's name or permissions change. */
export const subjectOf = (claims: string): string =>
  /"sub":/.test(claims) ? `${claims.match(/"(sub|ns)": ?.[^"]*/g)}` : claims;

/** The same for any order and spacing of the claims; "": they have no `sub`. */
export const canonicalSubjectOf = (claims: string): string =>
  /"sub":/.test(claims)
    ? `${subjectOf(claims).replace(/": /g, '":').split(",").sort()}`
    : "";

function hasValue(claims: string, name: string): boolean {
  const bytes = Uint8Array.from(claims, (one) => one.charCodeAt(0));
  const text = fromUtf8(bytes).replace(/\\u(\w{4})/g, (_, digits: string) =>
    String.fromCharCode(parseInt(digits, 16)),
  );
  return text.includes(JSON.stringify(name));
}

/** Returns the parts of "namespace/user" that are values of the claims. */
export const namesIn = (claims: string, user: string): string[] =>
  user.split("/").filter((name) => hasValue(claims, name));

/** False if the claims aren't that login's user's, as far as a page can tell. */
export function fitsClaims(login: Login, claims: string): boolean {
  const own = subjectOf(claims);
  const {
    subject = own,
    names = login.user.split("/").slice(claims.includes('"ns":') ? 0 : 1),
  } = login;
  return (
    !claims || (subject == own && names.every((one) => hasValue(claims, one)))
  );
}
