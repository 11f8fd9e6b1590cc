/* On a slow link, requests wait at the host, where urgent ones overtake. */
import assert from "node:assert/strict";
import { test } from "node:test";

import { pass, settle } from "../kit.js";
import { baton, collect, open, relay, useRelay } from "../page.js";

useRelay();

const DATA = new Uint8Array(4000);

function flood(n: number): void {
  for (let at = 0; at < n; at++) {
    baton.send("all", DATA).catch(() => undefined);
  }
}
const arrived = (): number => relay.line.got.filter(({ send }) => send).length;

test("a leader's messages arrive before its resignation", async () => {
  await open();
  baton.lead("user", () => undefined);
  relay.grant(2, 6);
  await settle();
  relay.on = (_, { resign }) => !resign;
  flood(40);
  await settle();
  assert.equal(arrived(), 5);
  await baton.resign("user");
  const resigned = relay.line.got.findIndex(({ resign }) => resign);
  assert.equal(
    relay.line.got.findLastIndex(({ send }) => send),
    resigned - 1,
  );
  assert.equal(arrived(), 40);
});

test("a goodbye doesn't drop the messages that wait", async () => {
  await open();
  relay.on = () => true;
  flood(40);
  await settle();
  await baton.close();
  assert.equal(arrived(), 40);
  assert.ok(relay.line.got.at(-1)!.leave);
});

test("messages flow while the cluster doesn't confirm them", async () => {
  await open();
  relay.on = (_, { send }) => !!send;
  flood(40);
  await pass(2000, 20);
  assert.equal(arrived(), 40);
});

test("quality reports changes, and the current one to a new listener", async () => {
  await open();
  const ping = async (rtt_ms: number) => {
    const seq = ++relay.pings;
    relay.line.say({
      ping: { seq, echoes: seq - 1, right_ms: 0, next_ms: 9000, rtt_ms },
    });
    await pass(300);
  };
  for (let time = 0; time < 10; time++) {
    await ping(400);
  }
  const told = collect("quality");
  await ping(410);
  assert.equal(told.length, 1);
  assert.ok(told[0].rtt >= 300 && told[0].rtt <= 400, `${told[0].rtt}`);
  relay.on = () => true;
  relay.line.say({ mark: { waiting_bytes: 7000 } });
  flood(10);
  await pass(300);
  assert.deepEqual(relay.line.last("mark"), { waiting_bytes: 7000 });
  const { backlog, via } = told.at(-1)!;
  assert.deepEqual([Math.floor(backlog.up / 4000), backlog.down], [5, 7000]);
  assert.equal(via, "websocket");
});
