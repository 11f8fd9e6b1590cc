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

test("each client is a device of its own, even with --localstorage-file", async (t) => {
  const nodes = Object.getOwnPropertyDescriptor(globalThis, "localStorage")!;
  t.after(() => Object.defineProperty(globalThis, "localStorage", nodes));
  Object.defineProperty(globalThis, "localStorage", {
    get: () => sessionStorage,
  });
  const first = await relay.connect({ device: undefined });
  await first.close();
  use(await relay.connect({ device: undefined }));
  assert.notEqual(baton.device, first.device);
  assert.equal(sessionStorage.length, 0);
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
