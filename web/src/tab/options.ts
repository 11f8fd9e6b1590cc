/* Checks the arguments of connect(). */
import { checkName, checkOptions, warn } from "../arguments.js";
import { failure } from "../errors.js";
import type { Options } from "../types.js";
import { INVALID } from "../wire/wire.js";
import { CAPABILITIES } from "./capabilities.js";

const NEEDS_URL = "connect() needs a relay's URL, such as wss://HOST";
export const NEEDS_TOKEN =
  "connect() needs the option `token`: text, or a function that returns it";

const OPTIONS =
  "token deviceKey offlineFor scope encrypt plainBackend capabilities features signal eligible lifecycle device tab queue transports worker webSocket";

export const hasToken = ({ token }: Options): boolean =>
  !!token && (typeof token == "string" || typeof token == "function");

/**
 * Accepts a path, and http: URLs, which older browsers refuse for a WebSocket.
 */
function socketUrl(url: string): string {
  try {
    return new URL(url, globalThis.location?.href).href.replace(/^http/, "ws");
  } catch {
    throw failure(INVALID, `connect() needs wss://HOST, not "${url}"`);
  }
}

export function socketUrls(given: string | string[]): string[] {
  const all = [given].flat();
  // A page would take these for paths. Beside a good URL, they only cost time.
  if (all.every((url) => url == null || `${url}`.startsWith("[object "))) {
    throw failure(INVALID, NEEDS_URL);
  }
  const urls = all.map(socketUrl);
  if (!all.every(Boolean)) {
    warn(urls, NEEDS_URL);
  }
  return urls;
}

export function checkConnectOptions(options: Options): void {
  const { capabilities, eligible, lifecycle, queue, transports } = options;
  const checkValue = (name: string, value: unknown, known: string) =>
    [value || []]
      .flat()
      .forEach((one) => checkName(options, `value of ${name}`, one, known));
  checkOptions(options, "connect()", options, OPTIONS);
  checkOptions(options, "capabilities", capabilities, CAPABILITIES);
  checkOptions(options, "eligible", eligible, "tab device");
  checkOptions(
    options,
    "lifecycle",
    lifecycle,
    "resignOnFreeze connectWhenHidden",
  );
  checkValue("queue", queue, "memory indexeddb");
  checkValue("transports", transports, "worker tab own");
  checkValue("eligible.device", eligible?.device, "true unless-battery-low");
  checkValue(
    "connectWhenHidden",
    lifecycle?.connectWhenHidden,
    "always desktop never",
  );
  // Without a token, a page still has its stored state and its other tabs.
  if (!hasToken(options)) {
    warn(options, NEEDS_TOKEN);
  }
}
