/* The device's activity, when a browser has several connections. */
import assert from "node:assert/strict";
import { test, type TestContext } from "node:test";

import { pass, settle, until, type Line } from "../kit.js";
import { baton, open, relay, useRelay } from "../page.js";

useRelay();

let revision = 4;

async function show(line: Line, activity: string, tabs = 2) {
  const devices = [{ device: "phone", mask: 31, presence: 1, tabs, activity }];
  line.say({ view: { revision: ++revision, devices } });
  await settle();
}

/** Returns the activities that would replace the relay's. */
const written = (line: Line): string[] =>
  line.got.flatMap(({ update }) =>
    update?.set_activity && !update.activity_seen ? update.activity : [],
  );

/** Opens two pages of one browser, each with a connection of its own. */
async function openTwo(t: TestContext) {
  await open();
  const other = await relay.connect();
  Object.assign(globalThis, { location: {} });
  t.after(async () => {
    await other.close();
    Reflect.deleteProperty(globalThis, "location");
  });
  for (const line of [...relay.lines]) {
    line.end(1006, "");
    await pass(1000);
  }
  const [first, second] = relay.lines.slice(2);
  return { other, first, second };
}

test("a host restores the later activity of another host", async (t) => {
  const { other, first, second } = await openTwo(t);
  await baton.update({ activity: "reading" });
  await show(first, "reading");
  await pass(100);
  await other.update({ activity: "typing" });
  assert.deepEqual(written(second), ["typing"]);
  await pass(100);
  // The relay loses the activity before any view has shown the later one.
  await show(first, "");
  assert.deepEqual(written(first), ["reading", "typing"]);
});

test("an activity that is under way doesn't outlast a later one", async (t) => {
  const { other, first } = await openTwo(t);
  await baton.update({ activity: "reading" });
  await pass(100);
  await other.update({ activity: "typing" });
  await until(() => written(first).length == 2);
  assert.deepEqual(written(first), ["reading", "typing"]);
});

test("a view without the activity doesn't erase it between sessions", async () => {
  await open();
  await baton.update({ activity: "typing" });
  await show(relay.line, "typing", 1);
  await pass(6000);
  relay.line.say({ status: 5, state: { tab: 1, session: 0 } });
  // A delayed open of an earlier connection has made a session.
  await show(relay.line, "", 1);
  await pass(100);
  assert.equal(baton.debug.snapshot().session, 102);
  assert.deepEqual(written(relay.line), ["typing", "typing"]);
});
