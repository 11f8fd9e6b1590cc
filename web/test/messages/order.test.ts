/* Messages arrive once and in their sender's order, whatever way they take. */
import assert from "node:assert/strict";
import { test } from "node:test";

import type { Baton, Term } from "../../src/types.js";
import { CONFLICT, LEVEL_GROUP, type Delivery } from "../../src/wire/wire.js";
import { openTab, relay, say, useDevice } from "../device.js";
import { pass, settle, type Outgoing } from "../kit.js";

useDevice();

const stream = Uint8Array.of(0x81, 1);
const start = { kept: { stream, revision: 4 } };

/** A message whose data, id and sequence are `n`. */
const message = (n: number, more: Partial<Delivery>): Outgoing => ({
  delivery: {
    ...{ device: "laptop", tab: "t", session: 3, level: 0, epoch: 0 },
    tabs: [1],
    id: n,
    sequence: n,
    data: new TextEncoder().encode(`${n}`),
    ...more,
  },
});

const sent = (re: number, revision: number) => ({ re, sent: { revision } });

const sends = () => relay.line.got.flatMap(({ send }) => send ?? []);

function listen(tab: Baton): unknown[] {
  const heard: unknown[] = [];
  tab.on("message", ({ data }) => heard.push(data));
  tab.on("gap", () => heard.push("gap"));
  return heard;
}

for (const writer of [7, 0]) {
  const sender = writer ? "a writer" : "an older library";
  test(`the next page drops what came as an early copy from ${sender}`, async () => {
    const first = await openTab();
    const heard = listen(first);
    await say(start, message(1, { writer, keep: true }));
    await first.close();
    await settle();
    const later = listen(await openTab());
    await say(
      message(1, { writer, revision: 5 }),
      message(2, { writer, revision: 6 }),
    );
    assert.deepEqual([heard, later], [[1], [2]]);
  });
}

test("a backend's id may come again with another revision", async () => {
  const heard = listen(await openTab());
  const backend = { device: "", tab: "", id: 7 };
  await say(
    start,
    message(1, { ...backend, revision: 5 }),
    message(2, { ...backend, revision: 6 }),
    message(2, { ...backend, revision: 6 }),
  );
  assert.deepEqual(heard, [1, 2]);
});

test("an early copy waits for the first listener", async () => {
  const tab = await openTab();
  await say(start, message(1, { keep: true }), message(1, { revision: 5 }));
  const heard = listen(tab);
  await settle();
  assert.deepEqual(heard, [1]);
});

test("a message behind a later one of its writer is dropped", async () => {
  const heard = listen(await openTab());
  await say(
    message(3, { writer: 7 }),
    message(2, { writer: 7 }),
    message(1, { writer: 8 }),
  );
  assert.deepEqual(heard, [3, 1]);
});

test("messages that may overtake each other have different writers", async () => {
  const tab = await openTab();
  for (const keep of [true, false]) {
    for (const urgency of ["normal", "urgent", "bulk", "normal"] as const) {
      await tab.send("all", 0, { keep, urgency });
    }
  }
  const writers = sends().map(({ writer }) => writer);
  assert.deepEqual(
    writers.map((writer) => writers.indexOf(writer)),
    [0, 1, 2, 0, 4, 5, 6, 4],
  );
  assert.deepEqual(
    sends().map(({ sequence }) => sequence),
    [1, 2, 3, 4, 5, 6, 7, 8],
  );
});

test("a relay without the cluster gets waiting messages, and what came before", async (t) => {
  t.mock.method(Math, "random", () => 0.5); // it tries the other relay after 1 s
  relay.features = 511;
  const tab = await openTab();
  relay.on = (line, { id, send, hello }) => {
    if (send?.sequence == 1) {
      line.say(sent(id!, 44));
    }
    if (hello) {
      const user = { namespace: "acme", group: "alice", device: "phone" };
      line.say(
        { welcome: { ...user, features: 511, relay: "r2", token_ms: 1e9 } },
        { cluster: { stale: true, age_ms: 0 } },
      );
    }
    return true;
  };
  await tab.send("all", 1);
  const ended = assert.rejects(tab.send("all", 2));
  await settle();
  relay.line.end(1006, "");
  await pass(400);
  assert.deepEqual(
    sends().map(({ sequence, after }) => [sequence, after]),
    [[2, 44]],
  );
  await tab.close();
  await ended;
});

test("the device's own tabs get no message before an earlier one of a leader", async () => {
  relay.features = 511;
  const [tab, other] = [await openTab(), await openTab()];
  const heard = listen(other);
  const leads = new Promise<Term>((done) =>
    tab.lead("user", (term) => {
      done(term);
      return new Promise(() => undefined);
    }),
  );
  const right = { epoch: 9, right_ms: 5000, echoes: 0, state: Uint8Array.of() };
  await say(start, { grant: { tab: 1, level: LEVEL_GROUP, ...right } });
  relay.on = (line, { id, send }) => {
    if (send) {
      line.say(sent(id!, 4 + send.sequence!));
    }
    return !!send;
  };
  await tab.send("all", 1, await leads);
  await tab.send("all", 2);
  await settle();
  assert.deepEqual(heard, []);
  await say(
    ...sends().map(({ id, writer, sequence }) =>
      message(sequence!, { id, writer, revision: 4 + sequence! }),
    ),
  );
  await tab.send("all", 3);
  await settle();
  assert.deepEqual(heard, [1, 2, 3]);
});

test("a tab that has never had a session repeats a kept message", async () => {
  relay.on = (line, { hello, send }) => {
    if (hello) {
      const names = { namespace: "acme", group: "alice", device: "phone" };
      const limits = { token_ms: 1e9, messages_per_second: 100 };
      line.say({
        welcome: { features: 255, relay: "r1", ...names, ...limits },
      });
      line.say({ cluster: { stale: true, age_ms: 5000 } });
    }
    return !!(hello ?? send);
  };
  const opening = openTab();
  await pass(5000, 100);
  const tab = await opening;
  const sending = tab.send("all", 1);
  await pass(100);
  assert.equal(sends().length, 1);
  relay.on = undefined;
  relay.line.end(1006, "");
  await pass(2000, 100);
  assert.equal(sends().length, 1);
  await sending;
});

test("a repeat behind later messages ends as UNKNOWN", async () => {
  const tab = await openTab();
  relay.on = () => true;
  const failed = assert.rejects(tab.send("all", 1), { status: "UNKNOWN" });
  await settle();
  const { id } = relay.line.got.find(({ send }) => send)!;
  await say({ re: id, status: CONFLICT, message: "a lower sequence" });
  await failed;
});

test("a new connection gets the last activity, not the view's", async () => {
  const tab = await openTab();
  for (const activity of ["free", ""]) {
    await tab.update({ activity });
    const view = { device: "phone", mask: 8, activity: "in a call" };
    await say({
      view: { revision: 5, whole: true, recovered: true, devices: [view] },
    });
    relay.line.end(1006, "");
    await pass(1000);
    const { update } = relay.line.got.find((one) => one.update?.set_activity)!;
    assert.equal(update!.activity, activity);
    assert.ok(!update!.activity_seen);
  }
});
