/* join() of a room that the connection's token doesn't name. */
import assert from "node:assert/strict";
import { test } from "node:test";

import { CLOSE_FORBIDDEN } from "../../src/wire/wire.js";
import { openTab, relay, useDevice } from "../device.js";
import { pass, tokenOf } from "../kit.js";
import { Rooms } from "./kit.js";

useDevice();

for (const [isInvited, expected] of [
  [true, "online"],
  [false, "NOT_ALLOWED"],
] as const) {
  test(`join() asks for one fresh token, and is then ${expected}`, async () => {
    const rooms = new Rooms(relay);
    const forRooms = relay.on!;
    rooms.refusal = [CLOSE_FORBIDDEN, "no right"];
    relay.on = (line, frame) => {
      if (frame.token && isInvited) {
        rooms.refusal = undefined;
      }
      return forRooms(line, frame);
    };
    const tab = await openTab({ token: () => tokenOf("alice") });
    const outcome = tab.join("board").then(
      (room) => room.debug.snapshot().status.state,
      ({ status }) => status,
    );
    await pass(6000);
    assert.equal(await outcome, expected);
    assert.equal(relay.line.got.filter(({ token }) => token).length, 1);
  });
}
