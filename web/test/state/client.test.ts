/* baton.state() in the whole client: before it has a map, and with an
 * older relay. */
import assert from "node:assert/strict";
import { test } from "node:test";

import { FEATURE_STATE } from "../../src/wire/wire.js";
import { useStorage } from "../indexeddb.js";
import { pass } from "../kit.js";
import { baton, open, relay, useRelay } from "../page.js";
import { Cluster } from "./cluster.js";

useRelay();

function serveState(): Cluster {
  const cluster = new Cluster();
  relay.features |= FEATURE_STATE;
  relay.on = (line, frame) => cluster.serve(line, frame, "phone");
  return cluster;
}

test("calls before the first map keep their order", async () => {
  const cluster = serveState();
  await open();
  const prefs = baton.state<{ n: number }>("prefs");
  const seen: unknown[] = [];
  prefs.subscribe("n", (n) => seen.push(n));
  prefs.subscribe(() => seen.push("removed"))();
  void prefs.set("n", 1);
  assert.equal(prefs.get("n"), 1);
  assert.equal(await prefs.update("n", (n = 0) => n + 1), 2);
  assert.deepEqual(cluster.values("prefs"), { n: 2 });
  assert.deepEqual(seen, [2]);
  assert.equal(baton.state("prefs").get("n"), 2);
});

test("the parts of a long history pass the host", async () => {
  serveState();
  await open();
  const prefs = baton.state("prefs");
  for (let n = 0; n < 10; n++) {
    await prefs.set("n", n);
  }
  assert.equal((await prefs.history("n")).length, 10);
});

test("an older relay gets no request, and the page a clear error", async () => {
  await open();
  const prefs = baton.state("prefs");
  const refusal = { status: "UNSUPPORTED", message: /upgrade/ };
  await assert.rejects(prefs.set("a", 1), refusal);
  await assert.rejects(prefs.ready, refusal);
  await pass(100);
  assert.equal(prefs.get("a"), undefined);
  assert.equal(relay.line.raw.length, 1);
});

test("an erased user's storage is cleared, also without a call of state()", async (t) => {
  const storage = useStorage(t);
  const stored = () => JSON.stringify(storage.records.getAll());
  serveState();
  await open();
  await baton.state("prefs").set("theme", "dark");
  await baton.close();
  await open();
  assert.match(stored(), /dark/);
  relay.line.end(4205, "the user was erased");
  await pass(100);
  assert.doesNotMatch(stored(), /dark|alice/);
});
