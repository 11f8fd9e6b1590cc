/* A page sends faster than the relay or the link allows. Its other calls go on,
 * and messages with `latest` replace each other. */
import assert from "node:assert/strict";
import { beforeEach, test } from "node:test";

import type { SendOptions, Term } from "../../src/types.js";
import {
  FEATURE_KEPT,
  FEATURE_REQUESTS,
  FEATURE_STATE,
} from "../../src/wire/wire.js";
import { useWarnings } from "../api/kit.js";
import { pass, settle, type Relay } from "../kit.js";
import { baton, open, relay, useRelay } from "../page.js";
import { Rooms } from "../rooms/kit.js";
import { Cluster } from "../state/cluster.js";

useRelay();
beforeEach(() => {
  relay.features |= FEATURE_KEPT | FEATURE_REQUESTS | FEATURE_STATE;
});
const warnings = useWarnings();

const LATEST = { latest: true };
const DIRECT = { keep: false };
const ignore = () => undefined;
const upTo = (n: number): number[] => [...Array(n).keys()];
const sends = (at: Relay = relay) =>
  at.line.got.flatMap(({ send }) => send ?? []);
const heard = (at?: Relay): unknown[] =>
  sends(at).map(
    ({ data }) => JSON.parse(new TextDecoder().decode(data)) as unknown,
  );
const flood = (n: number, options: SendOptions = DIRECT): void =>
  upTo(n).forEach((at) => void baton.send("all", at, options).catch(ignore));
/** No answer confirms the window any more. */
const stall = () => (relay.on = () => true);

test("a burst of 120 kept messages needs no answer to leave", async () => {
  await open();
  stall();
  flood(120, {});
  await settle();
  assert.deepEqual(heard(), upTo(120));
});

for (const urgency of ["normal", "urgent"] as const) {
  test(`writes, requests and kept messages pass a full queue of ${urgency} messages`, async () => {
    const cluster = new Cluster();
    relay.on = (line, frame) => cluster.serve(line, frame, "phone");
    await open();
    await baton.state("notes").set("a", 0);
    flood(1600, { keep: false, urgency });
    await settle();
    let done = 0;
    void baton
      .state("notes")
      .set("a", 1)
      .then(() => done++);
    void baton.send("all", "chat", { urgency }).then(() => done++);
    baton.request("leader", "question").catch(ignore);
    await pass(100, 10);
    assert.equal(done, 2);
    assert.ok(heard().includes("question"));
  });
}

test("requests and messages to one target keep their order", async () => {
  await open();
  flood(520);
  for (const n of upTo(6)) {
    (n % 3 ? baton.request("leader", n) : baton.send("leader", n)).catch(
      ignore,
    );
  }
  await pass(1000, 20);
  assert.deepEqual(heard(), [...upTo(520), ...upTo(6)]);
});

test("on a slow link, a full queue gets ahead of no echo and no hand-off", async () => {
  await open();
  baton.lead("user", ignore);
  relay.grant(2, 6);
  await settle();
  stall();
  flood(400);
  await settle();
  const before = sends().length;
  flood(1300);
  relay.ping(5000);
  relay.line.say({ revoke: { tab: 1, level: 2, epoch: 6, deadline_ms: 1000 } });
  await pass(100);
  assert.ok(relay.line.last("echo") && relay.line.last("yielded"));
  assert.equal(sends().length, before);
});

test("a hand-off follows the messages that need its term", async () => {
  await open();
  const term = new Promise<Term>((leads) => baton.lead("user", leads));
  relay.grant(2, 6);
  flood(400, { term: await term });
  stall();
  relay.line.say({ revoke: { tab: 1, level: 2, epoch: 6, deadline_ms: 1000 } });
  await settle();
  assert.ok(relay.line.last("yielded"));
  assert.equal(sends().length, 400);
});

test("a growing backlog gets one warning, and a single burst none", async () => {
  await open();
  flood(1000);
  await pass(3000);
  assert.equal(warnings.length, 0);
  flood(2);
  await settle();
  assert.equal(warnings.length, 1);
  assert.match(warnings[0], /messages-per-second.*latest: true/);
});

test("with `latest`, no kind lags or starves, and a burst still leaves at once", async () => {
  await open();
  const kinds = ["mouse", "pen", "finger"];
  const sent: Promise<void>[] = [];
  const newest = (kind: string) =>
    heard()[sends().findLastIndex((send) => send.kind == kind)] as number;
  for (const n of upTo(200)) {
    sent.push(
      ...kinds.map((kind) => baton.send("all", n, { ...LATEST, kind })),
    );
    await pass(7, 7);
  }
  assert.ok(kinds.every((kind) => newest(kind) > 190));
  flood(300);
  await settle();
  assert.equal(heard().at(-1), 299);
  await Promise.all(sent);
  assert.deepEqual(kinds.map(newest), [199, 199, 199]);
  assert.ok(
    sends().every(
      ({ keep, sequence }, at, all) =>
        !keep && (!at || sequence! > all[at - 1].sequence!),
    ),
  );
  assert.deepEqual(warnings, []);
});

test("offline, only the newest message for each target waits", async () => {
  await open();
  relay.up = false;
  relay.line.end(1006, "");
  await settle();
  const other = baton.send("leader", "other", LATEST);
  const sent = upTo(1100).map((n) => baton.send("all", n, LATEST));
  await Promise.all(sent.slice(0, -1));
  relay.up = true;
  await pass(10_000);
  await Promise.all([other, ...sent]);
  assert.deepEqual(heard(), ["other", 1099]);
});

test("the newest message is repeated, and its successor gets a new sequence", async () => {
  await open();
  stall();
  flood(70, { urgency: "urgent" });
  flood(3, LATEST);
  await settle();
  const { sequence } = sends().at(-1)!;
  relay.on = undefined;
  relay.messages_per_second = 10;
  relay.line.end(1006, "");
  await pass(1000);
  const sent = baton.send("all", "last", LATEST);
  await pass(10_000);
  await sent;
  assert.deepEqual(heard().slice(70), [2, "last"]);
  assert.ok(sends().at(-1)!.sequence! > sequence!);
});

test("a room has its own queue, and `latest`", async () => {
  const rooms = new Rooms(relay);
  await open();
  const room = await baton.join("board");
  flood(600);
  const sent = upTo(600).map((n) => room.send({ user: "bob" }, n, LATEST));
  await pass(100, 20);
  assert.equal(heard(rooms).at(-1), 599);
  await Promise.all(sent);
});

test("a message with `latest` can't be kept", async () => {
  await open();
  await assert.rejects(baton.send("all", 1, { latest: true, keep: true }), {
    status: "INVALID",
    message: /state\(\)/,
  });
});

test("a name as `latest` is refused, because all names would be one kind", async () => {
  await open();
  await assert.rejects(baton.send("all", 1, { latest: "cursor" as never }), {
    status: "INVALID",
    message: /`kind`/,
  });
});
