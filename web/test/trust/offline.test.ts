/* The stored state of a trusted device: its key, and the option offlineFor. */
import assert from "node:assert/strict";
import { afterEach, beforeEach, mock, test } from "node:test";

import type { Options, SharedState } from "../../src/types.js";
import { setWallClock, useClock } from "../kit.js";
import { World, type Device } from "../state/world.js";

const LIMITED = { offlineFor: 10_000 };
const EXPIRED = { status: "EXPIRED" };

let world: World;
let phone: Device;

beforeEach(() => {
  useClock();
  world = new World();
  phone = world.device("phone").connect();
});
afterEach(() => mock.timers.reset());

const prefs = (options?: Options, jkt?: string): Promise<SharedState> =>
  world.until(phone.page(options, jkt).state("prefs"));
const stored = () => world.cluster().values("prefs");

/** Leaves a confirmed write and a waiting one in storage, and stays offline. */
async function leaveWrites(options?: Options, jkt?: string) {
  const state = await prefs(options, jkt);
  await world.until(state.set("sent", 1));
  phone.cut();
  await world.run();
  void state.set("waits", 2);
  await world.until(state.saved());
  return state;
}

for (const [jkt, sent] of [
  ["own", true],
  ["another", false],
  [undefined, false],
] as const) {
  test(`an offline write needs its own key; the next page has ${jkt}`, async () => {
    await leaveWrites({}, "own");
    phone.restart();
    const state = await prefs({}, jkt);
    assert.equal(state.get("waits"), sent ? 2 : undefined);
    phone.connect();
    await world.run(2_000);
    assert.deepEqual(stored(), sent ? { sent: 1, waits: 2 } : { sent: 1 });
    assert.deepEqual(
      phone.errors.map((error) => /another deviceKey/.test(String(error))),
      sent ? [] : [true],
    );
  });
}

test("a write from before the option goes out", async () => {
  await leaveWrites();
  phone.restart();
  await prefs({}, "own");
  phone.connect();
  await world.run(2_000);
  assert.deepEqual(stored(), { sent: 1, waits: 2 });
});

test("an open page is locked in time, and loses no write", async () => {
  const state = await leaveWrites(LIMITED);
  let shown: unknown;
  let source = "";
  state.subscribe((values) => (shown = values));
  state.on("status", (status) => (source = status.source));
  await world.run(9_000);
  assert.deepEqual([shown, source], [{ sent: 1, waits: 2 }, "cache"]);
  await world.run(1_500);
  assert.deepEqual([shown, source], [{}, "locked"]);
  assert.deepEqual([state.get("sent"), state.all()], [undefined, {}]);
  await assert.rejects(state.set("late", 3), EXPIRED);
  await assert.rejects(state.update("sent", assert.fail as never), EXPIRED);
  phone.connect();
  await world.run(2_000);
  assert.deepEqual([shown, source], [{ sent: 1, waits: 2 }, "live"]);
  assert.deepEqual(stored(), shown);
});

for (const [by_ms, opens] of [
  [9_000, true],
  [11_000, false],
  [-3_600_000, false],
] as const) {
  test(`a page that starts offline ${by_ms} ms later`, async () => {
    await leaveWrites(LIMITED);
    phone.restart();
    setWallClock(by_ms);
    const state = await prefs(LIMITED);
    const ready = world.until(state.ready);
    await (opens ? ready : assert.rejects(ready, EXPIRED));
    assert.deepEqual(state.all(), opens ? { sent: 1, waits: 2 } : {});
  });
}
