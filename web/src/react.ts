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

/**
 * Provides a client that coordinates the tabs of this browser, without any
 * server, while the component is mounted.
 */
export function useBaton<Data = unknown, Activity = string>(
  ...options: [] | [Options]
): Connection<Data, Activity>;
/**
 * Provides a client that is connected to a relay while the component is
 * mounted. The hook doesn't connect while `url` is empty, or while you pass
 * `encrypt: undefined`.
 *
 * Components share one client if they have the same URL, `scope`, `device`,
 * `tab`, `encrypt` and user. Changing any of these creates a new client. The
 * client always uses the latest `token`, but reads the other options only once.
 */
export function useBaton<Data = unknown, Activity = string>(
  url: Url,
  options?: Options,
): Connection<Data, Activity>;
export function useBaton(url: Url, options?: Options): Connection;
export function useBaton(...given: [(Url | Options)?, Options?]): Connection {
  return useConnection(connect, given);
}
