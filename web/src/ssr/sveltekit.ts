/* @baton/client on SvelteKit's server. The export conditions "svelte" and "node"
 * select this file, because nothing identifies that server at run time. */
import { connect as connectInNode } from "../node.js";
import { lacksUrl } from "../tab/options.js";
import type { Baton, Options } from "../types.js";
import { inertClient } from "./client.js";
import { wantsInertClient } from "./detect.js";

export { BatonError, NodeWebSocket } from "../node.js";

export async function connect(...given: unknown[]): Promise<Baton> {
  const hasUrl = !lacksUrl(given);
  const options = (given[hasUrl ? 1 : 0] ?? {}) as Options;
  // Vitest resolves imports in the same way, and an app's tests need real clients.
  const isFrameworkServer = !process.env.VITEST;
  const ssr = await wantsInertClient(options, { hasUrl, isFrameworkServer });
  if (typeof ssr == "object") {
    return inertClient(ssr);
  }
  return hasUrl
    ? connectInNode(given[0] as string | string[], { ...options, ssr })
    : connectInNode({ ...options, ssr });
}
