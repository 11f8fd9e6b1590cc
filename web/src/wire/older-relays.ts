/* Relays up to 0.4.0 name some causes only in English. No other file reads a
 * relay's sentences. */
import { REFUSAL_BYTES, REFUSAL_NO_TAB, REFUSAL_NONE } from "./wire.js";

/** For a relay without FEATURE_REFUSALS. */
export function refusalFrom(message = ""): number {
  if (/no tab with that/.test(message)) {
    return REFUSAL_NO_TAB;
  }
  return /bytes/.test(message) ? REFUSAL_BYTES : REFUSAL_NONE;
}

/**
 * Such a relay takes "DPoP" for a part of the token, and closes before it has
 * named its features.
 */
export const lacksProofs = (closeReason: string): boolean =>
  /a header of JSON|isn't taken here/.test(closeReason);
