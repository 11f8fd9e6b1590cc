/* connect() without a URL: its arguments, state and claims. */
import assert from "node:assert/strict";
import { afterEach, beforeEach, mock, test } from "node:test";

import { connect as forBundlers } from "../../src/index.js";
import { connect } from "../../src/local-client.js";
import { Register } from "../../src/local/register.js";
import { connect as forNode } from "../../src/node.js";
import type { Baton, RoleTerm, SlotTerm } from "../../src/types.js";
import { useWarnings } from "../api/kit.js";
import { useStorage } from "../indexeddb.js";
import { pass, Relay, settle, useClock } from "../kit.js";

const warnings = useWarnings();
const tabs: Baton[] = [];
let scope: string;

beforeEach((t) => {
  useClock();
  scope = t.name;
});
afterEach(async () => {
  await Promise.all(tabs.splice(0).map((tab) => tab.close()));
  await settle(); // a read that ends later would clear a timer of the next test
  mock.timers.reset();
});

async function open(options = {}): Promise<Baton> {
  tabs.push(await connect({ scope, ...options }));
  await settle();
  return tabs.at(-1)!;
}

const doc = (tab: Baton) => tab.state<Record<string, number>>("doc");
const termOf = (tab: Baton, name: string) =>
  new Promise<RoleTerm>((resolve) => tab.lead(name, resolve));

async function stored(options = {}) {
  const state = doc(await open(options));
  await state.ready;
  return state.all();
}

test("each entry leads and answers, while IndexedDB stalls", async (t) => {
  useStorage(t).stall();
  for (const entry of [connect, forBundlers, forNode]) {
    const tab = await entry();
    tab.lead("database", (term) => term.respond((n) => [n]), { per: "device" });
    assert.deepEqual(await tab.request({ role: "database" }, 1), [1]);
    await tab.close();
  }
});

test("calls and options that need a relay say so", async () => {
  for (const wrong of [{ token: undefined }, { encrypt: "key" }, "wss://one"]) {
    await assert.rejects(connect(wrong as never), /URL/);
  }
  const tab = await open({ queue: "indexeddb" });
  assert.match(warnings.join(), /`queue` has no effect/);
  await assert.rejects(tab.join("board"), /needs a relay/);
  await assert.rejects(tab.send("backend", 1), /needs a relay/);
  await assert.rejects(tab.request("backend", 1), { maybeDone: false });
});

test("a call with a bad option fails alone", async () => {
  const [a, b] = [await open(), await open()];
  const heard: unknown[] = [];
  b.on("message", ({ data }) => heard.push(data));
  for (const term of [0.5, {}, { epoch: 0.5 }] as never[]) {
    await assert.rejects(a.send("all", 0, { term }), { status: "INVALID" });
  }
  await assert.rejects(a.request({ tab: b.tab }, 0, { signal: {} as never }), {
    status: "INVALID",
    maybeDone: false,
  });
  await assert.rejects(a.send("all", 0, { kind: open as never }));
  await a.send("all", 1);
  await settle();
  assert.deepEqual(heard, [1]);
  assert.match(warnings.join(), /"term" of send\(\) needs the term/);
});

test("with `latest`, a message replaces one that waits for its receiver", async () => {
  const [a, b] = [await open(), await open()];
  const heard: unknown[] = [];
  b.on("message", ({ data }) => heard.push(data));
  await Promise.all([
    a.send("all", new Blob(["0"])),
    ...[1, 2, 3].map((n) => a.send("all", n, { latest: true })),
    a.send("all", 4, { latest: true, kind: "pen" }),
  ]);
  await settle();
  assert.deepEqual([heard, warnings], [[0, 3, 4], []]);
});

test("tabs share presence, and a message waits for its listener", async () => {
  const [a, b] = [await open({ features: ["ring"] }), await open()];
  const heard: unknown[] = [];
  await a.update({ activity: { page: 1 } });
  await a.send("all", "hello");
  await settle();
  b.on("message", ({ data }) => heard.push(data));
  b.on("presence", ({ devices: [{ tabs, features, activity }] }) =>
    heard.push(tabs, features, activity),
  );
  await settle();
  assert.deepEqual(heard, ["hello", 2, ["ring"], { page: 1 }]);
});

test("three tabs share two slots", async () => {
  const terms = new Map<Baton, SlotTerm>();
  const held = () => [...terms].filter(([, term]) => term.right());
  for (const tab of [await open(), await open(), await open()]) {
    tab.lead("upload", (term) => terms.set(tab, term), { slots: 2 });
  }
  for (let round = 0; round < 2; round++) {
    await pass(500);
    assert.deepEqual(
      held()
        .map(([, { slot }]) => slot)
        .sort(),
      [0, 1],
    );
    await held()[0][0].close();
  }
});

for (const place of ["memory", "IndexedDB"]) {
  const check = (name: string, run: (a: Baton, b: Baton) => Promise<void>) => {
    test(`${name}, in ${place}`, async (t) => {
      if (place != "memory") {
        useStorage(t);
      }
      await run(await open(), await open());
    });
  };

  check("one tab wins a claim until it expires", async (a, b) => {
    const claim = (tab: Baton) => tab.claim("mail", { ttl: 100 });
    const won = await Promise.all([a, b, a].map(claim));
    assert.deepEqual(won, [true, false, true]);
    await pass(100);
    assert.deepEqual([await claim(b), await claim(a)], [true, false]);
  });

  check("no update is lost", async (a, b) => {
    const results = new Set<number>();
    let shown: unknown;
    doc(a).subscribe("n", (n) => (shown = n));
    const count = async (tab: Baton) => {
      for (let round = 0; round < 20; round++) {
        results.add(await doc(tab).update("n", (n = 0) => n + 1));
      }
    };
    await Promise.all([a, a, b].map(count));
    assert.deepEqual(
      [await stored(), results.size, shown],
      [{ n: 60 }, 60, 60],
    );
    assert.deepEqual(await stored({ scope: "other" }), {});
  });

  check("keys have a history, and expire", async (a, b) => {
    for (let n = 1; n <= 12; n++) {
      await doc(a).set("n", n);
    }
    const versions = await doc(b).history("n");
    assert.equal(versions.length, 10);
    await doc(b).restore("n", versions[9].revision, { ttl: 100 });
    const shown: unknown[] = [];
    await settle();
    doc(a).subscribe("n", (n) => shown.push(n));
    await pass(150);
    assert.deepEqual(shown, [3, undefined]);
    assert.equal((await doc(a).history("n"))[0].value, undefined);
  });

  check("a refused write leaves the others of its commit", async (a) => {
    const ends = await Promise.allSettled(
      Array.from({ length: 257 }, (_, n) => doc(a).set(`${n}`, n)),
    );
    assert.equal(
      ends.findIndex(({ status }) => status == "rejected"),
      256,
    );
    assert.deepEqual([doc(a).get("255"), doc(a).get("256")], [255, undefined]);
  });

  check("calls for the built-in role point to the named one", async (a, b) => {
    const term = await termOf(a, "sync");
    await assert.rejects(doc(a).set("n", 1, { term, leaderOnly: true }), {
      status: "INVALID",
      message: /role "sync", pass only \{ term \}/,
    });
    await settle();
    await assert.rejects(b.request("leader", 1), {
      status: "NOT_FOUND",
      message: /send to \{ role: "sync" \}/,
    });
  });

  check("a term fences writes", async (a, b) => {
    const term = await termOf(a, "user");
    await doc(a).set("n", 1, { term, leaderOnly: true });
    await assert.rejects(doc(b).set("n", 2), { status: "NOT_ALLOWED" });
    await doc(b).set("m", 1, { term: await termOf(b, "sync") });
    const late = doc(a).set("n", 3, { term });
    void a.resign("user");
    await assert.rejects(late, { status: "STALE_EPOCH" });
    assert.deepEqual(await stored(), { n: 1, m: 1 });
  });

  check("close() stores the last write", async (a, b) => {
    await doc(b).ready;
    void doc(a).set("n", 1);
    await a.close();
    await assert.rejects(doc(a).set("n", 2), /closed/);
    await settle();
    assert.equal(doc(b).get("n"), 1);
  });

  check("a sign-out closes all tabs, and erases", async (a, b) => {
    await doc(b).set("n", 1);
    await b.claim("mail");
    const term = await termOf(b, "sync");
    term.state = "secret";
    await a.signOut();
    assert.deepEqual([await stored(), doc(b).all()], [{}, {}]);
    assert.equal(b.debug.snapshot().status.state, "closed");
    const next = await open();
    assert.equal((await termOf(next, "sync")).state, undefined);
    assert.ok(await next.claim("mail"));
  });
}

test("a tab that has missed versions overwrites none", async (t) => {
  const storage = useStorage(t);
  const erased = mock.fn();
  const [frozen, awake] = [0, 1].map(() => new Register<number>("n", erased));
  for (const tab of [frozen, awake, frozen, awake, awake, awake, frozen]) {
    await tab.change((n = 0) => n + 1);
    await pass(100);
  }
  assert.equal(frozen.known!.value, 7);
  await awake.erase();
  await frozen.change((n) => n && n + 1);
  assert.equal(erased.mock.callCount(), 1);
  assert.deepEqual(storage.records.getAll(), [awake.known]);
});

test("a stall ends each call with an error", async (t) => {
  const storage = useStorage(t);
  const tab = await open();
  await doc(tab).ready;
  storage.stall();
  const ends = (call: Promise<unknown>, status: string) =>
    Promise.all([assert.rejects(call, { status }), pass(6_000, 100)]);
  await ends(doc(tab).set("n", 1), "UNKNOWN");
  await ends(doc(tab).set("n", 2), "UNAVAILABLE");
  await ends(tab.claim("mail"), "UNAVAILABLE");
});

test("after a stall, all tabs show what storage has", async (t) => {
  const storage = useStorage(t);
  const [writer, reader, late] = [await open(), await open(), await open()];
  await Promise.all([doc(writer).ready, doc(reader).ready]);
  const steps: (() => void)[] = [];
  const stall = t.mock.method(storage, "schedule", steps.push.bind(steps));
  const errors: unknown[] = [];
  late.on("error", (error) => errors.push(error));
  doc(late);
  await Promise.all([
    assert.rejects(doc(writer).set("n", 1)),
    pass(9_000, 100),
  ]);
  stall.mock.restore();
  steps.forEach((step) => step());
  await pass(2_000, 100);
  assert.deepEqual(
    tabs.map((tab) => doc(tab).get("n")),
    [1, 1, 1],
  );
  assert.equal(errors.length, 1);
});

test("neither data nor a term passes to a user", async (t) => {
  useStorage(t);
  const before = await open({ device: "phone" });
  await doc(before).set("n", 1);
  const user = await new Relay().connect({ scope });
  tabs.push(user);
  const term = await termOf(before, "user");
  await assert.rejects(doc(user).set("n", 2, { term }), { status: "INVALID" });
  assert.deepEqual(doc(user).all(), {});
});

test("two calls in one tab never share a slot", async () => {
  const tab = await open();
  const terms: SlotTerm[] = [];
  const held = () => terms.flatMap((term) => (term.right() ? term.slot : []));
  const [off] = [1, 2, 3].map(() =>
    tab.lead("upload", (term) => terms.push(term), { slots: 2 }),
  );
  await pass(500);
  assert.deepEqual(held(), [0, 1]);
  off();
  await pass(500);
  assert.deepEqual(held(), [1, 0]);
  assert.throws(() => tab.lead("upload", () => {}), { status: "INVALID" });
});
