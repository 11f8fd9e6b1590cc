/* When a device changes to HTTP. Real relays and proxies are in
 * tests/cluster/proxies_fallback_test.py. */
import assert from "node:assert/strict";
import { test, type TestContext } from "node:test";

import { pass } from "../kit.js";
import { baton, open, relay, useRelay } from "../page.js";

useRelay();

const KEY = Buffer.concat([Buffer.from([0, 0, 0, 48]), Buffer.alloc(48, "a")]);
const REFUSAL = Buffer.from([128, 0, 0, 4, 0x10, 0x69, ...Buffer.from("no")]);

/** Answers an open with `opened`, and nothing else. Returns the steps. */
function serve(t: TestContext, opened: Buffer, type = "application/x-baton") {
  const steps: string[] = [];
  t.mock.method(console, "warn", () => undefined);
  t.mock.method(globalThis, "fetch", (url: string) => {
    const [, step] = /step=(\w+)/.exec(url) ?? [];
    const headers = { "content-type": type };
    steps.push(...(step ? [step] : []));
    return step == "open"
      ? Promise.resolve(new Response(new Uint8Array(opened), { headers }))
      : new Promise(() => undefined);
  });
  return steps;
}

const direct = () => ({
  webSocket: Object.assign(relay.socket, { direct: true }),
});

test("HTTP starts beside a WebSocket that hangs", async (t) => {
  const steps = serve(t, KEY);
  await open(direct());
  await pass(5000);
  assert.equal(steps.length, 0, "not while WebSockets work");
  relay.silent = true;
  relay.line.end(1006, "");
  await pass(2500);
  assert.ok(steps.includes("write"), `${steps}`);
  assert.ok(relay.line.ended);
});

test("HTTP follows a WebSocket that opens, but carries nothing", async (t) => {
  const steps = serve(t, KEY);
  await open(direct());
  relay.on = () => true;
  relay.line.end(1006, "");
  await pass(8000);
  assert.ok(steps.includes("write"), `${steps}`);
  assert.equal(relay.lines.length, 2);
});

test("a refusal by HTTP is final, too", async (t) => {
  serve(t, REFUSAL);
  await open(direct());
  relay.up = false;
  relay.line.end(1006, "");
  await pass(1000);
  const { state, code, reason } = baton.debug.snapshot().status;
  assert.deepEqual([state, code, reason], ["closed", 4201, "no"]);
});

test("a login page in the relay's place isn't a link", async (t) => {
  const steps = serve(t, KEY, "text/html");
  await open(direct());
  relay.up = false;
  relay.line.end(1006, "");
  await pass(1000);
  relay.up = true;
  await pass(6000);
  assert.deepEqual(new Set(steps), new Set(["open"]));
  assert.equal(baton.debug.snapshot().status.state, "online");
});

test("an open tries a few other relays if one is stopping", async (t) => {
  const urls = new Set<string>();
  t.mock.method(console, "warn", () => undefined);
  t.mock.method(globalThis, "fetch", async (url: string) => {
    urls.add(url);
    return new Response("", { status: 409 });
  });
  await open(direct());
  relay.up = false;
  relay.line.end(1006, "");
  for (let ms = 0; ms < 1000 && !urls.size; ms++) {
    await pass(1);
  }
  assert.equal(urls.size, 5);
});

test("the status says why HTTP doesn't work either", async (t) => {
  t.mock.method(console, "warn", () => undefined);
  t.mock.method(
    globalThis,
    "fetch",
    async () => new Response("", { status: 405 }),
  );
  await open(direct());
  relay.up = false;
  relay.line.end(1006, "");
  await pass(1000);
  const { code, reason } = baton.debug.snapshot().status;
  assert.equal(code, 1006);
  assert.match(reason, /no WebSocket opens, and HTTP gives 405.*0\.3\.0/);
});

test("an app's own class is never replaced", async (t) => {
  const steps = serve(t, KEY);
  await open();
  relay.up = false;
  relay.line.end(1006, "");
  await pass(5000);
  assert.deepEqual(steps, []);
});
