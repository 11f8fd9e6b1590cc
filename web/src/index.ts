/* @baton/client for bundlers. Vite, webpack, Turbopack and Parcel recognise the
 * URL below, and copy the worker's file into the app. */
import { connect as connectAnywhere } from "./client.js";
import { lacksUrl, urlAndOptions } from "./tab/options.js";
import type { Baton } from "./types.js";

export { BatonError } from "./client.js";
export type * from "./types.js";

let said = false;

/** A worker must come from the page's own origin. */
function workerUrl(): string {
  try {
    const copied = new URL("./baton-worker.js", import.meta.url);
    // Turbopack puts an object there that has only a path, and no origin.
    const { href, origin } = new URL(copied.href, location.href);
    return origin == location.origin ? href : "";
  } catch {
    return ""; // this bundle has no import.meta
  }
}

function explain(worker: string | URL): void {
  const why = worker
    ? `${String(worker)} didn't start: the bundler hasn't copied it, or the page's policy forbids it`
    : "The library's files aren't on the page's origin";
  console.warn(
    `Baton runs without its SharedWorker, so a new leader takes a little longer when a tab closes. ${why}. ` +
      'Serve @baton/client/baton-worker.js yourself, and give its URL as the option "worker"; or set transports: ["tab", "own"].',
  );
}

export const connect: typeof connectAnywhere = async (
  ...given: unknown[]
): Promise<Baton> => {
  if (lacksUrl(given)) {
    return connectAnywhere(...given);
  }
  const [url, options] = urlAndOptions(given);
  const { worker = workerUrl(), transports, webSocket } = options;
  const baton = await connectAnywhere(url, { ...options, worker });
  const wanted = !webSocket && (transports?.[0] ?? "worker") == "worker";
  // An extension's pages share its service worker's connection instead.
  if (wanted && globalThis.SharedWorker && /^http/.test(location.protocol)) {
    baton.on("status", ({ transport }) => {
      if (transport != "worker" && !said) {
        said = true;
        explain(worker);
      }
    });
  }
  return baton;
};
