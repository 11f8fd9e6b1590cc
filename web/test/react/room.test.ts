/* useRoom(), and the other hooks with its room. */
import assert from "node:assert/strict";
import { afterEach, beforeEach, test } from "node:test";

import { createElement, StrictMode } from "react";
// @ts-expect-error Its types aren't installed.
import { createRoot } from "react-dom/client";

import {
  useBaton,
  useLeader,
  useMessages,
  usePresence,
  useRoom,
  useSharedState,
} from "../../src/react.js";
import type { RoomOptions } from "../../src/types.js";
import {
  CLOSE_REMOVED,
  LEVEL_GROUP,
  type DeviceView,
} from "../../src/wire/wire.js";
import { pass, settle } from "../kit.js";
import { relay, useRelay } from "../page.js";
import { deviceOf, Rooms } from "../rooms/kit.js";

let root: { render(element: unknown): void };
let rooms: Rooms;
let seen: ReturnType<typeof useBoard>;
const senders: string[] = [];

afterEach(async () => {
  root.render(null);
  await pass(6_000, 500);
});
useRelay();
beforeEach(() => {
  rooms = new Rooms(relay);
  // The least of a page that React needs for components without output.
  Object.assign(globalThis, { window: { HTMLIFrameElement: class {} } });
  const page = { nodeType: 9, addEventListener() {} };
  const element = { ...page, nodeType: 1, tagName: "P", ownerDocument: page };
  root = createRoot(element);
});

function useBoard(name: string, own?: RoomOptions) {
  const options = { token: "t", device: "pc", webSocket: relay.socket };
  const joined = useRoom(useBaton("ws://one", options).baton, name, own);
  const { room } = joined;
  const [colour, set] = useSharedState(room, "aura", "colour", "grey");
  useMessages(room, ({ user }) => senders.push(user));
  const members = usePresence(room);
  return { ...joined, colour, set, members, leads: useLeader(room) };
}

function Board({ name, ...own }: RoomOptions & { name: string }) {
  seen = useBoard(name, own);
  return null;
}

async function render(...names: string[]): Promise<void> {
  const boards = names.map((name) => createElement(Board, { name }));
  root.render(createElement(StrictMode, {}, ...boards));
  await settle();
  await pass(600, 200);
}

test("useRoom() waits for its key, and joins again with the next one", async () => {
  const renderWith = async (encrypt?: Uint8Array) => {
    const board = createElement(Board, { name: "a", encrypt });
    root.render(createElement(StrictMode, {}, board));
    await settle();
    for (let turn = 0; encrypt && !(seen.room ?? seen.error); turn++) {
      assert.ok(turn < 100_000);
      await settle(); // Web Crypto doesn't follow the test's clock
    }
    return seen.room;
  };
  await render("b");
  assert.equal(await renderWith(undefined), undefined);
  const first = await renderWith(new Uint8Array(32));
  assert.equal(await renderWith(new Uint8Array(32)), first);
  const next = await renderWith(new Uint8Array(16));
  assert.ok(next && next != first);
  const open = rooms.lines.filter(({ url, ended }) => url == "a" && !ended);
  assert.equal(open.length, 1);
});

test("the hooks work with a room", async () => {
  await render("a");
  const device = deviceOf("bob");
  const devices = [{ device, mask: 1, presence: 1 } as DeviceView];
  const from = { device, tab: "t", session: 1, level: 0, epoch: 0 };
  rooms.grant(LEVEL_GROUP, 7);
  rooms.line.say(
    { view: { revision: 2, whole: true, recovered: false, devices } },
    { delivery: { ...from, tabs: [1], data: new Uint8Array() } },
  );
  await seen.set("red");
  await settle();
  const { colour, members, leads } = seen;
  assert.deepEqual([colour, members[0].user, leads], ["red", "bob", true]);
  assert.deepEqual(senders, ["bob"]);
  rooms.line.end(CLOSE_REMOVED, "removed");
  await settle();
  assert.deepEqual([seen.status!.code, seen.leads], [CLOSE_REMOVED, false]);
});

test("components share a room, and the last one leaves it", async () => {
  const open = () =>
    rooms.lines.filter((one) => !one.ended).map((one) => one.url);
  await render("a", "a");
  await render("a");
  assert.deepEqual([rooms.lines.length, open()], [1, ["a"]]);
  await render("b");
  assert.deepEqual([seen.room!.name, open()], ["b", ["b"]]);
});

test("a refusal is the hook's error", async () => {
  rooms.refusal = [CLOSE_REMOVED, "removed"];
  await render("a");
  assert.deepEqual([seen.room, seen.error!.code], [undefined, CLOSE_REMOVED]);
});

test("an early write goes to its room, and not to the next", async () => {
  relay.silent = true;
  await render("a");
  const dropped = assert.rejects(seen.set("red"), { status: "NOT_ALLOWED" });
  await render("b");
  const written = seen.set("blue");
  relay.silent = false;
  await pass(12_000, 250);
  await Promise.all([dropped, written]);
  assert.equal(rooms.cluster.log.length, 1);
});
