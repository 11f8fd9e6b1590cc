/* Mistyped names and missing arguments. */
import assert from "node:assert/strict";
import { test } from "node:test";

import { BatonError, connect } from "../../src/client.js";
import { unreadable } from "../../src/crypt/unreadable.js";
import { openTab, relay, useDevice } from "../device.js";
import { settle } from "../kit.js";
import { Rooms } from "../rooms/kit.js";
import { useWarnings } from "./kit.js";

useDevice();
const warnings = useWarnings();

const MISSING = undefined as never;
const ignore = (): void => undefined;
/** The unknown and the nearest name of each warning. */
const hints = (): unknown[] =>
  warnings.map((text) => text.match(/(?<=")[\w-]+(?=")/g)?.join(" "));

test("connect() names unknown options, and connects", async () => {
  const tab = await openTab({
    encryption: new Uint8Array(32),
    getToken: ignore,
    capabilities: { batery: 5, kind: "phone" },
    eligible: { tabs: false, device: true },
    lifecycle: { resignOnfreeze: false },
    queue: "indexedDB",
  } as never);
  assert.equal(tab.debug.snapshot().status.state, "online");
  assert.deepEqual(hints(), [
    "encryption encrypt",
    "getToken token",
    "batery battery",
    "tabs tab",
    "resignOnfreeze resignOnFreeze",
    "indexedDB indexeddb",
  ]);
});

test("other calls name unknown options and events once", async () => {
  new Rooms(relay);
  const tab = await openTab();
  tab.on("messages" as never, ignore);
  tab.on("messages" as never, ignore);
  tab.on("leave" as never, ignore); // the library has such an event for itself
  tab.lead("user", ignore, { slot: 2 } as never);
  await tab.send("all", 1, { urgent: true } as never);
  tab.request("leader", 1, { timeoutMs: 1 } as never).catch(ignore);
  await tab.claim("mail", { ttlMs: 1 } as never);
  await tab.resign("user", { reasons: "" } as never);
  const room = await tab.join("board", { encrypted: true } as never);
  room.on("presense" as never, ignore);
  room.lead(ignore, { slots: 2 } as never);
  const state = room.state("doc", { onMerge: ignore } as never);
  state.on("conflicts" as never, ignore);
  await state.set("title", 1, { TTL: 5 } as never);
  assert.deepEqual(hints(), [
    "messages message",
    "leave leader",
    "slot slots",
    "urgent urgency",
    "timeoutMs timeout",
    "ttlMs ttl",
    "reasons reason",
    "encrypted encrypt",
    "presense presence",
    "slots warm",
    "onMerge merge",
    "conflicts conflict",
    "TTL ttl",
  ]);
});

test("a missing URL, token or function gets one sentence", async () => {
  await assert.rejects(connect(MISSING, { token: "t" }), /needs a relay's URL/);
  await assert.rejects(connect(MISSING, {}), /needs a relay's URL/);
  for (const url of [null, [], { token: "t" }]) {
    await assert.rejects(connect(url as never), /needs a relay's URL/);
  }
  const tab = await openTab({ token: undefined });
  assert.throws(() => tab.lead("user", MISSING), /lead\(\) needs a function/);
  tab.on("status", MISSING)();
  tab.respond(MISSING)();
  tab.state("doc").subscribe("title", MISSING)();
  assert.deepEqual(warnings, [
    "Baton: connect() needs the option `token`: text, or a function that returns it.",
    "Baton: on() needs a function.",
    "Baton: respond() needs a function.",
    "Baton: subscribe() needs a function.",
  ]);
});

test("a client is offline while its token is null", async () => {
  const tab = await openTab({ token: () => null });
  assert.equal(tab.debug.snapshot().status.state, "offline");
});

test("errors are of the exported class", async () => {
  const tab = await openTab();
  await tab.close();
  await assert.rejects(tab.send("all", new Blob(["late"])), BatonError);
  await assert.rejects(tab.request("leader", 1), BatonError);
  assert.ok(unreadable("a value", "no key fits") instanceof BatonError);
});

const MODES = {
  "with a relay": () => openTab(),
  "without a relay": () => connect(),
};

for (const [mode, open] of Object.entries(MODES)) {
  test(`${mode}, null as options means the defaults`, async () => {
    const NONE = null as never;
    const tab = await open();
    try {
      tab.respond((n) => n);
      tab.lead("user", ignore, NONE)();
      await tab.resign("user", NONE);
      await tab.send("device", 1, NONE);
      assert.equal(await tab.request({ tab: tab.tab }, 2, NONE), 2);
      assert.equal(typeof (await tab.claim("mail", NONE)), "boolean");
      const state = tab.state("doc", NONE);
      state.set("title", 1, NONE).catch(ignore);
      await settle();
      assert.equal(state.get("title"), 1);
      await assert.rejects(tab.update(NONE), { status: "INVALID" });
    } finally {
      await tab.close();
    }
    assert.deepEqual(warnings, []);
  });
}

test("connect() and join() take null as options", async () => {
  new Rooms(relay);
  const room = await (await openTab()).join("board", null as never);
  assert.equal(room.name, "board");
  await assert.rejects(connect([], null as never), /needs a relay's URL/);
});

test("an object as a key of state() gets a warning", async () => {
  const tab = await connect();
  await tab.state("doc").set({} as never, 1);
  await tab.close();
  assert.match(warnings.join(), /must be text, not an object/);
});
