/* A browser with several tabs in one process: a SharedWorker with a real host,
 * Web Locks, storage and the page's events. All tabs share one document. */
import { afterEach, beforeEach, mock } from "node:test";
import { serialize } from "node:v8";

import { connect } from "../src/client.js";
import { Host } from "../src/host/host.js";
import type { HostPort, ToHost, ToTab } from "../src/host/protocol.js";
import type { Baton, Options } from "../src/types.js";
import { FakeIndexedDB } from "./indexeddb.js";
import { Relay, settle, useClock, type Outgoing } from "./kit.js";

export let relay: Relay;
export let storage: FakeIndexedDB;
export let page: EventTarget & { hidden: boolean };
/** The names of the locks that are held. */
export const locks = new Map<string, Promise<unknown>>();
/** All that the tabs and their worker have posted to each other. */
export const traffic = { messages: 0, bytes: 0 };
const stored = new Map<string, string>();
const tabs: Baton[] = [];
let host: Host | undefined;

function count(message: ToHost | ToTab): void {
  traffic.messages++;
  traffic.bytes += serialize(message).length;
}

class Worker {
  readonly port = {
    onmessage: null as ((event: { data: ToTab }) => void) | null,
    postMessage: (data: ToHost) => {
      count(data);
      setImmediate(() => this.#far.onmessage!({ data }));
    },
    close: () => undefined,
  };
  readonly #far: HostPort = {
    onmessage: null,
    postMessage: (message) => {
      count(message);
      const data = structuredClone(message);
      setImmediate(() => this.port.onmessage?.({ data }));
    },
  };

  constructor() {
    if (!host || host.isOver) {
      host = new Host(["ws://one"], "phone", relay.socket, true);
    }
    host.add(this.#far);
  }
}

function request(name: string, ...rest: unknown[]): Promise<unknown> {
  const done = Promise.resolve(locks.get(name)).then(rest.at(-1) as () => void);
  locks.set(name, done);
  return done.finally(() => locks.get(name) == done && locks.delete(name));
}

export function useDevice(): void {
  let globals: Record<string, unknown>;
  beforeEach(() => {
    useClock();
    relay = new Relay();
    relay.features = 255;
    page = Object.assign(new EventTarget(), { hidden: false });
    storage = new FakeIndexedDB();
    globals = {
      ...storage.globals,
      document: page,
      SharedWorker: Worker,
      WebSocket: class {},
      navigator: { locks: { request, query: settle } },
      addEventListener: page.addEventListener.bind(page),
      localStorage: {
        getItem: (key: string) => stored.get(key) ?? null,
        setItem: (key: string, value: string) => stored.set(key, value),
        removeItem: (key: string) => stored.delete(key),
      },
    };
    for (const [name, value] of Object.entries(globals)) {
      Object.defineProperty(globalThis, name, { value, configurable: true });
    }
  });
  afterEach(async () => {
    await Promise.all(tabs.splice(0).map((tab) => tab.close()));
    await settle();
    host?.stop();
    stored.clear();
    Object.keys(globals).forEach((name) =>
      Reflect.deleteProperty(globalThis, name),
    );
    mock.timers.reset();
  });
}

export async function openTab(options: Options = {}): Promise<Baton> {
  const own = { worker: "client.js", device: "phone", token: "t" };
  const tab = await connect("ws://one", { ...own, ...options });
  tabs.push(tab);
  await settle();
  return tab;
}

/** Joins the open tabs' host, for a test that plays a tab itself. */
export function addPort(port: HostPort): void {
  host!.add(port);
}

export async function say(...frames: Outgoing[]): Promise<void> {
  relay.line.say(...frames);
  await settle();
}
