/* A page that was blocked, as by confirm(), calls Baton before it has read what
 * the relay did meanwhile. */
import assert from "node:assert/strict";
import { mock, test } from "node:test";

import {
  CONFLICT,
  EXPIRED,
  INVALID,
  LEVEL_GROUP,
  NOT_FOUND,
  STALE_EPOCH,
} from "../../src/wire/wire.js";
import { pass, settle } from "../kit.js";
import { baton, collect, open, relay, useRelay } from "../page.js";

useRelay();

const NO_TAB = "there is no tab with that number on this connection";

/** The relay has closed the session. Returns the data that it takes later. */
function expire(): string[] {
  const taken: string[] = [];
  const none = { session: 0, device_role: 0, group_role: 0, resumed: false };
  let known = false;
  relay.line.say({ status: EXPIRED, state: { tab: 1, ...none } });
  relay.on = (line, { id: re, open, send, resign }) => {
    known ||= !!open;
    if (re && !known) {
      line.say({ re, status: NOT_FOUND, message: NO_TAB });
    } else if (resign) {
      line.say({ re, status: STALE_EPOCH });
    } else if (send) {
      taken.push(new TextDecoder().decode(send.data));
    }
    return !!re && (!known || !!resign);
  };
  return taken;
}

async function lead(): Promise<void> {
  relay.features = 255;
  await open();
  baton.lead("user", () => undefined);
  await baton.send("all", 0);
  relay.grant(LEVEL_GROUP, 7);
  await settle();
}

const calls: Record<string, () => Promise<unknown>> = {
  claim: () => baton.claim("key"),
  update: () => baton.update({ activity: "typing" }),
  resign: () => baton.resign("user"),
  "resign to a device": () => baton.resign("user", { to: "laptop" }),
  ping: () => baton.debug.ping(),
};
for (const [name, call] of Object.entries(calls)) {
  test(`${name} goes on in the next session`, async () => {
    await lead();
    expire();
    const session = Promise.all([call(), pass(100)]);
    await session;
    assert.equal(baton.debug.snapshot().session, 102);
  });
}

test("messages go on in the next session, once and in order", async () => {
  await lead();
  const taken = expire();
  const sent = [
    baton.send("all", 1),
    baton.send("leader", 2),
    baton.send("device", 3),
  ];
  await settle();
  sent.push(baton.send("leader", 4));
  await Promise.all([...sent, pass(100)]);
  assert.deepEqual(taken, ["1", "2", "3", "4"]);
});

test("a request goes on in the next session", async () => {
  await lead();
  const taken = expire();
  const asked = baton.request("leader", 1, { timeout: 1000 });
  await Promise.all([assert.rejects(asked, /no answer/), pass(1100)]);
  assert.deepEqual(taken, ["1"]);
});

test("a message doesn't enter a connection that may have ended meanwhile", async () => {
  await lead();
  const { line } = relay;
  const steady = performance.now.bind(performance);
  mock.method(performance, "now", () => steady() + 40_000); // no timer has run
  relay.on = (from) => from == line;
  const sent = baton.send("leader", 1);
  line.end(4002, "no tab has answered for long");
  await Promise.all([sent, pass(1000)]);
  assert.deepEqual(
    relay.lines.map(({ got }) => got.filter(({ send }) => send).length),
    [1, 1],
  );
});

test("a late refusal of its name doesn't close a tab that the relay has open", async () => {
  await open();
  const { name } = relay.line.last("open") ?? relay.line.last("hello")!.tabs[0];
  const none = { tab: 1, session: 0 };
  // The relay has that name under the tab's number, so it refuses any other.
  relay.on = (line, frame) => {
    const isRenamed = !!frame.open && frame.open.name != name;
    if (isRenamed) {
      line.say({ status: INVALID, message: "in use", state: none });
    }
    return isRenamed;
  };
  relay.line.say({ status: CONFLICT, state: none });
  await pass(5000);
  const { status, session, tab } = baton.debug.snapshot();
  assert.deepEqual([status.state, !!session, tab], ["online", true, name]);
});

/** Runs one term for each pause, which begins `afterMs` into it. Returns the errors. */
async function overrun(pausesMs: number[], afterMs = 0): Promise<unknown[]> {
  await open();
  const errors = collect("error");
  let terms = 0;
  baton.lead("user", () => void terms++);
  for (const [n, pauseMs] of pausesMs.entries()) {
    relay.ping(0, 0);
    await settle();
    relay.grant(LEVEL_GROUP, n + 1, afterMs + 3000);
    await settle();
    await pass(afterMs, 1000);
    mock.timers.setTime(Date.now() + pauseMs);
    await pass(4000);
    assert.equal(terms, n + 1);
  }
  return errors;
}

test("a tab that keeps blocking beyond its right is told once", async () => {
  const errors = await overrun([3100, 8000, 4000, 4000]);
  assert.equal(errors.length, 1);
  assert.match(String(errors[0]), /keeps losing "user".*failover/);
});

test("terms that end in time aren't blamed on the tab", async () => {
  assert.deepEqual(await overrun([4000, 4000, 0, 0, 0, 4000]), []);
});
