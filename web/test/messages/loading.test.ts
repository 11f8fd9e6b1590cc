/* Browsers end two imports of one file in any order. */
import assert from "node:assert/strict";
import {
  cpSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";

import type { connect } from "../../src/client.js";
import type { Delivery } from "../../src/wire/wire.js";
import { Relay, tokenOf } from "../kit.js";

const CALLS = 'import("./calls.js")';
/* The core's import ends only after a request has reached the other part. */
const LATE = `globalThis.arrived.then(() => ${CALLS}).then(
  (calls) => new Promise((go) => setImmediate(go, calls)))`;

test("a request right after respond() waits for its handler", async (t) => {
  const folder = mkdtempSync(join(tmpdir(), "baton-parts-"));
  t.after(() => rmSync(folder, { recursive: true }));
  cpSync("build/web", folder, { recursive: true });
  const file = join(folder, "client.js");
  const code = readFileSync(file, "utf8");
  assert.ok(code.includes(CALLS));
  writeFileSync(file, code.replaceAll(CALLS, LATE));
  writeFileSync(join(folder, "package.json"), '{"type":"module"}');
  const library = (await import(file)) as { connect: typeof connect };

  const relay = new Relay();
  const options = { token: tokenOf("alice"), webSocket: relay.socket };
  const baton = await library.connect("ws://relay", options);
  t.after(() => baton.close());
  const arrived = new Promise((go) => baton.on("message", go));
  Object.assign(globalThis, { arrived });
  const answer = new Promise<Uint8Array>((go) => {
    relay.on = (_, { send }) => (send && go(send.data), false);
  });
  baton.respond(() => "here");
  const message = { tabs: [1], device: "laptop", tab: "t" } as Delivery;
  relay.line.say(
    { delivery: { ...message, request: Uint8Array.of(5) } },
    { delivery: message },
  );
  assert.equal(`${Buffer.from(await answer)}`, '"here"');
});
