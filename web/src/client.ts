/* @baton/client. This file is the page's library. The page also starts it as a
 * SharedWorker, which then hosts the device's connection. */
import { Host } from "./host/host.js";
import { failure } from "./tab/requests.js";
import { randomName } from "./tab/session.js";
import {
  inExtension,
  needsFallback,
  openFallback,
  ownDevice,
} from "./storage/storage.js";
import { Tab } from "./tab/tab.js";
import { TALK, type HostPort } from "./host/talk.js";
import type { Baton, Options, WebSocketClass } from "./types.js";
import { INVALID } from "./wire/wire.js";

export type * from "./types.js";

interface WorkerScope {
  SharedWorkerGlobalScope?: unknown;
  name: string;
  onconnect: (event: MessageEvent) => unknown;
}
const scope = globalThis as unknown as WorkerScope;
const hosts =
  !!scope.SharedWorkerGlobalScope && scope.name.startsWith(`["${TALK}"`);

/**
 * This file's URL; empty if it was bundled into an app, because the worker
 * would then run the app.
 */
const ownFile = (): string =>
  /client\.js/.test(import.meta.url) ? import.meta.url : "";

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

/**
 * Resolves when a relay has welcomed this tab, or after 5 s; the library keeps
 * trying by itself. Rejects if a relay refuses for good, or `signal` aborts.
 */
export async function connect(
  url: string | string[],
  options: Options = {},
): Promise<Baton> {
  if (hosts) {
    // an app that runs in our worker stops here: it's no tab
    return new Promise(() => {});
  }
  const { webSocket, signal, transports = ["worker", "tab", "own"] } = options;
  const urls = [url].flat().map(socketUrl);
  if (needsFallback()) {
    await openFallback(randomName());
  }
  const device = options.device ?? ownDevice(randomName());
  const Chosen = options.deviceKey
    ? await (await import("./trust/trust.js")).keyed(Tab, options, device)
    : Tab;
  signal?.throwIfAborted();
  const tab = new Chosen(options, {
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
    await tab.start();
    signal?.throwIfAborted();
  } catch (error) {
    await tab.close();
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
