/* When connect() and join() resolve, and which stored state shows by then. */
import assert from "node:assert/strict";
import { beforeEach, test } from "node:test";

import type { Baton, Options, Room } from "../../src/types.js";
import { CLOSE_FORBIDDEN } from "../../src/wire/wire.js";
import { useWarnings } from "../api/kit.js";
import { openTab, relay, useDevice } from "../device.js";
import { pass, settle, tokenOf } from "../kit.js";
import { Rooms } from "../rooms/kit.js";
import { Cluster } from "../state/cluster.js";

useDevice();
useWarnings();

const token = tokenOf("alice", { exp: 1e9 });
const doc = (of?: Baton | Room) => of!.state("doc");

beforeEach(async () => {
  const cluster = new Cluster();
  new Rooms(relay);
  const forRooms = relay.on!;
  relay.on = (line, frame) =>
    forRooms(line, frame) || cluster.serve(line, frame, "phone");
  const tab = await openTab({ token });
  await doc(tab).set("title", "hers");
  await doc(await tab.join("board")).set("title", "theirs");
  await pass(1_000);
  await tab.close();
  await pass(1_000);
  relay.silent = true;
});

/** The promise's value after so many ms; undefined: it still waits. */
async function after<T>(ms: number, promise: Promise<T>) {
  let value: T | undefined;
  void promise.then((given) => (value = given));
  await pass(ms);
  return value;
}

async function shown(of?: Baton | Room): Promise<unknown> {
  doc(of);
  await settle();
  return doc(of).get("title");
}

function answer(): void {
  relay.line.open = true;
  relay.line.onopen!({} as never);
}

function refuse(): void {
  relay.line.end(CLOSE_FORBIDDEN, "not here");
}

test("a silent relay holds back no stored state; `ready` waits for it", async () => {
  const tab = await after(700, openTab({ token }));
  assert.equal(await shown(tab), "hers");
  assert.equal(await shown(await after(150, tab!.join("board"))), "theirs");
  let source = "";
  doc(tab).on("status", (status) => (source = status.source));
  const ready = doc(tab).ready.then(() => source);
  assert.equal(await after(500, ready), undefined);
  answer();
  assert.equal(await after(100, ready), "live");
});

test("`ready` ends if the silence lasts", async () => {
  const tab = await openTab({ token, wait: false });
  assert.equal(await shown(tab), "hers");
  assert.ok(
    await after(
      5_100,
      doc(tab).ready.then(() => true),
    ),
  );
});

const WAITING: Record<string, Options> = {
  "another user": { token: tokenOf("bob", { exp: 1e9 }) },
  "an expired token": { token: tokenOf("alice", { exp: 1 }) },
  "a token without claims": { token: "opaque" },
  "locked state": { token, offlineFor: 100 },
};
for (const [what, options] of Object.entries(WAITING)) {
  test(`connect() waits for a late refusal, with ${what}`, async () => {
    const refused = assert.rejects(openTab(options), /not here/);
    await pass(1_500);
    refuse();
    await refused;
  });
}

test("connect() waits for a relay whose socket is open", async () => {
  relay.silent = false;
  relay.on = () => true;
  const refused = assert.rejects(openTab({ token }), /not here/);
  await pass(1_500);
  refuse();
  await refused;
});

for (const [what, late, title] of [
  ["her own", token, "hers"],
  ["another user's", tokenOf("bob"), undefined],
  ["an opaque", "opaque", undefined],
] as const) {
  test(`wait: false, and later ${what} token, which is refused`, async () => {
    const slow = () => new Promise<string>((go) => setTimeout(go, 1_000, late));
    const tab = await openTab({ wait: false, token: slow });
    const joined = tab.join("board").then(shown, () => undefined);
    assert.equal(await shown(tab), undefined);
    assert.equal(await after(2_000, joined), title && "theirs");
    assert.equal(await shown(tab), title);
    refuse();
    assert.equal(await shown(tab), title);
    assert.equal(tab.debug.snapshot().status.state, "closed");
  });
}

test("wait: false keeps locked state hidden, and its writes wait", async () => {
  const tab = await openTab({ token, wait: false, offlineFor: 100 });
  const written = doc(tab).set("n", 1);
  assert.equal(await shown(tab), undefined);
  answer();
  await written;
  assert.equal(await shown(tab), "hers");
});

test("a sign-out before the first token erases that token's user", async () => {
  const slow = () => new Promise<string>((go) => setTimeout(go, 100, token));
  const tab = await openTab({ wait: false, token: slow });
  await Promise.all([tab.signOut(), pass(2_000)]);
  assert.equal(await shown(await openTab({ token, wait: false })), undefined);
});

test("with `scope` and wait: false, stored state needs no token", async () => {
  relay.silent = false;
  const first = await openTab({ token, scope: "alice" });
  await doc(first).set("title", "scoped");
  await pass(1_000);
  await first.close();
  await pass(1_000);
  relay.silent = true;
  for (const token of [() => new Promise<string>(() => {}), "opaque"]) {
    for (const scope of ["alice", "bob", undefined]) {
      const tab = await openTab({ token, scope, wait: false });
      await pass(50);
      assert.equal(await shown(tab), scope == "alice" ? "scoped" : undefined);
    }
  }
});
