/* Many writes at once: their round trips, and each call's own outcome. */
import assert from "node:assert/strict";
import { afterEach, beforeEach, mock, test } from "node:test";

import type { BatonError, SharedState } from "../../src/types.js";
import { useClock } from "../kit.js";
import { turn, World, type Page } from "./world.js";

type State = SharedState<Record<string, string>>;

let world: World;

beforeEach(() => {
  useClock();
  world = new World();
});
afterEach(() => mock.timers.reset());

const range = (n: number) => [...Array(n).keys()];
const pageOf = (device: string) => world.device(device).connect().page();
const stored = () => world.cluster().values("s").k;
const append = (state: State, word: string, ttl?: number) =>
  state.update("k", (text = "") => text + word, { ttl });
const outcomes = (calls: Promise<unknown>[]) =>
  world.until(
    Promise.all(
      calls.map((call) =>
        call.catch((error: BatonError) => error.status ?? error.message),
      ),
    ),
  );

async function open(page: Page): Promise<State> {
  const state = await world.until(page.state<Record<string, string>>("s"));
  await world.until(state.ready);
  return state;
}

test("200 keys take one round trip, and large values leave in parts", async () => {
  const state = await open(pageOf("pc"));
  const trips = (n: number, value: string) =>
    world.roundTrips(
      Promise.all(range(n).map((key) => state.set(`${key}`, value))),
    );
  assert.equal(await trips(200, "small"), 1);
  assert.equal(await trips(33, "large".repeat(1000)), 2);
});

for (const [how, most] of [
  ["one task", 10],
  ["five tasks", 15],
] as const) {
  test(`ten devices that update a key five times in ${how} take ${most} round trips`, async () => {
    const states: State[] = [];
    const calls: Promise<string>[] = [];
    for (const n of range(10)) {
      states.push(await open(pageOf(`pc${n}`)));
    }
    for (let left = 5; left; left--) {
      calls.push(...states.map((state) => append(state, "x")));
      if (how != "one task") {
        await turn();
      }
    }
    const all = Promise.all(calls);
    const trips = await world.roundTrips(all);
    assert.ok(trips <= most, `${trips} round trips`);
    assert.deepEqual(
      (await all).sort(),
      range(50).map((n) => "x".repeat(n + 1)),
    );
  });
}

test("without a conflict, each function runs once, and the last ttl counts", async () => {
  const state = await open(pageOf("pc"));
  const first = mock.fn(() => "a");
  const calls = [state.update("k", first), append(state, "b", 1_000)];
  assert.deepEqual(await outcomes(calls), ["a", "ab"]);
  assert.equal(first.mock.callCount(), 1);
  await world.run(1_250);
  assert.equal(stored(), undefined);
});

test("a set() keeps its place between updates", async () => {
  const state = await open(pageOf("pc"));
  const calls = [..."ab-cd"].map((word) =>
    word == "-" ? state.set("k", word) : append(state, word),
  );
  assert.deepEqual(await outcomes(calls), ["a", "ab", undefined, "-c", "-cd"]);
});

test("the cluster's refusal reaches only the update that causes it", async () => {
  const state = await open(pageOf("pc"));
  world.cluster().value_bytes = 6;
  const calls = ["a", "too long", "b"].map((word) => append(state, word));
  assert.deepEqual(await outcomes(calls), ["a", "LIMIT", "ab"]);
});

test("a function that throws at its second call fails only its own update", async () => {
  const [there, here] = [await open(pageOf("one")), await open(pageOf("two"))];
  const calls = [
    append(there, "-"),
    append(here, "a"),
    here.update("k", (text) => (text == "a" ? "a!" : assert.fail("thrown"))),
    append(here, "b"),
  ];
  assert.deepEqual(await outcomes(calls), ["-", "-a", "thrown", "-ab"]);
});

for (const fate of ["goes on", "ends before the answer"]) {
  test(`an update joins no batch if it was sent by a tab that ${fate}`, async () => {
    const page = pageOf("pc");
    const { device } = page;
    const sibling = device.page();
    const [here] = [await open(page), await open(sibling)];
    const there = await open(pageOf("phone"));
    device.cut();
    await world.run();
    const calls = [..."abc"].map((word) => append(here, word));
    await world.run();
    // The page reads storage, and blocks before its map arrives.
    device.connect();
    while (page.inbox.length > 1) {
      await world.deliver(page.inbox);
    }
    page.isLoaded = false;
    await world.run();
    mock.timers.tick(1_000);
    await turn();
    while (!device.puts) {
      await world.deliver(world.queues[0]);
    }
    if (fate != "goes on") {
      sibling.kill();
    }
    await world.run(3_000);
    await world.until(append(there, "-"));
    page.inbox.length = 1; // only its session: it has missed the other tab's news
    page.isLoaded = true;
    await world.until(Promise.all(calls));
    assert.equal(stored(), fate == "goes on" ? "abc-" : "a-bc");
  });
}

for (const changes of [0, 1, 5, 7, 8, 9, 10, 12]) {
  test(`a frozen page's updates count once although storage fails, after ${changes} changes`, async () => {
    const page = pageOf("pc");
    const { device } = page;
    const [here, there] = [await open(page), await open(pageOf("phone"))];
    await open(device.page());
    await world.until(append(there, "-"));
    device.cut();
    const calls = [..."abc"].map((word) => append(here, word));
    await world.run();
    page.freeze();
    device.connect();
    await world.run(3_000);
    assert.equal(stored(), "-abc");
    for (let left = changes; left; left--) {
      await world.until(append(there, "+"));
    }
    device.broken = new Error("quota");
    page.wake();
    const results = await outcomes(calls);
    assert.equal(stored(), "-abc" + "+".repeat(changes));
    ["-a", "-ab", "-abc"].forEach((value, at) => {
      const isForgotten = changes + 2 - at >= 10;
      assert.ok(
        [value, isForgotten && "UNKNOWN"].includes(results[at] as string),
        `${results}`,
      );
    });
  });
}

test("a batch that storage can't split gives no call another's error", async () => {
  const page = pageOf("two");
  const [here, there] = [await open(page), await open(pageOf("one"))];
  world.devices.reverse(); // the other device wins
  const calls = [
    append(there, "-"),
    append(here, "a"),
    here.update("k", (text) => {
      if (text == "a") {
        return "a!";
      }
      page.device.failsFlush = true;
      throw new Error("thrown");
    }),
  ];
  assert.deepEqual(await outcomes(calls), ["-", "CONFLICT", "thrown"]);
  assert.equal(stored(), "-");
});

for (const fault of ["its page ends", "storage fails"]) {
  test(`stored updates count once or are reported, whenever ${fault}`, async () => {
    for (const steps of range(25)) {
      world = new World();
      const page = pageOf("pc");
      const { device } = page;
      const [here, there] = [await open(page), await open(pageOf("phone"))];
      device.cut();
      [..."abc"].forEach((word) => void append(here, word));
      await world.until(append(there, "-"));
      device.connect();
      for (let left = steps; left && world.queues.length; left--) {
        await world.deliver(world.queues[0]);
      }
      if (fault == "storage fails") {
        device.broken = new Error("quota");
        await world.run();
        device.broken = undefined;
        assert.equal(stored(), "-abc");
      }
      device.crash();
      await open(device.connect().page());
      await world.run(6_000);
      if (stored() != "-abc") {
        assert.deepEqual(
          [stored(), device.conflicts.at(-1)?.mine],
          ["-", "abc"],
        );
      }
    }
  });
}
