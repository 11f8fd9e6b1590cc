/* Connects a tab to the host of its device's connection, by the first way that
 * works:
 *
 *    worker  a SharedWorker, which lives as long as any tab and never freezes
 *    tab     the tab that holds a Web Lock hosts the others, over a
 *            BroadcastChannel
 *    own     each tab has its own connection
 *
 * After each change of the host, the tab gets a roll call and introduces itself. */
import { Host } from "../host/host.js";
import {
  isData,
  type HostPort,
  type ToHost,
  type ToTab,
} from "../host/protocol.js";
import { TabHost } from "../host/tab-host.js";
import type { Records } from "../storage/records.js";
import type { Prover } from "../trust/trust.js";
import type { Core } from "./core.js";
import { inMicrotask } from "./task.js";
import type { Scope, Transport, WebSocketClass } from "../types.js";

/* a busy machine may take this long to start a worker */
const WORKER_MS = 10_000;
/* Without Web Locks, a tab asks a quiet worker for a sign of life this often. */
const PROBE_MS = 1_000;
/* The answer to a single probe may still wait behind a long task of this page. */
const PROBES_MAX = 4;
/* Stands for the lost lock of a worker that has none. */
const NO_LOCK = "none";
/* Firefox connects new ports to a worker that has crashed, and never answers. */
const RESTARTS = !/Firefox/.test(globalThis.navigator?.userAgent);

export interface LinkOptions {
  /**
   * Identifies the tabs that share a host. The worker gets it as its name and
   * reads the relays' addresses from it. The session sets it.
   */
  name: string;
  urls: string[];
  device: string;
  tab: string;
  transports: Transport[];
  worker: string | URL;
  webSocket: WebSocketClass;
  records: Records;
  /** With the option deviceKey. */
  prover?: Prover;
  /** Index of the address that the last host was connected to, if known. */
  at?: number;
  /** A contender's slot. */
  slot?: string;
  /** That slot is a named role, of the device or of the user or room. */
  per?: Scope;
  /** For a tab in a room: the room's name. */
  room?: string;
  /** For these two: the page's tab, and the way to the host through it. */
  page?: Core;
  connect?: typeof connectHost;
}
export type Receive = (message: ToTab) => void;

export interface Link {
  transport: Transport;
  /** True: the host is in this page, and couldn't send this goodbye. */
  post(message: ToHost): boolean | void;
  close(): void;
}
export type Way = Omit<Link, "transport">;

/** A host in this tab; other tabs may join it. */
export interface Hosting extends Way {
  add(port: HostPort): void;
}

/**
 * Messages to the host are delivered immediately, because a freezing page
 * can't wait. Messages from it arrive one by one, as from a worker, so that each
 * is fully handled before the next. The relay's data needs no copy, and if nothing
 * waits before it, the task of its socket will do.
 */
function hostHere(o: LinkOptions, receive: Receive, shared: boolean): Hosting {
  const host = new Host(o.urls, o.device, o.webSocket, shared, o.at);
  const { port1, port2 } = new MessageChannel();
  const uncopied: ToTab[] = [];
  let waiting = 0;
  const take = (copy?: ToTab | null) => {
    waiting--;
    if (port2.onmessage) {
      receive(copy ?? uncopied.shift()!);
    }
  };
  port2.onmessage = ({ data }: { data: ToTab | null }) => take(data);
  const port: HostPort = {
    onmessage: null,
    postMessage: (message) => {
      if (!isData(message)) {
        port1.postMessage(message);
      } else {
        uncopied.push(message);
        if (waiting) {
          port1.postMessage(null);
        } else {
          inMicrotask(take);
        }
      }
      waiting++;
    },
  };
  host.add(port);
  return {
    post: (data) => port.onmessage!({ data }),
    add: (guest) => void host.add(guest),
    close: () => {
      host.stop();
      port2.onmessage = null;
      port2.close();
    },
  };
}

/**
 * `lost`: the lock of the worker that seemed to have crashed. If that worker
 * answers again, it has other Web Locks than this page, as after Clear-Site-Data.
 * Each would take the other for dead, so the tab needs another way.
 */
function worker(
  o: LinkOptions,
  receive: Receive,
  fail: (lost?: string) => void,
  lost?: string,
): Way {
  const shared = new SharedWorker(o.worker, { type: "module", name: o.name });
  const { port } = shared;
  const timer = setTimeout(() => fail(), WORKER_MS);
  let lock: string | undefined;
  let gone: AbortController | undefined;
  let isUnlocked = false;
  // The worker lives in the process of some tab and dies if that crashes. Only
  // the lost lock reveals this. Chrome doesn't freeze a page that waits for a
  // lock, so a tab that has given its own back only looks now and then.
  const look = (how: LockOptions) => {
    if (lock) {
      navigator.locks
        .request(lock, how, (free) => free && fail(RESTARTS ? lock : undefined))
        .catch(() => undefined);
    }
  };
  const watch = () => {
    gone?.abort();
    gone = new AbortController();
    if (!isUnlocked) {
      look({ signal: gone.signal });
    }
  };
  /** The probe periods since the worker's last message. */
  let quiet = -Infinity;
  const probe = () => {
    if (++quiet > PROBES_MAX + 1) {
      fail(RESTARTS ? NO_LOCK : undefined);
    } else if (quiet > 1) {
      port.postMessage({ alarm: 1 } satisfies ToHost);
    }
  };
  const poll = globalThis.navigator?.locks
    ? setInterval(() => look({ ifAvailable: true }), WORKER_MS)
    : setInterval(probe, PROBE_MS);
  shared.onerror = () => fail();
  port.onmessage = ({ data }: { data: ToTab }) => {
    clearTimeout(timer);
    quiet = 0;
    if (lost && data.lock == lost) {
      port.postMessage({ bye: { frozen: false } } satisfies ToHost);
      return fail();
    }
    if (data.lock) {
      lock = data.lock;
      watch();
    }
    receive(data);
  };
  return {
    post: (message) => {
      if (message.lock != undefined) {
        isUnlocked = !message.lock;
        watch();
      }
      port.postMessage(message);
    },
    close: () => {
      clearTimeout(timer);
      clearInterval(poll);
      gone?.abort();
      shared.onerror = port.onmessage = null;
      port.close();
    },
  };
}

/** Falls back to the next way if one fails, also if a worker doesn't start. */
export function connectHost(o: LinkOptions, receive: Receive): Link {
  const left = o.transports.filter((way) => way != "worker" || o.worker);
  const link: Link = { transport: "own", post: () => {}, close: () => {} };
  let turn = 0;
  const next = (lost?: string) => {
    link.close();
    const transport = lost ? link.transport : (left.shift() ?? "own");
    const mine = ++turn;
    link.transport = transport;
    const onMessage: Receive = (message) => {
      if (turn == mine) {
        o.at = message.at ?? o.at;
        receive(message);
      }
    };
    const fail = (lock?: string) => {
      if (!lock && transport == "worker") {
        o.worker = ""; // a page's policy would report each further attempt
      }
      next(lock);
    };
    try {
      let way: Way;
      if (transport == "worker") {
        way = worker(o, onMessage, fail, lost);
      } else if (transport == "tab") {
        way = new TabHost(o, onMessage, fail, () =>
          hostHere(o, onMessage, true),
        );
      } else {
        way = hostHere(o, onMessage, false);
      }
      link.post = (message) => way.post(message);
      link.close = () => way.close();
    } catch {
      fail(); // not supported by this browser, or not for this origin
      return;
    }
    queueMicrotask(() => onMessage({ rollCall: true }));
  };
  next();
  return link;
}
