/* Checks the arguments of connect(). */
import { checkName, checkOptions, warn } from "../arguments.js";
import { failure } from "../errors.js";
import type { Options } from "../types.js";
import { INVALID } from "../wire/wire.js";
import { CAPABILITIES } from "./capabilities.js";

export const NEEDS_URL = "connect() needs a relay's URL, such as wss://HOST";
export const NEEDS_TOKEN =
  "connect() needs the option `token`: text, or a function that returns it";

const FAILOVER_MIN_MS = 5_000;
const FAILOVER_MAX_MS = 120_000;

const OPTIONS =
  "token deviceKey offlineFor scope encrypt plainBackend capabilities features signal wait ssr eligible failover lifecycle device tab queue transports worker webSocket";

/**
 * True for the arguments of connect() and connect(options). A URL that is
 * undefined by mistake has options after it.
 */
export const lacksUrl = (given: unknown[]): given is [Options?] =>
  given[1] === undefined &&
  (given[0] === undefined || String(given[0]) == "[object Object]");

export const urlAndOptions = (
  given: unknown[],
): [string | string[], Options] => [
  given[0] as string | string[],
  given[1] ?? {},
];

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
  const { failover = FAILOVER_MIN_MS } = options;
  if (!(failover >= FAILOVER_MIN_MS && failover <= FAILOVER_MAX_MS)) {
    throw failure(
      INVALID,
      `failover needs ${FAILOVER_MIN_MS} to ${FAILOVER_MAX_MS} ms`,
    );
  }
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
}
