/* Faults that stay, while one relay works. */
import assert from "node:assert/strict";
import { afterEach, beforeEach, mock, test } from "node:test";

import { connect } from "../../src/client.js";
import type { Baton, WebSocketClass } from "../../src/types.js";
import { Line, pass, Relay, useClock } from "../kit.js";

let relays: Relay[];
let baton: Baton;

beforeEach(async () => {
  useClock();
  mock.method(console, "warn", () => undefined);
  mock.method(Math, "random", () => 0.3);
  relays = [new Relay(), new Relay(), new Relay()];
  const urls = ["ws://a/", "ws://b/", "ws://c/"];
  const webSocket = class extends Line {
    constructor(url: string) {
      super(relays[urls.indexOf(url)], url);
    }
  } as unknown as WebSocketClass;
  baton = await connect(urls, { webSocket, token: "token", device: "phone" });
  await pass(100);
});
afterEach(async () => {
  await baton.close();
  mock.reset();
});

const STALE = { cluster: { stale: true, age_ms: 600_000 } };

function assertWorks(): void {
  const { state, stale } = baton.debug.snapshot().status;
  assert.deepEqual([state, stale], ["online", false]);
}

test("a device leaves a relay without a cluster, past a silent one", async () => {
  relays[1].silent = true;
  relays[0].line.say(STALE, { go_away: { window_ms: 60_000, reason: "" } });
  await pass(10_000, 100);
  assertWorks();
});

for (const frozen_ms of [5_000, 20_000, 60_000]) {
  test(`a freeze of ${frozen_ms} ms doesn't pass for a slow link`, async () => {
    const ping = { seq: 1, echoes: 0, right_ms: 0, next_ms: 10_000 };
    relays[0].line.say({ ping: { ...ping, rtt_ms: frozen_ms } });
    await pass(1);
    relays[0].silent = true;
    relays[0].on = () => true;
    await pass(29_000, 100);
    assert.equal(relays[1].lines.length, 1);
    assertWorks();
  });
}

test("if no relay has the cluster, a device tries each one once", async () => {
  for (const relay of relays) {
    relay.on = (line, { hello }) => {
      if (hello) {
        queueMicrotask(() => line.say(STALE));
      }
      return false;
    };
  }
  relays[0].line.say(STALE);
  await pass(30_000, 200);
  assert.deepEqual(
    relays.map(({ lines }) => lines.length),
    [1, 1, 1],
  );
});

test("a device waits for the only relay, which needs 7 s", async () => {
  const [first, slow, last] = relays;
  first.up = last.up = false;
  slow.on = (line, frame) => {
    setTimeout(() => new Relay().take(line, frame), 7000);
    return true;
  };
  first.line.end(1006, "");
  await pass(20_000, 200);
  assertWorks();
  slow.on = undefined;
});
