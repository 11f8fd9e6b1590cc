/* The promises of docs/reference/state-api.md, one at a time. */
import assert from "node:assert/strict";
import { afterEach, beforeEach, mock, test } from "node:test";

import { CLOSE_FORGOTTEN, type TabPut } from "../../src/wire/wire.js";
import type { SharedState, StateOptions, Term } from "../../src/types.js";
import { useClock } from "../kit.js";
import { turn, World, type Device, type Page } from "./world.js";

let world: World;
let phone: Device;
let laptop: Device;

beforeEach(() => {
  useClock();
  world = new World();
  phone = world.device("phone").connect();
  laptop = world.device("laptop").connect();
});
afterEach(() => mock.timers.reset());

type Options = StateOptions<Record<string, unknown>>;

async function prefs(
  at: Device | Page,
  options?: Options,
): Promise<SharedState> {
  const page = "tabs" in at ? at.page() : at;
  const state = await world.until(page.state("prefs", options));
  await world.until(state.ready);
  return state;
}
const stored = (user?: string) => world.cluster(user).values("prefs");
const refuses = (write: Promise<unknown>, status: string, message?: RegExp) =>
  assert.rejects(world.until(write), { status, ...(message && { message }) });

test("a write shows at once, and resolves when the cluster has it", async () => {
  const [here, there] = [await prefs(phone), await prefs(laptop)];
  const seen: unknown[] = [];
  there.subscribe((values, changed) => seen.push([values, changed]));
  there.subscribe("size", (size) => seen.push(size));
  const written = here.set("theme", "dark");
  assert.equal(here.get("theme"), "dark");
  await world.until(written);
  assert.deepEqual(stored(), { theme: "dark" });
  await world.until(here.delete("theme"));
  assert.deepEqual(seen, [
    [{}, []],
    undefined,
    [{ theme: "dark" }, ["theme"]],
    [{}, ["theme"]],
  ]);
});

test("a refused write is rolled back in all tabs, with the limit's name", async () => {
  const [one, two] = [await prefs(phone), await prefs(phone)];
  const seen: unknown[] = [];
  two.subscribe("a", (value) => seen.push(value));
  world.cluster().keys_max = 0;
  await refuses(one.set("a", 1), "LIMIT", /keys_max/);
  assert.deepEqual([one.all(), seen], [{}, [undefined, 1, undefined]]);
});

test("no later page sends a write that was refused, however soon its page ends", async () => {
  const state = await prefs(phone);
  world.cluster().keys_max = 0;
  await world.until(state.set("a", 1).catch(() => phone.crash()));
  world.cluster().keys_max = 1;
  const later = await prefs(phone.connect());
  await world.run(1_000);
  assert.deepEqual([later.all(), stored()], [{}, {}]);
});

test("no later page sends an update whose function threw at its second call", async () => {
  const [here, there] = [await prefs(phone), await prefs(laptop)];
  phone.cut();
  const update = here.update("a", (old) => (old ? assert.fail() : 1));
  const crashed = update.catch(() => phone.crash());
  await world.until(there.set("a", 2));
  phone.connect();
  await world.until(crashed);
  await world.until(there.delete("a"));
  const later = await prefs(phone.connect());
  await world.run(1_000);
  assert.deepEqual([later.all(), stored()], [{}, {}]);
});

test("bad input is refused before it shows", async () => {
  const state = await prefs(phone);
  await refuses(state.set("a", "x".repeat(65_535)), "LIMIT", /65536/);
  await refuses(state.set("a".repeat(250), 1), "INVALID", /255/);
  await refuses(state.set("a\n", 1), "INVALID");
  await refuses(
    state.set("a", () => 1),
    "INVALID",
  );
  await refuses(
    state.update("a", async () => 1),
    "INVALID",
  );
  await refuses(state.set("a", 1, { ttl: 0 }), "INVALID");
  await refuses(state.set("a", 1, { leaderOnly: true }), "INVALID");
  const misnamed = await world.until(phone.page().state("a/b"));
  await refuses(misnamed.ready, "INVALID");
  await refuses(misnamed.set("a", 1), "INVALID");
  assert.equal(phone.puts, 0);
});

test("offline writes reach sibling tabs, outlive the browser, and go out", async () => {
  const [one, two] = [await prefs(phone), await prefs(phone)];
  await world.until(one.set("old", 1));
  phone.cut();
  for (let size = 1; size <= 50; size++) {
    void one.set("size", size);
    await world.run();
  }
  assert.equal(two.get("size"), 50);
  assert.equal(await world.until(one.saved()), true);
  phone.restart();
  const later = await prefs(phone);
  const statuses: unknown[] = [];
  later.on("status", (status) => statuses.push(status));
  assert.deepEqual(later.all(), { old: 1, size: 50 });
  await world.run();
  phone.connect();
  await world.run(1_000);
  assert.deepEqual(stored(), { old: 1, size: 50 });
  assert.equal(phone.puts, 2, "only a key's last value is sent");
  assert.deepEqual(statuses, [
    { source: "cache", pending: 1 },
    { source: "live", pending: 1 },
    { source: "live", pending: 0 },
  ]);
});

test("the device whose write lost hears both values, even in a later page", async () => {
  const [here, there] = [await prefs(phone), await prefs(laptop)];
  laptop.cut();
  void there.set("theme", "blue");
  await world.until(here.set("theme", "dark"));
  phone.restart();
  laptop.connect();
  await world.run();
  await world.until(there.set("theme", "green"));
  await prefs(phone.connect());
  await prefs(phone);
  assert.deepEqual(phone.conflicts, [
    {
      name: "prefs",
      key: "theme",
      mine: "dark",
      theirs: "green",
      writer: "laptop",
      certain: true,
    },
  ]);
  assert.deepEqual(laptop.conflicts, []);
});

test("a conflict that is older than the kept versions is still reported", async () => {
  const [here, there] = [await prefs(phone), await prefs(laptop)];
  laptop.cut();
  void there.set("n", 0);
  await world.until(here.set("n", "mine"));
  phone.cut();
  laptop.connect();
  for (let n = 1; n <= world.cluster().kept + 1; n++) {
    await world.run();
    await world.until(there.set("n", n));
  }
  phone.connect();
  await world.run();
  assert.deepEqual(
    phone.conflicts.map(({ mine, theirs, certain }) => [mine, theirs, certain]),
    [["mine", 11, false]],
  );
});

test("writes that knew the last one are no conflicts", async () => {
  const [here, there] = [await prefs(phone), await prefs(laptop)];
  await world.until(here.set("n", 1));
  phone.cut();
  await world.until(there.delete("n"));
  await world.until(there.update("n", () => 2));
  phone.connect();
  await world.run();
  await world.until(here.set("n", 3, { ttl: 100 }));
  await world.run(1_000);
  assert.deepEqual([phone.conflicts, laptop.conflicts], [[], []]);
});

test("a device that never had the map causes a conflict, a backend doesn't", async () => {
  const here = await prefs(phone);
  const tablet = world.device("tablet");
  void (await prefs(tablet)).set("a", "tablet");
  await world.until(Promise.all([here.set("a", 1), here.set("b", 1)]));
  const value = new TextEncoder().encode("plain text");
  world
    .cluster()
    .put({ key: "prefs/b", value, id: 1 } as Required<TabPut>, "backend");
  tablet.connect();
  await world.run();
  assert.deepEqual(here.all(), { a: "tablet", b: "plain text" });
  assert.deepEqual(
    phone.conflicts.map(({ writer }) => writer),
    ["tablet"],
  );
});

test("merge() gets the base and both values", async () => {
  const merge = mock.fn<NonNullable<Options["merge"]>>(() => "merged");
  const [here, there] = [await prefs(phone), await prefs(laptop, { merge })];
  await world.until(here.set("text", "base"));
  laptop.cut();
  void there.set("text", "draft");
  const written = there.set("text", "mine");
  await world.until(here.set("text", "theirs"));
  laptop.connect();
  await world.until(written);
  assert.deepEqual(
    merge.mock.calls.map((call) => call.arguments),
    [["base", "mine", "theirs", "text"]],
  );
  assert.deepEqual([here.get("text"), phone.conflicts], ["merged", []]);
});

test("concurrent updates each count once, and resolve with their value", async () => {
  const tabs = [await prefs(phone), await prefs(phone), await prefs(laptop)];
  const all = [...tabs, ...tabs].map((tab) =>
    tab.update("n", (n = 0) => Number(n) + 1),
  );
  assert.deepEqual(
    (await world.until(Promise.all(all))).sort(),
    [1, 2, 3, 4, 5, 6],
  );
});

test("an update whose answer was lost long ago isn't applied again", async () => {
  const [here, there] = [await prefs(phone), await prefs(laptop)];
  const add = (n: unknown = 0) => Number(n) + 1;
  await world.until(here.set("n", 0));
  const lost = here.update("n", add);
  await turn();
  while (phone.puts < 2) {
    await world.deliver(world.queues[0]);
  }
  phone.cut();
  for (let n = 0; n < 10; n++) {
    await world.until(there.update("n", add));
  }
  phone.connect();
  await refuses(lost, "UNKNOWN");
  assert.deepEqual(stored(), { n: 11 });
});

test("a closed page's update becomes a conflict if the key has changed", async () => {
  const [here, there] = [await prefs(phone), await prefs(laptop)];
  phone.cut();
  void here.update("a", () => "mine");
  void here.update("b", () => "mine");
  await world.until(there.set("a", "theirs"));
  phone.restart();
  await prefs(phone.connect());
  await world.run(6_000);
  assert.deepEqual(stored(), { a: "theirs", b: "mine" });
  assert.deepEqual(
    phone.conflicts.map(({ mine, theirs }) => [mine, theirs]),
    [["mine", "theirs"]],
  );
});

test("that conflict is reported, whenever the next page ends", async () => {
  const there = await prefs(laptop);
  for (let steps = 0; steps < 4; steps++) {
    const key = `k${steps}`;
    const here = await prefs(phone);
    phone.cut();
    void here.update(key, () => "mine");
    await world.until(there.set(key, "theirs"));
    phone.restart();
    await prefs(phone.connect());
    mock.timers.tick(6_000);
    await turn();
    for (let left = steps; left && world.queues.length; left--) {
      await world.deliver(world.queues[0]);
    }
    phone.restart();
    await prefs(phone.connect());
    await world.run(6_000);
    assert.equal(phone.conflicts.at(-1)?.key, key);
  }
});

test("a key expires, also offline", async () => {
  const state = await prefs(phone);
  const seen: unknown[] = [];
  await world.until(state.set("typing", true, { ttl: 2_000 }));
  state.subscribe("typing", (typing) => seen.push(typing));
  phone.cut();
  await world.run(1_750);
  assert.deepEqual(seen, [true]);
  await world.run(500);
  assert.deepEqual(seen, [true, undefined]);
});

test("a leader's key takes only writes of the term, which end with it", async () => {
  const [here, there] = [await prefs(phone), await prefs(laptop)];
  const over = new AbortController();
  const term = { scope: "user", epoch: 5, signal: over.signal } as Term;
  world.cluster().epoch = 5;
  await world.until(here.set("cursor", 1, { term, leaderOnly: true }));
  await refuses(there.set("cursor", 2), "NOT_ALLOWED");
  phone.cut();
  const late = here.set("cursor", 3, { term });
  assert.equal(await world.until(here.saved()), false);
  over.abort();
  await refuses(late, "STALE_EPOCH");
  assert.equal(here.get("cursor"), 1);
});

test("the term of a role or slot fences a write by its own epoch", async () => {
  const state = await prefs(phone);
  const { signal } = new AbortController();
  const set = (term: object, leaderOnly = false) =>
    state.set("n", 1, { term: { ...term, signal } as Term, leaderOnly });
  Object.assign(world.cluster().slotEpochs, { "sync/0": 7, "user/2": 8 });
  await world.until(set({ scope: "sync", epoch: 7 }));
  await world.until(set({ scope: "user", slot: 2, epoch: 8 }));
  await refuses(set({ scope: "sync", epoch: 6 }), "STALE_EPOCH");
  await refuses(set({ scope: "sync", epoch: 7 }, true), "INVALID");
  await refuses(set({ scope: "sync", epoch: 0.1, local: true }), "INVALID");
});

test("history lists the last versions, and restore writes one again", async () => {
  const state = await prefs(phone);
  for (let n = 1; n <= 12; n++) {
    await world.until(state.set("n", n));
  }
  const versions = await world.until(state.history("n"));
  assert.deepEqual(
    versions.map(({ value }) => value),
    [12, 11, 10, 9, 8, 7, 6, 5, 4, 3],
  );
  await world.until(state.restore("n", versions[8].revision));
  assert.deepEqual(stored(), { n: 4 });
  await refuses(state.restore("n", versions[9].revision), "NOT_FOUND");
});

test("a user's writes wait for that user", async () => {
  const alice = await prefs(phone);
  await world.until(alice.set("seen", 1));
  phone.cut();
  const written = alice.set("secret", 1);
  await world.run();
  phone.connect("bob");
  await refuses(written, "UNKNOWN", /stored/);
  await world.run(1_000);
  assert.deepEqual([alice.all(), stored("bob")], [{}, {}]);
  phone.restart();
  await prefs(phone.connect("alice"));
  await world.run(1_000);
  assert.deepEqual(stored(), { seen: 1, secret: 1 });
});

test("a write of a page that never connected counts only if the last user returns", async () => {
  await prefs(phone);
  for (const [key, user] of [
    ["kept", "alice"],
    ["dropped", "bob"],
  ]) {
    phone.restart();
    void (await prefs(phone)).set(key, 1);
    await world.run();
    phone.restart();
    await prefs(phone.connect(user));
    await world.run(1_000);
  }
  await prefs(phone.connect("alice"));
  await world.run(1_000);
  assert.deepEqual([stored(), stored("bob")], [{ kept: 1 }, {}]);
  assert.match(String(phone.errors), /dropped.*scope/);
});

test("before any user, a write is stored only if `scope` names one", async () => {
  for (const scope of [undefined, "alice"]) {
    const device = world.device(`new ${scope}`);
    const state = await prefs(device.page({ scope }));
    void state.set(String(scope), 1);
    assert.equal(await world.until(state.saved()), !!scope);
    if (scope) {
      device.restart();
      await prefs(device.page({ scope }));
    }
    device.connect();
    await world.run(1_000);
  }
  assert.deepEqual(stored(), { undefined: 1, alice: 1 });
});

test("an erased user leaves nothing on the device", async () => {
  const state = await prefs(phone);
  await world.until(state.set("a", 1));
  const waiting = state.set("b", 1);
  await turn();
  phone.cut({ state: "closed", code: CLOSE_FORGOTTEN, reason: "erased" });
  await refuses(waiting, "NOT_ALLOWED");
  assert.deepEqual(state.all(), {});
  phone.restart();
  assert.deepEqual((await prefs(phone)).all(), {});
});

test("waiting writes are bounded", async () => {
  const state = await prefs(phone);
  phone.cut();
  for (let n = 0; n < 1_000; n++) {
    void state.set(`k${n}`, n);
  }
  await refuses(state.set("more", 1), "LIMIT", /1000/);
  void state.set("k1", "a key that waits can still change");
  assert.match(String(state.get("k1")), /change/);
});

test("without storage, writes work, and saved() says that they aren't safe", async () => {
  const state = await prefs(phone);
  phone.broken = new Error("quota");
  phone.cut();
  const written = state.set("a", 1);
  assert.equal(await world.until(state.saved()), false);
  phone.connect();
  await world.until(written);
  assert.equal(phone.errors.length, 1);
});

test("close() ends the calls, and says that stored writes go on", async () => {
  const page = phone.page();
  const [state] = [await prefs(page), await prefs(phone)];
  const written = state.set("a", 1);
  page.close();
  await refuses(written, "UNKNOWN", /stored/);
  await refuses(state.set("b", 1), "UNAVAILABLE");
  await world.run(1_000);
  assert.deepEqual(stored(), { a: 1 });
});

test("a sibling sends what a page writes while it closes", async () => {
  const page = phone.page();
  const [state] = [await prefs(page), await prefs(phone)];
  page.leave();
  void state.set("draft", 1);
  await turn();
  page.kill();
  await world.run(1_500);
  assert.deepEqual(stored(), { draft: 1 });
});

test("an update that has met a conflict goes on in a recreated cluster", async () => {
  const state = await prefs(phone);
  await world.until(state.set("n", 1));
  const cluster = world.cluster();
  cluster.revision += 100;
  cluster.put({ key: "prefs/n", value: Buffer.from("5") } as never, "other");
  const { puts } = phone;
  const updated = state.update("n", (n) => Number(n ?? 0) + 1);
  // The page gets the refusal, but not the version that has caused it.
  await turn();
  const next = () => phone.queues.slice(0, -1).find((queue) => queue.length);
  for (let queue; (queue = next());) {
    await world.deliver(queue);
  }
  assert.equal(phone.puts, puts + 1);
  Object.assign(cluster, { stream: Uint8Array.of(8), revision: 1, log: [] });
  phone.connect();
  await world.until(updated);
  assert.deepEqual(state.all(), { n: 1 });
});

test("another cluster's map replaces the stored one", async () => {
  const state = await prefs(phone);
  await world.until(Promise.all([state.set("a", 1), state.set("b", 1)]));
  phone.restart();
  Object.assign(world.cluster(), {
    stream: Uint8Array.of(8),
    revision: 1,
    log: [],
  });
  await world.until((await prefs(phone.connect())).set("c", 1));
  phone.restart();
  assert.deepEqual(
    [(await prefs(phone)).all(), phone.conflicts],
    [{ c: 1 }, []],
  );
});
