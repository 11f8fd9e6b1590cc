/* TabRoom and RoomFrame of proto/baton/v1/relay.proto. They aren't in
 * wire/wire.ts, because only this part needs them. */
import { decode, encode, tables } from "../wire/codec.js";

/** `frame` is an encoded TabFrame. */
export interface TabRoom {
  number: number;
  join?: string;
  frame?: Uint8Array;
  leave?: boolean;
}
/** `frame` is an encoded RelayFrame. */
export interface RoomFrame {
  number: number;
  frame: Uint8Array;
  closed: number;
  reason: string;
}

export const schema = tables(`
up number join:s frame:b leave:o
down number frame:b closed reason:s
TabFrame room17:up
RelayFrame room23:down
`);

/** The most that wrap() adds to a frame after the first. */
export const WRAP_BYTES = 16;

export const wrap = (room: TabRoom): Uint8Array<ArrayBuffer> =>
  encode(schema, "TabFrame", { room });

/** undefined: the frame isn't a room's. */
export const unwrap = (raw: Uint8Array): RoomFrame | undefined =>
  decode(schema, "RelayFrame", raw).room as RoomFrame | undefined;
