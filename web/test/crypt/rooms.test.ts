/* The option `encrypt` in rooms and slots, whose tabs a part makes. */
import assert from "node:assert/strict";
import { beforeEach, test } from "node:test";

import type { BatonError, Room, Term } from "../../src/types.js";
import { LEVEL_DEVICE, LEVEL_GROUP } from "../../src/wire/wire.js";
import { Rooms } from "../rooms/kit.js";
import { ALICE, decrypt, hub, ONE, TWO, until, useHub } from "./hub.js";

const BOARD = "acme/baton-room:board";
let rooms: Rooms;

useHub();
beforeEach(() => void (rooms = new Rooms(hub)));

const valueOf = (key: string) => rooms.cluster.versions(key)[0].value;

async function lead(room: Room): Promise<Term> {
  let term: Term | undefined;
  room.lead((given) => void (term = given));
  await until(() => rooms.line.last("update"));
  rooms.grant(LEVEL_GROUP, 7, 60_000);
  await until(() => term);
  return term!;
}

test("a room has its client's keys, its own, or none", async () => {
  const { baton } = await hub.open("pc");
  const board = await baton.join("board");
  await board.state("s").set("a", "secret");
  await board.send("all", "secret");
  const { data, id } = rooms.line.last("send")!;
  assert.equal(decrypt(ONE, data, BOARD, "message", id!, ""), '"secret"');
  assert.equal(decrypt(ONE, valueOf("s/a"), BOARD, "value", "s/a"), '"secret"');

  void board.leave();
  const own = await baton.join("board", { encrypt: [TWO, ONE] });
  assert.deepEqual(await own.state("s").reencrypt(), {
    written: ["a"],
    left: [],
  });
  assert.equal(decrypt(TWO, valueOf("s/a"), BOARD, "value", "s/a"), '"secret"');

  const open = await baton.join("open", { encrypt: false });
  await open.send("all", 1);
  assert.equal(`${Buffer.from(rooms.line.last("send")!.data)}`, "1");
});

test("a room has its client's key after the app has wiped the bytes", async () => {
  const encrypt = ONE.slice();
  const { baton } = await hub.open("pc", { encrypt });
  encrypt.fill(0);
  await (await baton.join("board")).send("all", "secret");
  const { data, id } = rooms.line.last("send")!;
  assert.equal(decrypt(ONE, data, BOARD, "message", id!, ""), '"secret"');
});

test("join() never returns a room with other keys than it was given", async () => {
  const { baton } = await hub.open("pc", { encrypt: false });
  const INVALID = { status: "INVALID" };
  await assert.rejects(baton.join("board", { encrypt: undefined }), INVALID);
  await baton.join("open");
  await assert.rejects(baton.join("open", { encrypt: ONE }), INVALID);
  await assert.rejects(baton.join("open", { encrypt: undefined }), INVALID);
  const board = await baton.join("board", { encrypt: ONE });
  assert.equal(await baton.join("board", { encrypt: ONE.slice() }), board);
  assert.equal(await baton.join("board"), board);
  await assert.rejects(baton.join("board", { encrypt: TWO }), INVALID);
});

test("a relay can't pass one room off as another with the same key", async () => {
  const { baton, errors } = await hub.open("pc");
  await (await baton.join("board")).state("s").set("a", "secret");
  const answer = rooms.on!;
  rooms.on = (line, frame) =>
    answer(Object.assign(line, { url: "board" }), frame);
  const state = (await baton.join("other")).state("s");
  await state.ready;
  assert.deepEqual(state.all(), {});
  assert.equal((errors[0] as BatonError).status, "UNREADABLE");
});

for (const end of ["leave", "close"]) {
  test(`${end}() waits for the last state of a room's leader`, async () => {
    const { baton } = await hub.open("pc", { encrypt: false });
    const room = await baton.join("board", { encrypt: TWO });
    const term = await lead(room);
    term.signal.onabort = () => (term.state = "secret");
    await (end == "leave" ? room.leave() : baton.close());
    const { state } = rooms.line.last("leave")!;
    assert.equal(decrypt(TWO, state!, BOARD, "term", ""), '{"user":"secret"}');
  });
}

test("a slot's state is bound to that slot", async () => {
  const { baton } = await hub.open("pc");
  const { line } = hub;
  const seat = { tab: 2, session: 9, device_role: 2, group_role: 2 };
  let term: { state: unknown } | undefined;
  hub.on = (_, { open }) =>
    !!open &&
    (line.say({ state: { ...seat, resumed: false, slot: true } }), true);
  baton.lead("uploads", (given) => void (term = given), { slots: 1 });
  await until(() => line.last("open")?.slot);
  hub.grant(LEVEL_DEVICE, 7, 60_000);
  await until(() => term);
  term!.state = "secret";
  await baton.close();
  const { state } = line.got.find(({ leave }) => leave?.tab == 2)!.leave!;
  const text = decrypt(ONE, state!, ALICE, "term", "uploads/0");
  assert.equal(text, '{"device":"secret"}');
});
