/* Node.js has some of a browser's globals. They belong to the whole process, so
 * its clients must not use them as a browser's tabs do. */
import assert from "node:assert/strict";
import { test } from "node:test";

import { type BatonError, connect } from "../../src/node.js";
import { pass, settle } from "../kit.js";
import { baton, collect, relay, use, useRelay } from "../page.js";

useRelay();

test("clients cause no warning of Node.js", async (t) => {
  const warn = t.mock.method(process, "emitWarning");
  await (await connect()).close();
  use(await relay.connect());
  await settle();
  const said = warn.mock.calls.map(({ arguments: [text] }) => `${text}`);
  assert.deepEqual(said, []);
});

test("a program's own localStorage keeps the device's name", async (t) => {
  const set = (value?: Storage) =>
    Reflect.set(globalThis, "localStorage", value);
  t.after(() => (sessionStorage.clear(), set()));
  set(sessionStorage);
  const first = await relay.connect({ device: undefined });
  await first.close();
  use(await relay.connect({ device: undefined }));
  assert.equal(baton.device, first.device);
});

test("a program's own global WebSocket carries the connection", async (t) => {
  const nodes = globalThis.WebSocket;
  t.after(() => (globalThis.WebSocket = nodes));
  globalThis.WebSocket = relay.socket as never;
  use(await connect("ws://127.0.0.1:1", { token: "token" }));
  assert.equal(relay.lines.length, 1);
});

test("the option `local` elects nobody by the locks of one process", async () => {
  use(await relay.connect({}, "ws://one"));
  const errors = collect("error");
  const epochs: number[] = [];
  baton.lead("device", ({ epoch }) => epochs.push(epoch), { local: true });
  relay.line.say({ cluster: { stale: true, age_ms: 0 } });
  await pass(2000);
  assert.deepEqual(epochs, []);
  assert.deepEqual(
    errors.map((error) => (error as BatonError).status),
    ["UNSUPPORTED"],
  );
});
