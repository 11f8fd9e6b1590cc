/* A message goes where its sender means, or nowhere. */
import assert from "node:assert/strict";
import { test } from "node:test";

import type { Target } from "../../src/types.js";
import {
  TARGET_DEVICE,
  TARGET_LEADER,
  TARGET_TAB,
} from "../../src/wire/wire.js";
import { settle } from "../kit.js";
import { baton, open, relay, useRelay } from "../page.js";

useRelay();

test("send() and request() refuse a target that they don't know", async () => {
  await open();
  for (const to of [
    { user: "bob" },
    { user: "bob", device: "tv", tab: "a" },
    { devcie: "tv" },
    { devcie: "tv", role: "leader" },
    { device: "tv", tba: "a" },
    { device: "tv", tab: "", rol: "leader" },
    { device: "tv", tab: "a", userId: "bob" },
    { device: undefined },
    { device: "", tab: "" },
    { device: ["tv", "pc"] },
    { role: "user" },
    { role: "" },
    { role: "sync", tab: "a" },
    {},
    ["tv"],
    "tab",
    "tv",
    null,
    undefined,
    7,
  ] as never[]) {
    const what = JSON.stringify(to);
    await assert.rejects(baton.send(to, 1), { status: "INVALID" }, what);
    await assert.rejects(baton.request(to, 1), { status: "INVALID" }, what);
  }
  await settle();
  assert.equal(relay.line.last("send"), undefined);
});

test("a message, a device and optional fields are targets", async () => {
  await open();
  for (const [to, target] of [
    [{ device: "tv", tab: "a", epoch: 0, kind: "", data: 1 }, TARGET_TAB],
    [{ device: "tv", tab: "", epoch: 0, presence: "active" }, TARGET_DEVICE],
    [{ device: "tv", tab: undefined, role: undefined }, TARGET_DEVICE],
    [{ device: "tv", role: "leader" }, TARGET_LEADER],
  ] as [Target, number][]) {
    await baton.send(to, 1, { keep: false });
    const sent = relay.line.last("send")!;
    assert.deepEqual([sent.target, sent.device], [target, "tv"]);
  }
});
