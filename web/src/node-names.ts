/* Looks up the relays' names in Node.js, which caches none and runs only two
 * look-ups at once. With a slow name server, attempts to connect would queue
 * them faster than they end. So attempts share a look-up, and take the last
 * known addresses while it lasts. */
import { request as plain } from "node:http";
import { request as secure } from "node:https";

import { Resolver } from "./resolver.js";

const resolvers = new Map<string, Resolver>();

export function resolverOf(url: string): Resolver {
  const { host } = new URL(url);
  const resolver = resolvers.get(host) ?? new Resolver(url);
  resolvers.set(host, resolver);
  return resolver;
}

/** The prober's request. fetch() can't take the addresses of a slow name. */
export async function fetchHead(url: string, init: RequestInit) {
  const { protocol } = new URL(url);
  const resolver = resolverOf(url);
  // After an error, fetch() may still get there through a proxy.
  await resolver.ready();
  if (!resolver.slow) {
    return fetch(url, init);
  }
  const options = {
    method: "HEAD",
    signal: init.signal!,
    agent: false,
    lookup: resolver.lookup,
  };
  options.signal.throwIfAborted();
  return new Promise<{ status: number }>((resolve, reject) =>
    (protocol == "https:" ? secure : plain)(url, options, (answer) =>
      resolve({ status: answer.resume().statusCode! }),
    )
      .on("error", reject)
      .end(),
  );
}
