/* The frames between a device and a relay. proto/baton/v1/relay.proto explains
 * each field. */
import { decode, encode } from "./codec.js";
import {
  BUSY,
  FEATURE_WHY,
  NO_QUORUM,
  UNAVAILABLE,
  UNKNOWN,
  type Kept,
  type RelayFrame,
  type TabFrame,
} from "./relay.js";

export * from "./relay.js";

/** A position in a cluster's log. `stream` is the cluster's id. */
export type Cursor = Pick<Kept, "stream" | "revision">;

/** The library's own status: there is no connection, so nothing has left. */
export const NOT_SENT = -1;
/** The library's own status: the request has left, but its answer is lost. */
export const LOST = -2;

/* Ranges of enum CloseCode. From the first on, a new token may help. From the
 * second on, the refusal is final. */
export const CLOSE_TOKENS = 4100;
export const CLOSE_FINAL = 4200;

/** All bits of enum Feature up to the newest that this library uses. */
export const KNOWN_FEATURES = 2 * FEATURE_WHY - 1;

export const isUnanswered = (status = 0): boolean =>
  status == NOT_SENT || status == LOST;

/** True if the same request may succeed later. */
export const isTemporary = (status = 0): boolean =>
  isUnanswered(status) ||
  [NO_QUORUM, UNKNOWN, BUSY, UNAVAILABLE].includes(status);

export const isSameStream = (a?: Uint8Array, b?: Uint8Array): boolean =>
  a == b || (a?.length == b?.length && a!.every((byte, at) => byte == b![at]));

export const toBytes = (frame: TabFrame): Uint8Array<ArrayBuffer> =>
  encode("TabFrame", frame);
/** An app's own socket may give a Buffer, whose slice() doesn't copy. */
export const fromBytes = (data: ArrayBuffer | Uint8Array): RelayFrame =>
  decode(
    "RelayFrame",
    data.constructor == Uint8Array
      ? (data as Uint8Array)
      : new Uint8Array(data),
  );
