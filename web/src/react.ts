/* @baton/client/react. Only useBaton() needs the network code. */
"use client";
import { connect } from "./index.js";
import { useConnection, type Connection, type Url } from "./react/hooks.js";
import type { Options } from "./types.js";

export { BatonError } from "./local-client.js";
export {
  useLeader,
  useMessages,
  usePresence,
  useRoom,
  useSharedState,
  type Connection,
  type RoomConnection,
  type SetShared,
} from "./react/hooks.js";

/** A client for this browser only, like connect() without a URL. */
export function useBaton<Data = unknown, Activity = string>(
  ...options: [] | [Options]
): Connection<Data, Activity>;
/**
 * Connects while the component is mounted; not with an empty URL, nor while a given
 * `encrypt` is undefined. Components with the same URL, `scope`, `device`,
 * `tab`, `encrypt` and user share a client, and a change of these makes a new
 * one. The newest `token` is used, also after a refused one; other options
 * count once.
 */
export function useBaton<Data = unknown, Activity = string>(
  url: Url,
  options?: Options,
): Connection<Data, Activity>;
export function useBaton(url: Url, options?: Options): Connection;
export function useBaton(...given: [(Url | Options)?, Options?]): Connection {
  return useConnection(connect, given);
}
