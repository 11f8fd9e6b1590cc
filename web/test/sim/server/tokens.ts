/* The tokens of the simulated login. They have the form of a JSON Web Token,
 * because the library reads their claims, but no signature. */
import { START_MS } from "../scheduler.js";
import { NAMESPACE } from "./cluster.js";

const part = (value: object): string =>
  Buffer.from(JSON.stringify(value)).toString("base64url");

export function makeToken(
  user: string,
  now: number,
  lifetimeMs: number,
): string {
  const [iat, exp] = [now, now + lifetimeMs].map((ms) =>
    Math.floor((START_MS + ms) / 1000),
  );
  return `${part({ alg: "HS256" })}.${part({ sub: user, ns: NAMESPACE, iat, exp })}.c2ln`;
}

/** Anything but a token counts as an expired one. */
export function readToken(token: string): { user: string; expiresAt: number } {
  const claims = Buffer.from(token.split(".")[1] ?? "", "base64url").toString();
  const { sub = "", exp = 0 } = JSON.parse(claims || "{}") as {
    sub?: string;
    exp?: number;
  };
  return { user: sub, expiresAt: exp * 1000 - START_MS };
}
