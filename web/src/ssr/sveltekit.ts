/* @baton/client on SvelteKit's server. The export conditions "svelte" and "node"
 * select this file, because nothing identifies that server at run time. */
import { connect as connectInNode } from "../node.js";
import { lacksUrl } from "../tab/options.js";
import type { Baton, Options } from "../types.js";
import { wantsInertClient } from "./detect.js";

export { BatonError, NodeWebSocket } from "../node.js";

async function withSsr(options: Options, hasUrl: boolean): Promise<Options> {
  // Vitest resolves imports in the same way, and an app's tests need real clients.
  const isFrameworkServer = !process.env.VITEST;
  const ssr = await wantsInertClient(options, { hasUrl, isFrameworkServer });
  return { ...options, ssr };
}

export async function connect(...given: unknown[]): Promise<Baton> {
  if (lacksUrl(given)) {
    return connectInNode(await withSsr(given[0] ?? {}, false));
  }
  const [url, options = {}] = given as [string | string[], Options?];
  return connectInNode(url, await withSsr(options, true));
}
