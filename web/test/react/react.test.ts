/* The hooks, while users sign in and out. */
import assert from "node:assert/strict";
import { afterEach, beforeEach, test } from "node:test";

import { createElement, StrictMode } from "react";
// @ts-expect-error Its types aren't installed.
import { createRoot } from "react-dom/client";

import { FIRST_MS } from "../../src/host/limits.js";
import {
  useBaton,
  useLeader,
  useMessages,
  usePresence,
  useSharedState,
} from "../../src/react.js";
import type {
  Baton,
  BatonError,
  Device,
  DeviceKey,
  Options,
  RoleTerm,
} from "../../src/types.js";
import { pass, settle, tokenOf, until } from "../kit.js";
import { relay, useRelay } from "../page.js";

type Props = Options & { url?: string; label?: string };

let root: { render(element: unknown): void };
/** What each component has got in its last render. */
const seen: Record<
  string,
  {
    baton?: Baton;
    error?: BatonError;
    devices: Device[];
    set(value: string): Promise<void>;
  }
> = {};

const heard: string[] = [];

afterEach(async () => {
  heard.length = 0;
  root.render(null);
  await pass(6_000, 500);
});
useRelay();
beforeEach(() => {
  // The least of a page that React needs for components without output.
  Object.assign(globalThis, { window: { HTMLIFrameElement: class {} } });
  const page = { nodeType: 9, addEventListener() {} };
  root = createRoot({
    ...page,
    nodeType: 1,
    tagName: "P",
    ownerDocument: page,
  });
});

function Part({ name, url, label, ...options }: Props & { name: string }) {
  const { baton, error } = useBaton(url, {
    ...options,
    device: "pc",
    webSocket: relay.socket,
  });
  const [, set] = useSharedState(baton, "notes", "draft", "");
  seen[name] = { baton, error, devices: usePresence(baton), set };
  const hear = (what: unknown) => heard.push(`${name} ${label}: ${what}`);
  useMessages(
    baton,
    ({ data }) => hear(data),
    () => hear("gap"),
  );
  return null;
}

/** The app has the token, and another component only the URL. */
async function render(props: Props): Promise<void> {
  const { url, scope, label } = props;
  root.render(
    createElement(
      StrictMode,
      {},
      createElement(Part, { ...props, name: "app" }),
      createElement(Part, { url, scope, label, name: "other" }),
    ),
  );
  await settle();
}

const url = "ws://one";
const users = () =>
  Object.values(seen).map(({ baton }) => baton?.debug.snapshot().status.user);
/* This relay has no shared state, so a write that reaches a client says so. */
const REACHED = { status: "UNSUPPORTED" };

test("a hook waits for its key, and shares no client with other keys", async () => {
  const token = tokenOf("alice");
  const connected = async (fill: number) => {
    await render({ url, token, encrypt: new Uint8Array(32).fill(fill) });
    for (let turn = 0; !seen.app.baton; turn++) {
      assert.ok(turn < 100_000);
      await settle(); // Web Crypto doesn't follow the test's clock
    }
    return seen.app.baton;
  };
  await render({ url, token, encrypt: undefined });
  assert.deepEqual([seen.app.baton, seen.app.error], [undefined, undefined]);
  const first = await connected(1);
  assert.notEqual(first, seen.other.baton);
  assert.equal(await connected(1), first);
  assert.notEqual(await connected(2), first);
});

test("an early write waits for its client", async () => {
  relay.silent = true;
  await render({ url, token: tokenOf("alice") });
  const written = assert.rejects(seen.app.set("draft"), REACHED);
  relay.silent = false;
  await pass(12_000, 250);
  await written;
});

for (const scoped of [true, false]) {
  test(`an early write isn't the next user's; scope: ${scoped}`, async () => {
    const as = (user: string) =>
      render({
        url,
        scope: scoped ? user : undefined,
        token: () => tokenOf(user),
      });
    relay.silent = true;
    await as("alice");
    const dropped = assert.rejects(seen.app.set("draft"), {
      status: "NOT_ALLOWED",
    });
    await render({});
    relay.silent = false;
    await as("bob");
    await pass(100);
    await dropped;
    assert.deepEqual(users(), ["acme/bob", "acme/bob"]);
  });
}

test("a new token keeps the client, unless it's another user's", async () => {
  await render({ url, token: tokenOf("alice") });
  const { baton } = seen.app;
  await render({ url, token: tokenOf("alice") });
  assert.deepEqual([seen.app.baton == baton, relay.lines.length], [true, 1]);
  await render({ url, token: tokenOf("bob") });
  await pass(100);
  assert.deepEqual(users(), ["acme/bob", "acme/bob"]);
});

test("when `token` gives another user's, the hooks get a client for that user", async () => {
  let user = "alice";
  await render({ url, token: () => tokenOf(user) });
  user = "bob";
  relay.line.end(1006, "");
  await pass(1_000);
  assert.deepEqual(users(), ["acme/bob", "acme/bob"]);
});

test("after signOut(), the next login gets a new client", async () => {
  await render({ url, token: tokenOf("alice") });
  void seen.app.baton!.signOut();
  await render({});
  await render({ url, token: tokenOf("alice") });
  await pass(100);
  assert.equal(seen.app.baton!.debug.snapshot().status.state, "online");
});

/** From now on, the relay accepts only the tokens in the returned set. */
function demandTokens(code = 4101): Set<string> {
  const good = new Set<string>();
  relay.on = (line, { hello }) => {
    const refused = !!hello && !good.has(hello.token);
    if (refused) {
      setImmediate(() => line.end(code, "the token is refused"));
    }
    return refused;
  };
  return good;
}

const states = () =>
  Object.values(seen).map(
    ({ baton, error }) => error?.code ?? baton?.debug.snapshot().status.state,
  );

for (const [what, first] of Object.entries({
  "an expired token": tokenOf("alice"),
  "a token with other claims": tokenOf("alice", { aud: "wrong" }),
  "text that is no token": "null",
  "an empty token": "",
  "no token": undefined,
})) {
  // Then the relay is still asked, has refused for good, or did so long ago.
  for (const ms of [0, 300, 6_000, 60_000]) {
    test(`a good token follows ${what} after ${ms} ms`, async () => {
      const good = demandTokens();
      await render({ url, token: first });
      await pass(ms, Math.max(ms / 30, 50));
      const token = tokenOf("alice");
      good.add(token);
      await render({ url, token });
      // While the relay is still asked, the third attempt's random wait may run.
      await pass(ms == 300 ? 4 * FIRST_MS + 100 : 1_000, 100);
      assert.deepEqual(states(), ["online", "online"]);
    });
  }
}

for (const form of ["text", "a function"]) {
  test(`the same refused token causes no further attempt: ${form}`, async () => {
    demandTokens();
    const text = tokenOf("alice");
    const token = form == "text" ? text : () => text;
    await render({ url, token });
    await pass(4_500, 100);
    assert.deepEqual(states(), [4101, 4101]);
    const attempts = relay.lines.length;
    await render({ url, token });
    await pass(120_000, 2_000);
    assert.equal(relay.lines.length, attempts);
  });
}

for (const user of ["alice", "bob"]) {
  test(`a function gives a good token of ${user} without a render`, async () => {
    const good = demandTokens();
    let token = tokenOf("alice");
    await render({ url, token: () => token });
    const early = seen.app.set("draft").catch(({ status }) => status);
    await pass(4_500, 100);
    assert.deepEqual(states(), [4101, 4101]);
    good.add((token = tokenOf(user)));
    await pass(31_000, 500);
    assert.deepEqual(users(), [`acme/${user}`, `acme/${user}`]);
    assert.equal(await early, user == "alice" ? "UNSUPPORTED" : "NOT_ALLOWED");
  });
}

for (const code of [4201, 4204]) {
  test(`a function gives a good token after the code ${code}`, async () => {
    const good = demandTokens(code);
    let token = tokenOf("alice");
    await render({ url, token: () => token });
    await pass(4_500, 100);
    assert.deepEqual(states(), [code, code]);
    good.add((token = tokenOf("alice")));
    await pass(31_000, 500);
    assert.deepEqual(states(), ["online", "online"]);
  });
}

test("a function gives a good token after one without sessions", async () => {
  const limited = tokenOf("alice");
  relay.on = (line, { hello }) => {
    const refused = hello?.token == limited;
    if (refused) {
      const none = { session: 0, device_role: 0, group_role: 0 };
      const state = { tab: hello.tabs[0].tab, ...none, resumed: false };
      line.say({ status: 8, message: "it allows no sessions", state });
    }
    return refused;
  };
  let token = limited;
  await render({ url, token: () => token });
  await pass(4_500, 100);
  assert.equal(seen.app.error?.status, "NOT_ALLOWED");
  token = tokenOf("alice");
  await pass(31_000, 500);
  assert.deepEqual(states(), ["online", "online"]);
});

test("a client that was online takes a good token at once", async () => {
  const good = demandTokens();
  const [first, second] = [tokenOf("alice"), tokenOf("alice")];
  good.add(first);
  await render({ url, token: first });
  const { baton } = seen.app;
  good.clear();
  relay.line.end(4101, "the token has expired");
  await pass(150_000, 1_000);
  assert.deepEqual(states(), ["closed", "closed"]);
  good.add(second);
  await render({ url, token: second });
  await settle();
  assert.deepEqual(states(), ["online", "online"]);
  assert.equal(seen.app.baton, baton);
});

test("ever new refused tokens are tried with growing pauses", async () => {
  demandTokens();
  let nth = 0;
  const token = () => tokenOf("alice", { nth: Math.floor(nth++ / 4) });
  for (let second = 0; second < 120; second++) {
    await render({ url, token: () => token() });
    await pass(1_000, 250);
  }
  assert.ok(relay.lines.length <= 40, `${relay.lines.length} connections`);
});

test("usePresence shows the devices, but never the last user's", async () => {
  const names = () => seen.app.devices.map(({ device }) => device);
  await render({ url, token: tokenOf("alice") });
  const devices = [{ device: "tv", mask: 31, presence: 1 } as never];
  relay.line.say({
    view: { revision: 1, whole: true, recovered: true, devices },
  });
  await settle();
  assert.deepEqual(names(), ["tv"]);
  relay.silent = true;
  await render({ url, token: tokenOf("bob") });
  assert.deepEqual(names(), []);
});

test("useMessages calls the newest listeners once, until the unmount", async () => {
  const deliver = async (id: number) => {
    const data = new TextEncoder().encode(`${id}`);
    relay.line.say({ delivery: { tabs: [1], id, data } as never });
    await settle();
  };
  const token = tokenOf("alice");
  await render({ url, token, label: "first" });
  await deliver(1);
  await render({ url, token, label: "second" });
  await deliver(2);
  relay.line.say({ kept: { revision: 9, gap: true } });
  await settle();
  root.render(null);
  await settle();
  await deliver(3);
  assert.deepEqual(
    heard.filter((text) => text.startsWith("app")),
    ["app first: 1", "app second: 2", "app second: gap"],
  );
});

test("with a device key, hooks that mount together keep their users", async () => {
  const part = (name: string, user: string) =>
    createElement(Part, {
      url,
      name,
      deviceKey: true,
      token: ({ jkt }: DeviceKey) => tokenOf(user, { cnf: { jkt } }),
    });
  const parts = [part("app", "alice"), part("other", "bob")];
  root.render(createElement(StrictMode, {}, ...parts));
  await until(() => users().join() == "acme/alice,acme/bob");
  assert.match(relay.line.last("hello")!.token, /^DPoP /);
});

function Hooks({ use }: { use: () => void }) {
  use();
  return null;
}

async function renderHooks(use: () => void): Promise<void> {
  root.render(createElement(StrictMode, {}, createElement(Hooks, { use })));
  await settle();
  await pass(100, 10);
}

test("no arguments give a local client, and an undefined URL gives none", async () => {
  let clients: unknown[] = [];
  await renderHooks(() => {
    const all = [useBaton(), useBaton({}), useBaton(undefined)];
    clients = all.map(({ baton }) => baton);
  });
  assert.ok(clients[0]);
  assert.equal(clients[1], clients[0]);
  assert.equal(clients[2], undefined);
});

test("a device's role outlasts the login, and ends with another name", async () => {
  const terms: RoleTerm[] = [];
  let leads = false;
  const show = (name: string, token?: string) =>
    renderHooks(() => {
      useBaton(token && url, { token, webSocket: relay.socket });
      leads = useLeader(name, (term) => terms.push(term), { per: "device" });
    });
  const running = () => terms.map((term) => !term.signal.aborted && term.scope);
  await show("database");
  assert.ok(leads);
  await show("database", tokenOf("alice"));
  assert.deepEqual(running(), ["database"]);
  await show("other");
  assert.deepEqual([leads, ...running()], [true, false, "other"]);
});

test("with wait: false, a device's role doesn't wait for the token", async () => {
  const token = () => new Promise<string>(() => {});
  let leads = false;
  await renderHooks(() => {
    const { baton } = useBaton(url, {
      token,
      wait: false,
      webSocket: relay.socket,
    });
    leads = useLeader(baton, "database", undefined, { per: "device" });
  });
  assert.ok(leads);
});

test("warm code doesn't count as leading", async () => {
  let leads = false;
  await renderHooks(() => {
    const { baton } = useBaton(url, { token: "t", webSocket: relay.socket });
    leads = useLeader(baton, "user", undefined, { warm: true });
  });
  relay.line.say({ offer: { tab: 1, level: 2, offer: 5, deadline_ms: 2000 } });
  await settle();
  assert.deepEqual([relay.line.last("ready")?.offer, leads], [5, false]);
  relay.grant(2, 9);
  await settle();
  assert.ok(leads);
});
