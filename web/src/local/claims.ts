/* claim() without a relay. */
import { failure } from "../errors.js";
import { INVALID, LIMIT } from "../wire/wire.js";
import type { Register } from "./register.js";

export interface Claim {
  key: string;
  /** Random for each client, since apps may give two tabs one name. */
  client: number;
  /** By Date.now(). */
  expires: number;
}

/* Each new claim stores all that haven't expired. */
const CLAIMS_MAX = 4_096;

export async function claim(
  register: Register<Claim[]>,
  client: number,
  key: string,
  ttl: number,
): Promise<boolean> {
  if (!key || typeof key != "string" || !(ttl > 0 && Number.isFinite(ttl))) {
    throw failure(INVALID, "claim() needs a key as text, and a ttl above 0");
  }
  let winner: number | undefined;
  await register.change((claims = []) => {
    const now = Date.now();
    const live = claims.filter(({ expires }) => expires > now);
    winner = live.find((one) => one.key == key)?.client;
    if (winner || live.length >= CLAIMS_MAX) {
      return undefined;
    }
    winner = client;
    return [...live, { key, client, expires: now + ttl }];
  });
  if (!winner) {
    const text = `this browser has ${CLAIMS_MAX} claims: give them a shorter ttl`;
    throw failure(LIMIT, text);
  }
  return winner == client;
}
