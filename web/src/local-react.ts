/* @baton/client/local/react: the same hooks among the tabs of one browser. It
 * has no network code. */
"use client";
import { connect } from "./local-client.js";
import type { Connect } from "./react/clients.js";
import { useConnection, type Connection } from "./react/hooks.js";
import type { LocalOptions } from "./types.js";

export { BatonError } from "./local-client.js";
export {
  useLeader,
  useMessages,
  usePresence,
  useSharedState,
  type Connection,
  type SetShared,
} from "./react/hooks.js";

/**
 * Provides a client that coordinates the tabs of this browser, without any
 * server, while the component is mounted.
 *
 * Components that pass the same `scope`, `device` and `tab` share one client.
 * The other options are read only when that client is created.
 */
export function useBaton<Data = unknown, Activity = string>(
  ...options: [] | [LocalOptions]
): Connection<Data, Activity>;
// ReturnType<> takes the last signature, and would ignore the defaults above.
export function useBaton(...options: [] | [LocalOptions]): Connection;
export function useBaton(...given: [LocalOptions?]): Connection {
  return useConnection(connect as Connect, given);
}
