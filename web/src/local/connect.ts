/* connect() without a URL. */
import { warn } from "../arguments.js";
import { failure } from "../errors.js";
import { inertClient } from "../ssr/client.js";
import { wantsInertClient } from "../ssr/detect.js";
import { checkConnectOptions, NEEDS_URL } from "../tab/options.js";
import type { Baton, Options } from "../types.js";
import { INVALID } from "../wire/wire.js";
import { LocalClient } from "./client.js";

const IDLE_OPTIONS = [
  "offlineFor",
  "plainBackend",
  "queue",
  "transports",
  "worker",
  "webSocket",
] as const;

function checkLocalOptions(options: Options): void {
  // An app with these expects a user, so its URL is missing by mistake.
  if ("token" in options || "url" in options || options.deviceKey) {
    throw failure(INVALID, `${NEEDS_URL}, as its first argument`);
  }
  if ("encrypt" in options && options.encrypt !== false) {
    const text =
      "`encrypt` needs a relay's URL: without one, state is stored as plaintext";
    throw failure(INVALID, text);
  }
  checkConnectOptions(options);
  for (const name of IDLE_OPTIONS.filter((one) => options[one])) {
    warn(options, `the option \`${name}\` has no effect without a relay's URL`);
  }
}

export async function connectLocally(given?: Options): Promise<Baton> {
  const options = given ?? {};
  if (given) {
    checkLocalOptions(given);
  }
  options.signal?.throwIfAborted();
  if (wantsInertClient(options) === true) {
    return inertClient();
  }
  const client = new LocalClient(options);
  await client.ready;
  options.signal?.throwIfAborted();
  return client;
}
