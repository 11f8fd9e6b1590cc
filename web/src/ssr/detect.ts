/* Tells server-side rendering (SSR) from a Node.js program that wants a client.
 *
 * SvelteKit and Next.js run a page's modules on the server, once for all
 * visitors. A working client there would show one visitor's writes to the next. */
import type { Options } from "../types.js";

function isNextServer(): boolean {
  try {
    // Next.js replaces exactly this expression in the code that it bundles.
    return !!process.env.NEXT_RUNTIME;
  } catch {
    return false; // a browser has no `process`
  }
}

/**
 * Returns true if connect() must return an inert client. A framework's server
 * may also connect to a relay on purpose, such as in an API route. Such a call
 * has a fixed identity, while a page asks a function for the visitor's token.
 */
export function wantsInertClient(
  { ssr, token, device }: Options,
  { hasUrl = false, isFrameworkServer = isNextServer() } = {},
): boolean {
  const hasIdentity = (token && typeof token == "string") || device;
  return ssr ?? (isFrameworkServer && !(hasUrl && hasIdentity));
}
