/* A hidden page's own timers are late, so here they don't run at all. A
 * worker's timers end its right in time. */
import assert from "node:assert/strict";
import { resolveObjectURL } from "node:buffer";
import { afterEach, beforeEach, mock, test } from "node:test";
import { createContext, runInContext } from "node:vm";

import { connect } from "../../src/client.js";
import { Host } from "../../src/host/host.js";
import type { HostPort, ToHost, ToTab } from "../../src/host/protocol.js";
import type { Baton, Options, Term } from "../../src/types.js";
import { pass, Relay, settle, useClock } from "../kit.js";

const RIGHT_MS = 3000;
const page = Object.assign(new EventTarget(), {
  hidden: false,
  visibilityState: "visible",
});
const batons: Baton[] = [];

/** Defines a global as in a browser, until the test ends. */
const define = (name: string, value: unknown): void =>
  void Object.defineProperty(globalThis, name, { value, configurable: true });

function hide(): void {
  Object.assign(page, { hidden: true, visibilityState: "hidden" });
  page.dispatchEvent(new Event("visibilitychange"));
}

beforeEach(() => {
  useClock();
  Object.assign(page, { hidden: false, visibilityState: "visible" });
  define("document", page);
});
afterEach(async () => {
  await Promise.all(batons.splice(0).map((baton) => baton.close()));
  for (const name of ["document", "Worker", "SharedWorker", "WebSocket"]) {
    Reflect.deleteProperty(globalThis, name);
  }
  mock.timers.reset();
});

/** Runs the given script with timers that only `ring` fires. */
class PageWorker {
  static readonly timers = new Map<number, { at: number; act: () => void }>();
  static #ids = 0;
  onmessage?: (event: { data: unknown }) => void;
  readonly #scope = createContext({
    postMessage: (data: unknown) => this.onmessage?.({ data }),
    clearTimeout: (id: number) => PageWorker.timers.delete(id),
    setTimeout: (
      act: (...data: unknown[]) => void,
      ms: number,
      ...data: []
    ) => {
      const at = Date.now() + ms;
      PageWorker.timers.set(++PageWorker.#ids, { at, act: () => act(...data) });
      return PageWorker.#ids;
    },
  }) as { onmessage?: (event: { data: unknown }) => void };
  readonly #started: Promise<unknown>;

  constructor(url: string) {
    this.#started = resolveObjectURL(url)!
      .text()
      .then((script) => runInContext(script, this.#scope) as unknown);
  }

  postMessage(data: unknown): void {
    void this.#started.then(() => this.#scope.onmessage?.({ data }));
  }

  static ring(): void {
    for (const [id, { at, act }] of [...this.timers]) {
      if (at <= Date.now() && this.timers.delete(id)) {
        act();
      }
    }
  }
}

// This must be the first test, because after a worker's alarm has rung, the
// library relies on it.
test("without a worker, a hidden leader continues while the relay pings", async () => {
  const relay = new Relay();
  const baton = await relay.connect();
  batons.push(baton);
  const terms: Term[] = [];
  baton.lead("user", (term) => void terms.push(term));
  relay.ping();
  await settle();
  relay.grant(2, 7, 2500);
  await settle();
  hide();
  await settle();
  // The relay must allow for late timers, even if it pings often.
  assert.ok(relay.line.last("update")!.late);
  for (let round = 0; round < 5; round++) {
    // The default of relays: each ping gives 2,500 ms from its sending time.
    mock.timers.setTime(Date.now() + 1500);
    relay.ping(4000);
    await settle();
  }
  assert.equal(terms.length, 1);
  mock.timers.setTime(Date.now() + 2500);
  relay.ping(9000); // it slept, so another tab may have led
  await settle();
  assert.deepEqual(
    terms.map(({ signal }) => signal.aborted),
    [true, false],
  );
});

test("each connection of a page has its own alarm", async () => {
  define("Worker", PageWorker);
  const terms: Term[] = [];
  const relays = [new Relay(), new Relay()];
  for (const relay of relays) {
    const baton = await relay.connect();
    batons.push(baton);
    baton.lead("user", (term) => void terms.push(term));
    await settle();
    relay.grant(2, 7, RIGHT_MS);
    await settle();
  }
  hide();
  await settle();
  mock.timers.setTime(Date.now() + RIGHT_MS - 1);
  PageWorker.ring();
  await settle();
  assert.deepEqual(
    terms.map(({ signal }) => signal.aborted),
    [true, true],
  );
});

/** The host's side of a SharedWorker, controlled by the test. */
class SharedHost {
  static readonly heard: ToHost[] = [];
  static tell: (data: ToTab) => void;
  readonly port = {
    onmessage: undefined as ((event: { data: ToTab }) => void) | undefined,
    postMessage: (message: ToHost) => void SharedHost.heard.push(message),
    close: () => undefined,
  };
  constructor() {
    SharedHost.tell = (data) => this.port.onmessage?.({ data });
  }
}

/** Returns the terms of a tab that leads the user through a SharedWorker. */
async function leadByWorker(lifecycle?: Options["lifecycle"]): Promise<Term[]> {
  define("SharedWorker", SharedHost);
  define("WebSocket", class {});
  const connecting = connect("ws://one", { worker: "client.js", lifecycle });
  await settle();
  const roles = { device_role: 2, group_role: 2 };
  SharedHost.tell({
    frame: {
      state: {
        tab: 1,
        session: 5,
        ...roles,
        resumed: false,
        slot: false,
        has_failover: false,
      },
    },
  });
  const baton = await connecting;
  batons.push(baton);
  const terms: Term[] = [];
  baton.lead("user", (term) => void terms.push(term));
  const grant = { tab: 1, level: 2, epoch: 7, right_ms: RIGHT_MS, echoes: 0 };
  SharedHost.tell({
    frame: { grant: { ...grant, idle: false, state: new Uint8Array() } },
  });
  assert.equal(terms.length, 1);
  return terms;
}

test("a page hidden just as the network fails is woken by the worker", async () => {
  const [{ signal }] = await leadByWorker();
  hide();
  const alarm = SharedHost.heard.findLast((message) => message.alarm)?.alarm;
  assert.ok(alarm && alarm < RIGHT_MS, `${alarm}`);
  mock.timers.setTime(Date.now() + alarm);
  SharedHost.tell({});
  assert.equal(signal.aborted, true);
});

test("another tab's pings don't prolong the right of a hidden tab that may not connect", async () => {
  const [{ signal }] = await leadByWorker({ connectWhenHidden: "never" });
  hide();
  SharedHost.tell({ rollCall: true });
  const ping = {
    seq: 2,
    echoes: 0,
    right_ms: 9 * RIGHT_MS,
    rtt_ms: 0,
    next_ms: 1000,
  };
  SharedHost.tell({ frame: { ping } });
  mock.timers.setTime(Date.now() + RIGHT_MS);
  SharedHost.tell({});
  assert.equal(signal.aborted, true);
});

test("the worker wakes a tab once, even after many requests", async () => {
  const host = new Host(["ws://one"], "phone", new Relay().socket, true);
  let woken = 0;
  const port: HostPort = { onmessage: null, postMessage: () => void woken++ };
  host.add(port);
  woken = 0;
  for (let n = 0; n < 10; n++) {
    port.onmessage!({ data: { alarm: RIGHT_MS } });
  }
  await pass(2 * RIGHT_MS);
  assert.equal(woken, 1);
  host.stop();
});

test("a page that lost its session while hidden gets a new one when it's visible", async () => {
  const relay = new Relay();
  const lifecycle = { connectWhenHidden: "never" } as const;
  batons.push(await relay.connect({ lifecycle }));
  await settle();
  hide();
  const none = { session: 0, device_role: 0, group_role: 0, resumed: false };
  relay.line.say({ state: { tab: 1, ...none }, status: 5, message: "it hung" });
  await pass(20_000);
  assert.equal(relay.line.last("open"), undefined);
  Object.assign(page, { hidden: false, visibilityState: "visible" });
  page.dispatchEvent(new Event("visibilitychange"));
  await settle();
  assert.equal(relay.line.last("open")?.tab, 1);
});
