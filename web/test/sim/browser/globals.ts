/* The globals of a tab or worker. A library that needs another one fails with a
 * ReferenceError or finds it undefined: add it here. */
import { createHash } from "node:crypto";

import { ORIGIN, type Globals } from "../library.js";
import { START_MS, type Task } from "../scheduler.js";
import type { Browser } from "./browser.js";
import { SimBroadcastChannel, SimMessageChannel } from "./channels.js";
import { clone } from "./clone.js";
import {
  reportError,
  SimAbortController,
  SimAbortSignal,
  SimEvent,
  SimEventTarget,
} from "./events.js";
import { SimFactory } from "./idb-factory.js";
import { SimKeyRange } from "./idb-keys.js";
import { SimLockManager } from "./locks.js";
import { READY_STATES, SimWebSocket } from "./network.js";
import type { Realm } from "./realm.js";
import { SimSharedWorker } from "./shared-worker.js";

const LOCATION = new URL(ORIGIN);
const TIMED_OUT = new DOMException("The signal timed out", "TimeoutError");

type Callback = (...given: unknown[]) => void;

function time(browser: Browser, realm: Realm): Globals {
  const { scheduler } = realm;
  const began = scheduler.now;
  const now = () => Math.floor(START_MS + scheduler.now + browser.clockErrorMs);
  const timer =
    (repeats: boolean) =>
    (callback: Callback, ms?: number, ...given: unknown[]) =>
      realm.setTimer(() => callback(...given), ms, repeats);
  const clear = (id: number) => realm.clearTimer(id);
  const timeout = (ms: number) => {
    const controller = new SimAbortController();
    realm.setTimer(() => controller.abort(TIMED_OUT), ms);
    return controller.signal;
  };
  return {
    Date: new Proxy(Date, {
      construct: (_, [value = now()]) => new Date(value),
      get: (_, name): unknown =>
        name == "now" ? now : Reflect.get(Date, name),
    }),
    performance: { now: () => scheduler.now - began, timeOrigin: now() },
    setTimeout: timer(false),
    setInterval: timer(true),
    clearTimeout: clear,
    clearInterval: clear,
    queueMicrotask: (task: Task) => void Promise.resolve().then(task),
    AbortController: SimAbortController,
    AbortSignal: Object.assign(SimAbortSignal.bind(null), {
      timeout,
      any: SimAbortSignal.any,
      abort: SimAbortSignal.abort,
    }),
  };
}

function randomness(realm: Realm): Globals {
  const { random } = realm.scheduler;
  return {
    Math: Object.assign(Object.create(Math) as object, {
      random: () => random.between(0, 1),
    }),
    crypto: {
      getRandomValues(view: ArrayBufferView) {
        const bytes = new Uint8Array(
          view.buffer,
          view.byteOffset,
          view.byteLength,
        );
        bytes.forEach((_, i) => (bytes[i] = random.below(256)));
        return view;
      },
      randomUUID: () =>
        "xxxxxxxx-xxxx-4xxx-8xxx-xxxxxxxxxxxx".replace(/x/g, () =>
          random.below(16).toString(16),
        ),
      subtle: {
        digest(algorithm: string, data: Uint8Array) {
          const { buffer } = new Uint8Array(
            createHash(algorithm).update(data).digest(),
          );
          return new Promise((resolve) => realm.post(() => resolve(buffer)));
        },
      },
    },
  };
}

function communication(
  { network, channels, locks, lacksLocks, userAgent }: Browser,
  realm: Realm,
): Globals {
  return {
    MessageChannel: SimMessageChannel.bind(null, realm),
    BroadcastChannel: SimBroadcastChannel.bind(null, channels, realm),
    WebSocket: Object.assign(
      SimWebSocket.bind(null, network, realm),
      READY_STATES,
    ),
    fetch: (url: string | URL, init?: RequestInit) =>
      network.fetch(realm, String(url), init),
    navigator: {
      userAgent,
      locks: lacksLocks ? undefined : new SimLockManager(locks, realm),
      get onLine() {
        return network.state != "offline";
      },
      sendBeacon(url: string | URL, body: BodyInit) {
        network
          .fetch(realm, String(url), { body, keepalive: true })
          .catch(() => undefined);
        return true;
      },
    },
  };
}

/** Without `document`, the realm is a SharedWorker. */
export function globalsOf(
  browser: Browser,
  realm: Realm,
  document?: object,
): Globals {
  const { global, events, scheduler } = realm;
  const print = (...details: unknown[]) => {
    scheduler.log?.("app", realm.name, "console:", ...details);
    details.filter(isBug).forEach(reportError);
  };
  return {
    ...time(browser, realm),
    ...randomness(realm),
    ...communication(browser, realm),
    globalThis: global,
    self: global,
    location: LOCATION,
    isSecureContext: true,
    console: {
      error: print,
      warn: print,
      info: print,
      log: print,
      debug: print,
    },
    reportError,
    structuredClone: (value: unknown) => clone(value),
    Event: SimEvent,
    EventTarget: SimEventTarget,
    addEventListener: events.addEventListener.bind(events),
    removeEventListener: events.removeEventListener.bind(events),
    indexedDB: new SimFactory(browser.disk, realm),
    IDBKeyRange: SimKeyRange,
    document,
    window: document && global,
    localStorage: document && browser.localStorage.open(realm),
    SharedWorker:
      document && browser.hasSharedWorker
        ? SimSharedWorker.bind(null, browser, realm)
        : undefined,
    SharedWorkerGlobalScope: document
      ? undefined
      : { [Symbol.hasInstance]: (value: unknown) => value == global },
    close: () => document ?? scheduler.atEndOfTask(() => realm.end()),
  };
}

/** True for an error of the language, which no library reports on purpose. */
export const isBug = (error: unknown): boolean =>
  [TypeError, ReferenceError, RangeError].some((type) => error instanceof type);
