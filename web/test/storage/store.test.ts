/* The browser's one store, with several clusters, and when it stalls. */
import assert from "node:assert/strict";
import { test } from "node:test";

import { Records } from "../../src/storage/records.js";
import type { BatonError } from "../../src/types.js";
import { FEATURE_STATE } from "../../src/wire/wire.js";
import { useStorage } from "../indexeddb.js";
import { pass, Relay, settle, tokenOf } from "../kit.js";
import { baton, collect, open, relay, use, useRelay } from "../page.js";
import { Cluster } from "../state/cluster.js";

useRelay();

function serve(relay: Relay, id: number): Cluster {
  const cluster = new Cluster();
  relay.features |= FEATURE_STATE;
  relay.stream = cluster.stream = Uint8Array.of(id);
  relay.on = (line, frame) => cluster.serve(line, frame, "phone");
  return cluster;
}

async function cut(relay: Relay): Promise<void> {
  relay.up = false;
  relay.line.end(1006, "");
  await settle();
}

/** Returns "OK" or an error's status for each call, or "open" if it hangs. */
async function endsOf(...calls: Promise<unknown>[]): Promise<string[]> {
  const ends = calls.map(() => "open");
  calls.forEach((call, at) => {
    call.then(
      () => (ends[at] = "OK"),
      (error: BatonError) => (ends[at] = error.status ?? error.message),
    );
  });
  for (let seconds = 0; seconds < 60 && ends.includes("open"); seconds++) {
    if (relay.line?.open) {
      relay.ping();
    }
    await pass(1000, 500);
  }
  return ends;
}

test("two clusters on one origin keep their writes apart", async (t) => {
  useStorage(t);
  const options = { token: tokenOf("alice") };
  const sites = ["a", "b"].map((name, at) => {
    const relay = new Relay();
    return { name, relay, cluster: serve(relay, at + 1) };
  });
  for (const { name, relay } of sites) {
    use(await relay.connect(options, `ws://${name}`));
    const prefs = baton.state("prefs");
    await prefs.ready;
    await pass(2000, 250);
    assert.deepEqual(prefs.all(), {});
    await cut(relay);
    prefs.set(name, 1).catch(() => undefined);
    assert.ok(await prefs.saved());
    await baton.close();
  }
  for (const { name, relay, cluster } of sites) {
    relay.up = true;
    use(await relay.connect(options, `ws://another-relay-of-${name}`));
    await baton.state("prefs").ready;
    await pass(2000, 250);
    assert.deepEqual(cluster.values("prefs"), { [name]: 1 });
    await baton.close();
  }
});

test("two clusters with one id keep their maps and writes apart", async (t) => {
  useStorage(t);
  const options = { token: tokenOf("alice") };
  const sites = ["a", "b"].map((name) => {
    const relay = new Relay();
    return { name, relay, cluster: serve(relay, 1) };
  });
  for (const { name, relay } of sites) {
    use(await relay.connect(options, `ws://${name}`));
    collect("error");
    const prefs = baton.state("prefs");
    await prefs.ready;
    await pass(2000, 250);
    assert.deepEqual(prefs.all(), {});
    assert.deepEqual(await endsOf(prefs.set(name, 1)), ["OK"]);
    await cut(relay);
    prefs.set(name, 2).catch(() => undefined);
    assert.ok(await prefs.saved());
    await baton.close();
  }
  for (const { name, relay, cluster } of sites) {
    relay.up = true;
    use(await relay.connect(options, `ws://${name}`));
    collect("error");
    await baton.state("prefs").ready;
    await pass(2000, 250);
    assert.deepEqual(cluster.values("prefs"), { [name]: 2 });
    await baton.close();
  }
});

for (const when of ["before", "after"]) {
  test(`every call ends if IndexedDB stalls ${when} connect()`, async (t) => {
    const storage = useStorage(t);
    const cluster = serve(relay, 1);
    if (when == "before") {
      storage.stall();
    }
    assert.deepEqual(await endsOf(open({ queue: "indexeddb" })), ["OK"]);
    storage.stall();
    const errors = collect("error");
    const messages = collect("message");
    const prefs = baton.state("prefs");
    relay.line.say({ delivery: { tabs: [1], id: 1, revision: 5 } });
    assert.deepEqual(
      await endsOf(
        prefs.ready,
        prefs.set("a", 1),
        prefs.update("b", () => 2),
        baton.send("all", 1),
        new Promise((heard) => baton.on("message", heard)),
      ),
      ["OK", "OK", "OK", "OK", "OK"],
    );
    assert.deepEqual(cluster.values("prefs"), { a: 1, b: 2 });
    assert.equal(messages.length, 1);
    assert.match(String(errors), /IndexedDB doesn't answer/);

    await cut(relay);
    const waiting = [prefs.set("c", 3), baton.send("all", 2)];
    const saved = prefs.saved();
    assert.deepEqual(await endsOf(saved), ["OK"]);
    assert.equal(await saved, false);
    const [out, ...ends] = await endsOf(baton.signOut(), ...waiting);
    assert.equal(out, "UNAVAILABLE");
    assert.deepEqual(ends, ["UNKNOWN", "UNAVAILABLE"]);
  });
}

test("signOut() erases the cursor that a stall has put into localStorage", async (t) => {
  const storage = useStorage(t);
  const items = new Map<string, string>();
  Reflect.set(globalThis, "localStorage", {
    getItem: (key: string) => items.get(key) ?? null,
    setItem: (key: string, value: string) => items.set(key, value),
    removeItem: (key: string) => items.delete(key),
  });
  t.after(() => Reflect.deleteProperty(globalThis, "localStorage"));
  await endsOf(open());
  storage.stall();
  collect("error");
  collect("message");
  relay.line.say({ delivery: { tabs: [1], id: 1, revision: 5 } });
  await endsOf(new Promise((heard) => baton.on("message", heard)));
  assert.match(items.get("baton-cursors")!, /"revision":5/);
  assert.deepEqual(await endsOf(baton.signOut()), ["UNAVAILABLE"]);
  assert.equal(items.get("baton-cursors"), undefined);
});

test("gap precedes a message that a killed browser had shown in a stall", async (t) => {
  const storage = useStorage(t);
  async function visit(stalls: boolean): Promise<string[]> {
    const events: string[] = [];
    await endsOf(open());
    storage.dropsTransactions = stalls;
    collect("error");
    baton.on("gap", () => events.push("gap"));
    baton.on("message", () => events.push("message"));
    relay.line.say({ delivery: { tabs: [1], id: 1, revision: 5 } });
    await pass(6000, 100);
    await endsOf(baton.close());
    storage.dropsTransactions = false;
    return events;
  }
  assert.deepEqual(await visit(true), ["message"]);
  assert.deepEqual(await visit(false), ["gap", "message"]);
  assert.deepEqual(await storage.databases(), [{ name: "baton-store" }]);
});

test("during a stall, a change stores one entry instead of the whole map", async (t) => {
  const storage = useStorage(t);
  serve(relay, 1);
  await endsOf(open());
  collect("error");
  const prefs = baton.state("prefs");
  await endsOf(prefs.set("a", 1), prefs.set("b", 1));
  storage.stall();
  await endsOf(prefs.set("c", 1));
  const { mock } = t.mock.method(Records.prototype, "transact");
  await endsOf(prefs.set("d", 1));
  const puts = mock.calls.flatMap((call) => call.arguments[0].put ?? []);
  assert.equal(puts.filter(({ key }) => key[2] == "entry").length, 1);
});

test("a stored write isn't sent after a later one of its page", async (t) => {
  const storage = useStorage(t);
  const cluster = serve(relay, 1);
  await endsOf(open());
  collect("error");
  const prefs = baton.state("prefs");
  await endsOf(prefs.ready);
  await cut(relay);
  void prefs.set("draft", "old");
  await endsOf(prefs.saved());
  // Storage never learns that the next write replaces this one.
  const stall = t.mock.method(storage, "schedule", () => undefined);
  const later = prefs.set("draft", "new");
  relay.up = true;
  assert.deepEqual(await endsOf(later), ["OK"]);
  await baton.close();
  stall.mock.restore();

  await endsOf(open());
  await endsOf(baton.state("prefs").ready);
  await pass(3000, 100);
  assert.deepEqual(cluster.values("prefs"), { draft: "new" });
  assert.equal(baton.state("prefs").get("draft"), "new");
});
