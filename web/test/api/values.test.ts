/* Bytes, activities, and values that JSON would empty. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { runInNewContext } from "node:vm";

import { fromUtf8, toUtf8 } from "../../src/bytes.js";
import { LEVEL_GROUP, type DeviceView } from "../../src/wire/wire.js";
import { openTab, relay, say, useDevice } from "../device.js";
import { settle, until } from "../kit.js";
import { useWarnings } from "./kit.js";

useDevice();
const warnings = useWarnings();

const PADDED = toUtf8("..12..").buffer;
const BINARIES: unknown[] = [
  toUtf8("12").buffer,
  new Uint16Array(PADDED, 2, 1),
  new DataView(PADDED, 2, 2),
  new Blob(["1", "2"]),
  runInNewContext("Uint8Array.of(49, 50).buffer"),
];

const sent = (): string[] =>
  relay.line.got.flatMap(({ send }) => (send ? fromUtf8(send.data!) : []));
const losses = (): unknown[] =>
  warnings.map((text) => /carry the (.*?):/.exec(text)?.[1]);

test("each kind of bytes goes in messages, requests and answers", async () => {
  const [one, two] = [await openTab(), await openTab()];
  for (const data of BINARIES) {
    let got: unknown;
    await one.send({ device: "laptop" }, data);
    assert.equal(sent().at(-1), "12");
    two.respond((request) => ((got = request), data));
    assert.deepEqual(await one.request(two, data), toUtf8("12"));
    assert.deepEqual(got, toUtf8("12"));
  }
  assert.deepEqual(warnings, []);
});

test("Blobs keep the order of messages, also if one can't be read", async () => {
  const tab = await openTab();
  const broken = Object.assign(new Blob(), {
    arrayBuffer: () => Promise.reject(new Error("the file is gone")),
  });
  const reused = toUtf8("3");
  const all = [1, new Blob(["2"]), reused, broken, new Blob(["4"]), 5];
  const calls = all.map((data) => tab.send("all", data));
  reused.fill(0);
  await assert.rejects(calls.splice(3, 1)[0], /the file is gone/);
  await Promise.all([...calls, tab.send("all", 6)]);
  assert.deepEqual(sent(), [..."123456"]);
  const long = new Blob([new Uint8Array(65_537)]);
  await assert.rejects(tab.send("all", long), { status: "LIMIT" });
});

test("a value of which nothing would be left is refused", async () => {
  const tab = await openTab();
  for (const [call, message] of [
    [() => tab.send("all", new Map([[1, 2]])), /Map in data/],
    [() => tab.request("leader", new Set([1])), /Set in data/],
    [() => tab.state("doc").set("body", PADDED), /ArrayBuffer in doc\/body/],
    [() => tab.update({ activity: new Blob() }), /Blob in activity/],
  ] as const) {
    await assert.rejects(call, { status: "INVALID", message });
  }
});

test("a lost part is named once, and the rest goes on", async () => {
  const [one, two] = [await openTab(), await openTab()];
  await one.send("all", { empty: {}, at: new Date(), list: { 0: "{}" } });
  await one.send("all", { users: [{ tags: new Set([1]) }] });
  await one.send("all", { users: [{ tags: new Set([2]) }] });
  await one.update({ activity: { icon: Uint8Array.of(1) } });
  two.respond(() => new Map());
  assert.deepEqual(await one.request(two, 1), {});
  two.lead("user", (term) => (term.state = { seen: new Map() }));
  await settle();
  relay.grant(LEVEL_GROUP, 7);
  await until(() => warnings.length > 3);
  await two.resign("user");
  assert.deepEqual(losses(), [
    "Set in data.users.0.tags",
    "Uint8Array in activity.icon",
    "Map in answer",
    "Map in term.state.seen",
  ]);
});

test("an activity arrives as the value that it was", async () => {
  const tab = await openTab();
  const plain = ["typing", '{"a":1}', "5", "null", "é".repeat(512), ""];
  const others = [{ at: [1, "\x7f\u2028"] }, [], 0, false, "a\nb", " 5   "];
  for (const value of [null, ...plain, ...others]) {
    await tab.update({ activity: value });
    const { activity = "", set_activity } = relay.line.last("update")!;
    assert.ok(set_activity);
    assert.doesNotMatch(activity, /\p{Cc}/u);
    const isJson = others.some((other) => other === value);
    assert.deepEqual(isJson ? JSON.parse(activity) : activity, value ?? "");
    const view = { device: "laptop", mask: 31, presence: 1, activity };
    await say({
      view: { whole: true, devices: [view as DeviceView] } as never,
    });
    assert.deepEqual(tab.debug.snapshot().devices[0].activity, value ?? "");
  }
});

test("a long activity isn't sent, but the call's other changes are", async () => {
  const tab = await openTab();
  const changes = { activity: ["é".repeat(512)], features: ["print"] };
  await assert.rejects(tab.update(changes), { status: "INVALID" });
  await settle();
  const { set_activity, features } = relay.line.last("update")!;
  assert.deepEqual([set_activity, features], [false, ["print"]]);
});

test("@baton/server follows the same rules", async () => {
  // The cast hides the file from this folder's compiler, which refuses CommonJS.
  const { encode } = await import("../../../sdk/node/src/wire.js" as string);
  for (const data of BINARIES) {
    assert.equal(
      await encode({ data }, console.warn),
      '{"data_base64":"MTI="}',
    );
  }
  await assert.rejects(encode({ value: new Map() }, console.warn), {
    status: "INVALID",
  });
  await encode({ data: { body: PADDED }, state: new Set() }, console.warn);
  assert.deepEqual(losses(), ["ArrayBuffer in data.body", "Set in state"]);
});
