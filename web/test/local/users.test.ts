/* A device's role among the clients of several users. */
import assert from "node:assert/strict";
import { afterEach, test } from "node:test";

import { connect } from "../../src/client.js";
import type { Baton, Options, RoleTerm } from "../../src/types.js";
import { CLOSE_FORBIDDEN } from "../../src/wire/wire.js";
import { pass, tokenOf } from "../kit.js";
import { relay, useRelay } from "../page.js";

const DATABASE = { role: "database" };
const clients: Baton[] = [];

afterEach(() => Promise.all(clients.splice(0).map((one) => one.close())));
useRelay();

/** Without a user, it has no URL. */
async function open(user: string, options: Options = {}): Promise<Baton> {
  const client = await (user
    ? relay.connect({ token: tokenOf(user), wait: false, ...options })
    : connect({ device: "phone" }));
  clients.push(client);
  await pass(100);
  return client;
}

/** Returns the client's terms, also the later ones. */
async function lead(client: Baton, priority = 0): Promise<RoleTerm[]> {
  const terms: RoleTerm[] = [];
  const run = (term: RoleTerm) => {
    terms.push(term);
    term.respond(() => client.tab);
  };
  client.lead("database", run, { per: "device", priority });
  await pass(400);
  return terms;
}

test("each user has a holder, without the network", async () => {
  relay.silent = true;
  const [alice, bob] = [await open("alice"), await open("bob")];
  const terms = [...(await lead(alice)), ...(await lead(bob))];
  assert.equal(terms.length, 2);
  assert.equal(await (await open("alice")).request(DATABASE, 0), alice.tab);
  assert.equal(await (await open("bob")).request(DATABASE, 0), bob.tab);
  // A better tab without a user can't replace both, so it disturbs neither.
  const third = await lead(await open(""), 50);
  await pass(5000);
  assert.ok(!third.length && terms.every((term) => term.right()));
});

test("a login keeps a term, and a change of the user ends it", async () => {
  let logIn!: (token: string) => void;
  let token = new Promise<string>((resolve) => (logIn = resolve));
  const bob = await open("bob");
  const alice = await open("alice", { token: () => token });
  const [hers, his] = [await lead(alice), await lead(bob)];
  assert.equal(await bob.request(DATABASE, 0), alice.tab);
  hers[0].respond(() => token.then(() => pass(1)).then(() => "hers"));
  const late = assert.rejects(bob.request(DATABASE, 0), { maybeDone: true });
  await pass(100);
  logIn(tokenOf("alice"));
  await late;
  await pass(500);
  assert.ok(hers[0].right() && his[0].right());
  token = Promise.resolve(tokenOf("carol"));
  relay.line.end(1006, "");
  await pass(2000);
  relay.line.end(CLOSE_FORBIDDEN, "the token is for another user");
  await pass(500);
  assert.deepEqual(
    hers.map((term) => term.right()),
    [0],
  );
});

for (const [from, to] of [
  ["alice", "alice"],
  ["alice", "bob"],
  ["alice", ""],
  ["", "bob"],
  ["", ""],
]) {
  test(`term.state from "${from}" to "${to}"`, async () => {
    const first = await open(from);
    const second = await open(to);
    (await lead(first))[0].state = 1;
    await first.close();
    const [{ state }] = await lead(second);
    assert.equal(state, from == to ? 1 : undefined);
  });
}

test("a term's message reaches the user's tabs in this browser", async () => {
  relay.silent = true;
  const tabs = [await open("alice"), await open("alice"), await open("bob")];
  const [term] = await lead(tabs[0]);
  const heard = tabs.map((tab) => {
    const all: unknown[] = [];
    tab.on("message", ({ data, epoch }) =>
      all.push(epoch == term.epoch && data),
    );
    return all;
  });
  const targets = ["device" as const, { device: "phone" }, DATABASE, ...tabs];
  for (const [n, to] of targets.entries()) {
    await tabs[0].send(to, n, term);
  }
  await pass(100);
  assert.deepEqual(heard, [[2, 3], [0, 1, 4], []]);
  await assert.rejects(tabs[0].send({ device: "tv" }, 0, term), {
    status: "INVALID",
  });
  await tabs[0].resign("database");
  await assert.rejects(tabs[0].send("device", 0, term), {
    status: "STALE_EPOCH",
  });
});
