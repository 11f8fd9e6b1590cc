/* baton.join() in the tabs of one device, with a relay in memory. */
import assert from "node:assert/strict";
import { beforeEach, test } from "node:test";

import type { Room, RoomEvents, Term } from "../../src/types.js";
import {
  CLOSE_FORBIDDEN,
  CLOSE_REMOVED,
  CLOSE_ROOMS,
  LEVEL_DEVICE,
  LEVEL_GROUP,
  FEATURE_ROOMS,
  TARGET_USER,
  CLOSE_TOKEN,
  type DeviceView,
} from "../../src/wire/wire.js";
import { openTab, page, relay, useDevice } from "../device.js";
import { pass, settle, tokenOf } from "../kit.js";
import { deviceOf, OWN, Rooms } from "./kit.js";

let rooms: Rooms;
useDevice();
beforeEach(() => {
  rooms = new Rooms(relay);
});

async function join(name = "board"): Promise<Room> {
  const room = await (await openTab()).join(name);
  await settle();
  return room;
}

function collect<K extends keyof RoomEvents>(room: Room, name: K) {
  const all: RoomEvents[K][] = [];
  room.on(name, (event) => all.push(event));
  return all;
}

const statusOf = ({ debug }: Pick<Room, "debug">) => debug.snapshot().status;
const bytes = (value: unknown) =>
  new TextEncoder().encode(JSON.stringify(value));

/** Advances the clock until the condition holds, and lets the rest follow. */
async function until(holds: () => boolean, step: number): Promise<void> {
  for (let steps = 0; !holds(); steps++) {
    assert.ok(steps < 200, `never: ${holds}`);
    await pass(step, step);
  }
  await settle();
  await settle();
}

async function lead(room: Room): Promise<Term[]> {
  const terms: Term[] = [];
  room.lead((term) => void terms.push(term));
  await settle();
  rooms.grant(LEVEL_GROUP, 7);
  await settle();
  return terms;
}

test("tabs share a membership, which ends with the last of them", async () => {
  await openTab(); // it never joins
  const [one, two] = [await join(), await join()];
  assert.equal(relay.lines.length, 1);
  assert.equal(rooms.lines.length, 1);
  const { token, device, user } = rooms.line.last("hello")!;
  assert.deepEqual([token, device, user], ["", "phone", "*"]);
  assert.deepEqual([two.name, two.user, two.device], ["board", "alice", OWN]);
  await one.leave();
  await settle();
  assert.equal(rooms.line.ended, undefined);
  await two.leave();
  await settle();
  assert.ok(rooms.line.ended);
  assert.equal(relay.line.ended, undefined);
});

test("a name gives the same room until it's left", async () => {
  const baton = await openTab();
  const [one, two] = await Promise.all([baton.join("a"), baton.join("a")]);
  assert.equal(one, two);
  const statuses = collect(one, "status");
  await one.leave();
  assert.equal(statuses.at(-1)!.state, "closed");
  const left = { status: "UNAVAILABLE", message: /call join\(\) again/ };
  await assert.rejects(one.send("all", 1), left);
  await assert.rejects(one.state("s").set("k", 1), left);
  await assert.rejects(one.update({ activity: "x" }), left);
  assert.notEqual(await baton.join("a"), one);
  await assert.rejects(baton.join("a/b"), { status: "INVALID" });
});

test("a member can pose neither as the leader nor as a repeat", async () => {
  const messages = collect(await join(), "message");
  const from = (user: string, level: number) => {
    const sender = { device: deviceOf(user), tab: "t", session: 5, epoch: 9 };
    return { delivery: { ...sender, tabs: [1], id: 7, level, data: bytes(1) } };
  };
  // Each member leads its own device.
  rooms.line.say(
    from("eve", LEVEL_DEVICE),
    from("bob", LEVEL_GROUP),
    from("bob", LEVEL_GROUP),
  );
  await settle();
  assert.deepEqual(
    messages.map(({ user, scope, epoch }) => [user, scope, epoch]),
    [
      ["eve", undefined, 0],
      ["bob", "user", 9],
    ],
  );
});

test("presence, leaders and messages name their users", async () => {
  const room = await join();
  const presence = collect(room, "presence");
  const leaders = collect(room, "leader");
  const messages = collect(room, "message");
  const bob = deviceOf("bob@example.org");
  const view = (device: string, presence: number) =>
    ({ device, mask: 31, presence, tabs: 1 }) as DeviceView;
  const from = { device: bob, tab: "t", session: 5, epoch: 0 };
  const delivery = { ...from, tabs: [1], level: 0, data: bytes("hi") };
  rooms.line.say(
    {
      view: {
        revision: 3,
        whole: true,
        recovered: false,
        devices: [
          view(bob, 2),
          view(deviceOf("bob@example.org", "b"), 1),
          view(deviceOf("gone"), 4),
          view(OWN, 2),
        ],
        leader: { ...from, epoch: 9, backup_device: "" },
      },
    },
    { delivery },
    { delivery: { ...delivery, device: "" } },
  );
  await settle();
  assert.deepEqual(
    presence
      .at(-1)!
      .members.map((one) => [one.user, one.presence, one.devices.length]),
    [
      ["alice", "away", 1],
      ["bob@example.org", "active", 2],
    ],
  );
  assert.deepEqual(
    leaders.map(({ user, epoch }) => [user, epoch]),
    [["bob@example.org", 9]],
  );
  assert.deepEqual(
    messages.map(({ user, data }) => [user, data]),
    [
      ["bob@example.org", "hi"],
      ["", "hi"],
    ],
  );
  await room.send(messages[0], "answer");
  const { device, name } = rooms.line.last("send")!;
  assert.deepEqual([device, name], [bob, "t"]);
});

test("a message between two tabs of the device names their user", async () => {
  const [one, two] = [await join(), await join()];
  const messages = collect(two, "message");
  await one.send("all", 1);
  await settle();
  assert.deepEqual(
    messages.map(({ user, device }) => [user, device]),
    [["alice", OWN]],
  );
});

test("a user is a target only in a room", async () => {
  const baton = await openTab();
  const room = await baton.join("board");
  await room.send({ user: "bob" }, 1);
  const { target, device, keep } = rooms.line.last("send")!;
  assert.deepEqual([target, device, keep], [TARGET_USER, "bob", true]);
  assert.equal(relay.line.last("send"), undefined);
  const invalid = { status: "INVALID" };
  for (const to of [{ user: "" }, { user: 1 }, "backend", "device", null]) {
    await assert.rejects(room.send(to as never, 1), invalid);
  }
  await assert.rejects(room.request({ user: "bob" } as never, 1), invalid);
  await assert.rejects(baton.send({ user: "bob" } as never, 1), invalid);
});

test("state waits offline, and its versions name their user", async () => {
  const room = await join();
  const aura = room.state("aura");
  await aura.ready;
  relay.up = false;
  relay.line.end(1006, "");
  await settle();
  const written = aura.set("colour", "red");
  await pass(3000, 250);
  assert.notEqual(statusOf(room).state, "online");
  relay.up = true;
  await pass(6000, 250);
  await written;
  const [{ user, writer, value }] = await aura.history("colour");
  assert.deepEqual([user, writer, value], ["alice", OWN, "red"]);
});

test("a room resumes its session as soon as the device is back", async () => {
  const room = await join();
  const terms = await lead(room);
  const { session } = room.debug.snapshot();
  relay.line.end(1006, "");
  await until(() => relay.lines.length > 1, 10);
  const { tabs, user, device } = rooms.line.last("hello")!;
  assert.equal(rooms.lines.length, 2);
  assert.deepEqual(
    [tabs[0].session, user, device],
    [session, "acme/baton-room:board", "phone"],
  );
  assert.equal(terms[0].signal.aborted, false);
});

test("a closing leader says its goodbye before its page does", async () => {
  const baton = await openTab();
  const [term] = await lead(await baton.join("board"));
  term.state = "half done";
  await baton.close();
  await settle();
  assert.ok(term.signal.aborted);
  const { state } = rooms.line.last("leave")!;
  assert.deepEqual(state, bytes({ user: "half done" }));
});

test("a frozen page leaves as frozen, and returns", async () => {
  const room = await join();
  page.dispatchEvent(new Event("freeze"));
  await settle();
  assert.equal(rooms.line.last("leave")!.frozen, true);
  page.dispatchEvent(new Event("resume"));
  await settle();
  await room.send("all", 1);
  assert.equal(rooms.lines.length, 1);
});

for (const [code, status] of [
  [CLOSE_FORBIDDEN, "NOT_ALLOWED"],
  [CLOSE_REMOVED, "NOT_ALLOWED"],
  [CLOSE_ROOMS, "LIMIT"],
] as const) {
  test(`join() rejects for the close code ${code}`, async () => {
    const baton = await openTab();
    rooms.refusal = [code, "the reason"];
    const error = { status, code, message: "the reason" };
    await assert.rejects(baton.join("board"), error);
    assert.equal(baton.debug.snapshot().status.state, "online");
    rooms.refusal = undefined;
    assert.equal(statusOf(await baton.join("board")).state, "online");
  });
}

test("an older relay gets no frame for a room", async () => {
  relay.features &= ~FEATURE_ROOMS;
  await assert.rejects(join(), { status: "UNSUPPORTED", message: /upgrade/ });
  assert.equal(rooms.lines.length, 0);
});

test("a room waits while an upgrade gives it an older relay", async () => {
  const room = await join();
  const statuses = collect(room, "status");
  for (const state of ["offline", "online"]) {
    relay.features ^= FEATURE_ROOMS;
    relay.line.end(1006, "");
    await pass(2000);
    assert.equal(statuses.at(-1)!.state, state);
  }
});

test("a removed member's tabs close, and say why", async () => {
  const both = [await join(), await join()];
  const statuses = collect(both[0], "status");
  const [term] = await lead(both[1]);
  await both[0].state("aura").set("colour", "red");
  rooms.on = () => true;
  const refused = { status: "NOT_ALLOWED", message: "removed" };
  const waiting = assert.rejects(both[0].state("aura").set("n", 1), {
    status: "UNKNOWN",
    message: /^removed; .* may have been applied/,
  });
  await settle();
  rooms.line.end(CLOSE_REMOVED, "removed");
  await settle();
  await waiting;
  const { state, code, user } = statuses.at(-1)!;
  assert.deepEqual([state, code, user], ["closed", 4206, "acme/alice"]);
  assert.ok(term.signal.aborted);
  assert.deepEqual(both[0].state("aura").all(), {});
  await assert.rejects(both[1].send("all", 1), refused);
  await pass(60_000, 5000);
  assert.equal(rooms.lines.length, 1);
});

test("a room joins again whenever the user's rights change", async () => {
  const room = await join();
  for (let times = 0; times < 6; times++) {
    rooms.line.end(CLOSE_TOKEN, "the rights have changed");
    await until(() => rooms.lines.length == times + 2, 250);
    assert.equal(statusOf(room).state, "online");
  }
});

test("a room is closed while tokens are refused, and then returns", async () => {
  const baton = await openTab({ token: () => tokenOf("alice") });
  const room = await baton.join("board");
  const { on } = relay;
  relay.on = (line) => (line.end(CLOSE_TOKEN, "expired"), true);
  relay.line.end(CLOSE_TOKEN, "expired");
  await until(() => statusOf(baton).state == "closed", 1000);
  const { state, code } = statusOf(room);
  assert.deepEqual([state, code], ["closed", CLOSE_TOKEN]);
  await assert.rejects(room.send("all", 1), { status: "NOT_ALLOWED" });
  relay.on = on;
  await until(() => statusOf(baton).state == "online", 1000);
  await room.send("all", 1);
});

test("signOut() closes the rooms, and counts what waited there", async () => {
  const baton = await openTab();
  const room = await baton.join("board");
  await room.state("aura").ready;
  relay.up = false;
  relay.line.end(1006, "");
  await settle();
  const ended = Promise.allSettled([
    room.state("aura").set("colour", "red"),
    room.send("all", 1),
  ]);
  await settle();
  const out = baton.signOut();
  await pass(1000);
  assert.deepEqual(await out, { dropped: true, writes: 1, messages: 1 });
  assert.ok((await ended).every(({ status }) => status == "rejected"));
  assert.equal(statusOf(room).state, "closed");
});

test("a join() fails whenever its client closes before its end", async () => {
  for (let microtasks = 0; microtasks < 6; microtasks++) {
    const baton = await openTab();
    const joined = Promise.allSettled([baton.join("board")]);
    for (let n = 0; n < microtasks; n++) {
      await Promise.resolve();
    }
    void baton.close();
    await pass(6000, 500);
    assert.equal((await joined)[0].status, "rejected", `after ${microtasks}`);
  }
});

test("offline, only a known user joins, and no other sends for her", async () => {
  relay.up = false;
  let joined: Room | undefined;
  const first = await openTab({ token: tokenOf("alice") });
  void first.join("board").then((room) => (joined = room));
  await pass(6000, 500);
  assert.equal(joined, undefined);
  relay.up = true;
  await pass(6000, 500);
  assert.ok(joined);
  await first.close();

  let token: string | undefined = undefined;
  const opening = openTab({ token: () => token!, webSocket: relay.socket });
  await pass(1000);
  const room = await (await opening).join("board");
  assert.equal(room.user, "alice");
  const refused = { status: "NOT_ALLOWED" };
  const calls = [room.state("aura").set("n", 1), room.send("all", 1)].map(
    (call) => assert.rejects(call, refused),
  );
  const { length } = rooms.lines;
  token = tokenOf("bob");
  await pass(6000, 500);
  await Promise.all(calls);
  assert.equal(rooms.lines.length, length);
  assert.equal((await (await opening).join("board")).user, "bob");
});
