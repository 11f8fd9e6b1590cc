/* Requests that are too long or invalid are refused with an error before they
 * are sent. */
import assert from "node:assert/strict";
import { test } from "node:test";

import type { BatonError } from "../../src/types.js";
import { pass, settle } from "../kit.js";
import { baton, collect, open, relay, useRelay } from "../page.js";

useRelay();

/** Leads with this state, and hands over when asked to. */
async function handOver(state: unknown) {
  await open();
  const errors = collect("error") as BatonError[];
  baton.lead("user", (term) => void (term.state = state));
  relay.grant(2, 6);
  await settle();
  relay.line.say({
    revoke: { tab: 1, level: 2, epoch: 6, deadline_ms: 2000, reason: "next" },
  });
  await settle();
  assert.equal(relay.line.last("yielded")!.epoch, 6);
  return { errors, state: relay.line.last("yielded")!.state };
}
// the relay's limit; it closes the connection for longer frames
const FRAME_BYTES = 65_536;

test("a too long state is dropped with an error, and the baton moves on", async () => {
  const { errors, state } = await handOver("x".repeat(70_000));
  assert.equal(state!.length, 0);
  assert.equal(errors[0].status, "LIMIT");
  assert.match(errors[0].message, /70011 bytes, the limit is 65000: leave/);
});

test("the longest state fits into its frame with all other fields", async () => {
  const { errors } = await handOver("x".repeat(65_000 - '{"user":""}'.length));
  assert.deepEqual(errors, []);
  assert.equal(relay.line.last("yielded")!.state!.length, 65_000);
  assert.ok(relay.line.longest <= FRAME_BYTES, `${relay.line.longest}`);
});

test("a state that isn't valid JSON is dropped, too", async () => {
  const { errors, state } = await handOver({ big: 1n });
  assert.equal(state!.length, 0);
  assert.equal(errors[0].status, "INVALID");
  assert.match(errors[0].message, /BigInt/);
});

test("a closing tab resigns even if its state is too long", async () => {
  await open();
  const errors = collect("error") as BatonError[];
  baton.lead("user", (term) => void (term.state = "x".repeat(70_000)));
  relay.grant(2, 6);
  await settle();
  await baton.close();
  assert.equal(relay.line.last("leave")!.state!.length, 0);
  assert.equal(errors[0].status, "LIMIT");
});

test("no request makes a frame that is too long for the relay", async () => {
  await open();
  baton.lead("user", (term) => void (term.state = "x".repeat(64_900)));
  relay.grant(1, 5);
  relay.grant(2, 6);
  await settle();
  const long = "ü".repeat(40_000);
  const limit = { status: "LIMIT", message: /80\d+ bytes, .* 65536/ };
  await assert.rejects(baton.update({ activity: long }), {
    status: "INVALID",
    message: /1,024 bytes/,
  });
  await assert.rejects(baton.claim(long, { ttl: 1000 }), limit);
  await assert.rejects(baton.send({ device: long }, 1), limit);
  await assert.rejects(baton.resign("user", { to: long }), limit);
  await baton.resign("user", { reason: long });
  assert.equal(relay.line.last("resign")!.state!.length, 64_911);
  assert.ok(relay.line.longest <= FRAME_BYTES, `${relay.line.longest}`);
  assert.equal(baton.debug.snapshot().status.state, "online");
});

test("errors have a status and list the valid values", async () => {
  await open();
  const refused = (message: RegExp) => ({ status: "INVALID", message });
  const targets =
    /"boss" isn't a target: leader, backup, all, device, backend, or \{ role: "boss" \}$/;
  await assert.rejects(baton.send("boss" as "all", 1), refused(targets));
  await assert.rejects(
    baton.update({ foo: 1 } as object),
    refused(/"foo" isn't a field: activity, features, battery, .*priority$/),
  );
  await assert.rejects(
    baton.update({ kind: "toaster" as "phone" }),
    refused(/"toaster" isn't a kind: desktop, laptop, tablet, phone, server$/),
  );
  await baton.update({ kind: "auto", network: null, battery: undefined });
  await baton.claim("mail:1");
  assert.equal(relay.line.last("claim")!.ttl_ms, 30_000);
});

test("a refused resignation after failures causes no further error event", async () => {
  await open();
  const errors = collect("error") as Error[];
  relay.on = (line, { id, resign }) => {
    if (resign) {
      line.say({ re: id, status: 7, message: "nobody else is there" });
    }
    return !!resign;
  };
  const leader = { device: "phone", tab: "", session: 0, epoch: 6 };
  const view = { revision: 5, whole: true, recovered: false, devices: [] };
  relay.line.say({
    view: { ...view, leader: { ...leader, backup_device: "laptop" } },
  });
  // An unhandled rejection would fail the test.
  baton.lead("user", () => Promise.reject(new Error("no disk")));
  relay.grant(2, 6);
  await pass(1000);
  assert.ok(relay.line.last("resign"));
  assert.deepEqual(
    errors.map(({ message }) => message),
    ["no disk", "no disk", "no disk"],
  );
});

test("a final refusal also fails the requests in flight", async () => {
  await open();
  baton.lead("user", () => undefined);
  relay.grant(2, 6);
  await settle();
  relay.on = () => true;
  const failed: string[] = [];
  for (const asked of [baton.claim("mail:1"), baton.resign("user")]) {
    asked.catch(({ status }: BatonError) => failed.push(status));
  }
  await settle();
  relay.line.end(4201, "not your device");
  await pass(100);
  assert.deepEqual(failed, ["NOT_ALLOWED", "NOT_ALLOWED"]);
});

test("a tab that gets no session because of a limit gets an error event", async () => {
  await open();
  const errors = collect("error") as BatonError[];
  const none = { tab: 1, session: 0, device_role: 0, group_role: 0 };
  relay.line.say({
    state: { ...none, resumed: false },
    status: 10,
    message: "it has 64 tabs",
  });
  await settle();
  assert.deepEqual(
    errors.map(({ status, message }) => [status, message]),
    [["LIMIT", "it has 64 tabs"]],
  );
});

test("requests for a session keep their pace, even across reconnects", async () => {
  await open();
  let asked = 0;
  relay.on = (line, { hello, open }) => {
    for (const { tab } of hello?.tabs.splice(0) ?? (open ? [open] : [])) {
      asked++;
      const none = { tab, session: 0, device_role: 0, group_role: 0 };
      const state = { ...none, resumed: false };
      line.say({ state, status: 10, message: "it has 64 tabs" });
    }
    return !!open;
  };
  collect("error");
  for (let n = 0; n < 5; n++) {
    relay.line.end(1001, "");
    await pass(1000);
  }
  await pass(10_000);
  asked = 0;
  await pass(30_000);
  assert.equal(asked, 3);
});
