/* @baton/client/local: the same calls among the tabs of one browser. It has no
 * network code. */
import { failure } from "./errors.js";
import { connectLocally } from "./local/connect.js";
import { lacksUrl } from "./tab/options.js";
import type { Baton, LocalOptions } from "./types.js";
import { INVALID } from "./wire/wire.js";

export { BatonError } from "./errors.js";
export type * from "./types.js";

/**
 * Creates a client that coordinates the tabs of this browser, without any
 * server. To use a relay, import connect() from "@baton/client" instead.
 */
export function connect<Data = unknown, Activity = string>(
  options?: LocalOptions,
): Promise<Baton<Data, Activity>>;
// ReturnType<> takes the last signature, and would ignore the defaults above.
export function connect(options?: LocalOptions): Promise<Baton>;
export async function connect(...given: unknown[]): Promise<Baton> {
  if (!lacksUrl(given)) {
    const text =
      'this connect() takes no URL: for a relay, import "@baton/client"';
    throw failure(INVALID, text);
  }
  return connectLocally(given[0]);
}
