/* @baton/client. This file is the page's library. The page also starts it as a
 * SharedWorker, which then hosts the device's connection.
 *
 * messages/messages.ts has a map of the files that a message passes, from
 * send() to another tab's listener. Start reading there. */
import { hostReleasedTabs } from "./host/released.js";
import { Host } from "./host/host.js";
import { connectLocally } from "./local/connect.js";
import { warn } from "./arguments.js";
import { randomName } from "./bytes.js";
import type { BatonError } from "./errors.js";
import {
  checkConnectOptions,
  hasToken,
  lacksUrl,
  NEEDS_TOKEN,
  socketUrls,
  urlAndOptions,
} from "./tab/options.js";
import { inertClient } from "./ssr/client.js";
import { wantsInertClient } from "./ssr/detect.js";
import { inExtension, Records } from "./storage/records.js";
import { Prover } from "./trust/trust.js";
import { Tab } from "./tab/tab.js";
import { PROTOCOL, type HostPort } from "./host/protocol.js";
import type { Baton, LocalOptions, Options, WebSocketClass } from "./types.js";
import { CLOSE_TOKEN } from "./wire/wire.js";

export { BatonError } from "./errors.js";
export type * from "./types.js";

interface WorkerScope {
  SharedWorkerGlobalScope?: unknown;
  name: string;
  onconnect: (event: MessageEvent) => unknown;
}
const scope = globalThis as unknown as WorkerScope;
const hosts =
  !!scope.SharedWorkerGlobalScope && scope.name.startsWith(`["${PROTOCOL}"`);
const hostsReleased = hostReleasedTabs();

/**
 * This file's URL; empty if it was bundled into an app, because the worker
 * would then run the app.
 */
const ownFile = (): string =>
  /client\.js/.test(import.meta.url) ? import.meta.url : "";

/**
 * Creates a client that coordinates the tabs of this browser, without any
 * server. To include the user's other devices, pass a relay URL and a token.
 */
export function connect<Data = unknown, Activity = string>(
  options?: LocalOptions,
): Promise<Baton<Data, Activity>>;
/**
 * Creates a client that coordinates all of the user's tabs and devices through
 * a relay. Pass the relay's URL, or a list of URLs, and a `token`.
 *
 * Resolves when a relay has accepted this tab, or after 5 seconds at the
 * latest. An unreachable relay isn't an error, because the library keeps
 * reconnecting. Rejects if the relay refuses the client, or if `signal` aborts.
 */
export function connect<Data = unknown, Activity = string>(
  url: string | string[],
  options?: Options,
): Promise<Baton<Data, Activity>>;
// ReturnType<> takes the last signature, and would ignore the defaults above.
export function connect(
  url: string | string[],
  options?: Options,
): Promise<Baton>;
export async function connect(...given: unknown[]): Promise<Baton> {
  if (hosts || hostsReleased) {
    // an app that runs in our worker stops here: it's no tab
    return new Promise(() => {});
  }
  if (lacksUrl(given)) {
    return connectLocally(given[0]);
  }
  const [url, options] = urlAndOptions(given);
  const asked = wantsInertClient(options, { hasUrl: true });
  const verdict = asked && (await asked);
  if (verdict) {
    return inertClient(verdict === true ? undefined : verdict);
  }
  const { webSocket, signal, transports = ["worker", "tab", "own"] } = options;
  const urls = socketUrls(url);
  checkConnectOptions(options);
  // Without a token, a page still has its stored state and its other tabs.
  if (!hasToken(options)) {
    warn(options, NEEDS_TOKEN);
  }
  const calledAt = performance.now();
  const records = await Records.open();
  const device = options.device ?? records.defaultDevice;
  const prover = options.deviceKey
    ? await Prover.of(options.deviceKey, device)
    : undefined;
  signal?.throwIfAborted();
  const tab = new Tab(options, {
    records,
    prover,
    name: "",
    urls,
    device,
    tab: options.tab ?? randomName(),
    transports: webSocket ? ["own"] : transports,
    // An extension's service worker can't reach a SharedWorker.
    worker: inExtension() ? "" : (options.worker ?? ownFile()),
    webSocket: webSocket ?? (WebSocket as unknown as WebSocketClass),
  });
  try {
    await tab.start(calledAt);
    signal?.throwIfAborted();
  } catch (error) {
    await tab.close();
    if (!hasToken(options) && (error as BatonError)?.code == CLOSE_TOKEN) {
      (error as BatonError).message = NEEDS_TOKEN;
    }
    throw error;
  }
  return tab;
}

if (hosts) {
  const [, device, , ...urls] = JSON.parse(scope.name) as string[];
  const socket = WebSocket as unknown as WebSocketClass;
  let host: Host | undefined;
  const lock = `${scope.name}/${randomName()}`;
  const held = new Promise<boolean>((go) => {
    navigator.locks
      .request(lock, () => new Promise(() => go(true)))
      .catch(() => go(false));
  }).catch(() => false); // there are no Web Locks
  scope.onconnect = async ({ ports }) => {
    const port = ports[0] as HostPort;
    if (await held) {
      port.postMessage({ lock });
    }
    if (!host || host.isOver) {
      host = new Host(urls, device, socket, true);
    }
    host.add(port);
  };
}
