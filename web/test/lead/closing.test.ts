/* A closing leader's state reaches the relay, also if the browser ends the
 * worker with the page, or reports the page's end before its messages. */
import assert from "node:assert/strict";
import { afterEach, beforeEach, mock, test } from "node:test";

import { decode } from "../../src/wire/codec.js";
import { Host } from "../../src/host/host.js";
import { BYE_MS, CLOSING_WAITS } from "../../src/host/limits.js";
import type { HostPort, Will, ToHost } from "../../src/host/protocol.js";
import type { Term } from "../../src/types.js";
import { LEVEL_GROUP } from "../../src/wire/wire.js";
import { openTab, page, relay, useDevice } from "../device.js";
import { pass, settle, type Incoming } from "../kit.js";

useDevice();

let posts: { url: string; keepalive?: boolean; frame: Incoming }[];
beforeEach(() => {
  posts = [];
  mock.method(globalThis, "fetch", (url: URL, how: RequestInit) => {
    const frame = decode("TabFrame", how.body as Uint8Array);
    posts.push({ url: url.href, keepalive: how.keepalive, frame });
    return Promise.resolve(new Response());
  });
});
afterEach(() => mock.restoreAll());

function fire(type: string, more = {}): void {
  const event = Object.assign(new Event(type), more);
  Object.assign(globalThis, { event });
  page.dispatchEvent(event);
  Reflect.deleteProperty(globalThis, "event");
}

async function lead() {
  const baton = await openTab();
  let term!: Term;
  baton.lead("user", (got) => void (term = got));
  await settle();
  relay.grant(LEVEL_GROUP, 7);
  relay.ping(5000);
  await settle();
  term.state = "half done";
  return { baton, term };
}

const stateOf = ({ leave }: Incoming) => new TextDecoder().decode(leave!.state);

test("a device's last page also says its goodbye by HTTP, once", async () => {
  const { term } = await lead();
  const [open] = relay.line.last("hello")!.tabs;
  term.signal.addEventListener("abort", () => (term.state = "done"));
  fire("beforeunload");
  assert.equal(posts.length, 0, "the user may stay");
  fire("pagehide");
  const [{ url, keepalive, frame }, ...more] = posts;
  assert.deepEqual([url, keepalive, more], ["http://one/?leave", true, []]);
  const { token, device, tabs } = frame.hello!;
  assert.deepEqual([token, device], ["t", "phone"]);
  assert.deepEqual([tabs[0].session, tabs[0].secret], [101, open.secret]);
  assert.equal(stateOf(frame), '{"user":"done"}');
});

test("it doesn't while another page keeps the connection", async () => {
  await lead();
  await openTab();
  relay.ping(5000);
  await settle();
  fire("pagehide");
  assert.deepEqual(posts, []);
});

test("it doesn't for the back-forward cache, or for close()", async () => {
  const { baton } = await lead();
  fire("pagehide", { persisted: true });
  await baton.close();
  fire("pagehide");
  assert.deepEqual(posts, []);
});

test("the host stops waiting for a cached page's lock before that page's goodbye", async () => {
  const waits: AbortSignal[] = [];
  const request = (name: string, how: LockOptions | (() => unknown)) => {
    if (typeof how == "function") {
      return Promise.resolve().then(how);
    }
    if (how.signal && name.startsWith("baton-tab/")) {
      waits.push(how.signal);
    }
    return new Promise(() => {});
  };
  Object.assign(navigator, { locks: { request, query: settle } });
  const { term } = await lead();
  const waiting = () => waits.filter(({ aborted }) => !aborted).length;
  assert.equal(waiting(), 1);
  let atTheEnd;
  // This runs once the host has the messages that were posted before it.
  term.signal.onabort = () => setImmediate(() => (atTheEnd = waiting()));
  fire("pagehide", { persisted: true });
  await settle();
  assert.equal(atTheEnd, 0);
  assert.equal(
    stateOf({ leave: relay.line.last("leave") }),
    '{"user":"half done"}',
  );
});

/** A host with a tab whose locks and messages the test moves. */
async function hostWithTab() {
  const tab = { ring: () => {}, end: () => {} };
  const request = (name: string, ...rest: unknown[]) =>
    new Promise((resolve, reject) => {
      if (name == "lock") {
        tab.end = () => resolve((rest.at(-1) as () => unknown)());
      } else {
        tab.ring = () => reject(new Error("stolen"));
      }
    });
  Object.assign(navigator, { locks: { request, query: settle } });
  const port: HostPort = { onmessage: null, postMessage: () => {} };
  const post = (data: ToHost) => port.onmessage!({ data });
  const host = new Host(["ws://one"], "phone", relay.socket, true);
  host.add(port);
  const open = { tab: 0, name: "a", capabilities: [], observer: false };
  const secret = new Uint8Array(16);
  post({ lock: "lock", open: { ...open, session: 0, secret } });
  post({ token: "t" });
  await settle();
  return { host, tab, post };
}

test("a goodbye that was sent isn't left to the next host", async () => {
  const { host, post } = await hostWithTab();
  const told: Will[][] = [];
  host.add({
    onmessage: null,
    postMessage: ({ wills }) => wills && told.push(wills),
  });
  relay.grant(LEVEL_GROUP, 7);
  await settle();
  post({ deposit: { frozen: false } });
  post({ wills: told.at(-1) }); // as each tab returns it
  post({ bye: { frozen: false } });
  assert.deepEqual([told.at(-2)!.length, told.at(-1)], [1, []]);
  host.stop();
});

async function end(tab: { end(): void }): Promise<void> {
  tab.end();
  await settle();
  await settle();
}

test("a crash is reported without a timer", async () => {
  const { tab } = await hostWithTab();
  await end(tab);
  assert.ok(relay.line.last("leave")!.crashed);
});

test("the host waits for a state that a tab has announced", async () => {
  const { tab, post } = await hostWithTab();
  tab.ring();
  await end(tab);
  await pass((CLOSING_WAITS / 2) * BYE_MS, BYE_MS);
  assert.equal(relay.line.last("leave"), undefined);
  const state = new TextEncoder().encode("late");
  post({ deposit: { frozen: false, state } });
  await pass(2 * BYE_MS, BYE_MS);
  assert.equal(stateOf({ leave: relay.line.last("leave") }), "late");
});

test("that wait has an end", async () => {
  const { tab } = await hostWithTab();
  tab.ring();
  await end(tab);
  await pass((CLOSING_WAITS + 1) * BYE_MS, BYE_MS);
  assert.ok(!relay.line.last("leave")!.crashed);
});

/** The goodbyes of a page with a token and a state of those lengths. */
async function closeWith(token: number, state: number) {
  const baton = await openTab({ token: "t".repeat(token) });
  baton.lead("user", (term) => void (term.state = "s".repeat(state)));
  await settle();
  relay.grant(LEVEL_GROUP, 7);
  relay.ping(5000);
  await settle();
  fire("pagehide");
  await settle();
  return posts.map(({ keepalive, frame }) => [
    keepalive,
    frame.hello!.token.length,
    stateOf(frame).length > state,
  ]);
}

for (const [token, state, fits] of [
  [300, 64_900, true],
  [800, 64_900, false],
  [32_000, 33_000, true],
  [32_000, 34_000, false],
] as const) {
  test(`a token of ${token} bytes and a state of ${state} by HTTP`, async () => {
    assert.deepEqual(await closeWith(token, state), [[true, token, fits]]);
  });
}

test("if the app's own requests leave no room, it goes without the state", async () => {
  const record = fetch;
  mock.method(globalThis, "fetch", (url: URL, how: RequestInit) =>
    (how.body as Uint8Array).length > 5_000
      ? Promise.reject(new TypeError("Failed to fetch"))
      : record(url, how),
  );
  assert.deepEqual(await closeWith(300, 10_000), [[true, 300, false]]);
});
