/* A client belongs to one user. The relay here checks nothing, like an older
 * one. */
import assert from "node:assert/strict";
import { test } from "node:test";

import { claimsOf, subjectOf } from "../../src/storage/claims.js";
import { pass, settle, tokenOf } from "../kit.js";
import { baton, collect, open, relay, useRelay } from "../page.js";

useRelay();

const status = () => baton.debug.snapshot().status;
const refusal = (promise: Promise<unknown>) =>
  assert.rejects(promise, { status: "NOT_ALLOWED" });

for (const [title, next] of [
  ["user", tokenOf("bob")],
  ["namespace", tokenOf("alice", { ns: "other" })],
]) {
  test(`nothing that waits crosses to another ${title}`, async () => {
    let token = tokenOf("alice");
    await open({ token: () => token });
    await baton.update({ activity: "reading" });
    relay.up = false;
    relay.line.end(1006, "");
    await settle();
    const refused = [
      baton.send("all", "note"),
      baton.claim("key"),
      baton.update({ activity: "typing" }),
    ].map(refusal);
    const told = collect("status");
    token = next;
    relay.up = true;
    await pass(1000);
    await Promise.all(refused);
    const [{ hello }, ...rest] = relay.line.got;
    assert.deepEqual([hello!.user, rest], ["acme/alice", []]);
    assert.deepEqual([status().state, status().code], ["closed", 4201]);
    assert.ok(told.every(({ user }) => user == "acme/alice"));
  });
}

test("a client that never connected belongs to its first token", async () => {
  let user = "alice";
  relay.up = false;
  await open({ token: () => tokenOf(user) });
  const refused = refusal(baton.send("all", "note"));
  user = "bob";
  relay.up = true;
  await pass(1000);
  await refused;
  assert.equal(relay.line.last("send"), undefined);
});

test("new permissions are no new user", async () => {
  let roles = 0;
  relay.up = false;
  await open({ token: () => tokenOf("alice", { roles: ++roles }) });
  relay.up = true;
  await pass(1000);
  assert.equal(relay.line.last("hello")!.user, "*");
  relay.line.end(4101, "the new token allows something else");
  await pass(20_000, 500);
  assert.equal(status().state, "online");
});

test("a page without a token becomes the user of its first one", async () => {
  let token = "";
  await open({ token: () => token || Promise.reject(new Error("offline")) });
  const sent = baton.send("all", "note");
  token = tokenOf("bob");
  await pass(1000);
  await sent;
  assert.equal(status().user, "acme/bob");
});

test("tokens of one user have equal claims, and others don't", () => {
  const own = claimsOf(tokenOf("alice", { org: "a", iat: 1, sid: "x" }));
  assert.equal(claimsOf(tokenOf("alice", { org: "a", iat: 2, sid: "y" })), own);
  for (const other of [
    tokenOf("bob", { org: "a" }),
    tokenOf("alice", { org: "b" }),
  ]) {
    assert.notEqual(claimsOf(other), own);
  }
  const subjects = ["cn=a,ou=x", "cn=a,ou=y", "ö?>~", "ü?>~"].map((user) =>
    subjectOf(claimsOf(tokenOf(user))),
  );
  assert.equal(new Set(subjects).size, 4);
  assert.deepEqual(["", "secret", "a.!.b"].map(claimsOf), ["", "", ""]);
});

test("signOut() ends the user's clients of this device, and counts what they drop", async (t) => {
  const connect = (user: string, device: string) =>
    relay.connect({ token: tokenOf(user), device });
  await open({ token: tokenOf("alice") });
  const [sibling, ...others] = [
    await connect("alice", "phone"),
    await connect("bob", "phone"),
    await connect("alice", "laptop"),
  ];
  t.after(() => Promise.all(others.map((one) => one.close())));
  relay.up = false;
  relay.lines.forEach((line) => line.end(1006, ""));
  await settle();
  const dropped = [
    baton.state("prefs").set("a", 1),
    baton.send("all", 1),
    sibling.send("all", 2),
  ].map((call) => assert.rejects(call, { status: "UNAVAILABLE" }));
  await settle();
  const out = baton.signOut();
  await pass(600);
  assert.deepEqual(await out, { dropped: true, writes: 1, messages: 2 });
  await Promise.all(dropped);
  assert.deepEqual(baton.state("prefs").all(), {});
  assert.deepEqual(
    [baton, sibling, ...others].map(
      (one) => one.debug.snapshot().status.state == "closed",
    ),
    [true, true, false, false],
  );
});

test("signOut() reports writes that wait for the first map", async () => {
  await open();
  const prefs = baton.state("prefs");
  const unsent = [
    prefs.set("a", 1),
    prefs.delete("b"),
    prefs.update("c", () => 1),
  ].map((call) => assert.rejects(call));
  const out = baton.signOut();
  await pass(600);
  assert.deepEqual(await out, { dropped: true, writes: 3, messages: 0 });
  await Promise.all(unsent);
});

test("signOut() closes a client that uses another relay", async (t) => {
  await open({ token: tokenOf("alice") });
  const elsewhere = await relay.connect(
    { token: tokenOf("alice"), device: "phone" },
    "ws://elsewhere",
  );
  t.after(() => elsewhere.close());
  const out = baton.signOut();
  await pass(600);
  await out;
  assert.equal(elsewhere.debug.snapshot().status.state, "closed");
});

for (const [user, state] of [
  ["alice", "closed"],
  ["bob", "online"],
]) {
  test(`after Alice's signOut(), a tab whose first token names ${user} is ${state}`, async (t) => {
    let token = "";
    await open({ token: tokenOf("alice") });
    const late = await relay.connect({
      token: () => token || Promise.reject(new Error("offline")),
    });
    t.after(() => late.close());
    const out = baton.signOut();
    await pass(600);
    await out;
    token = tokenOf(user);
    await pass(6000, 200);
    assert.equal(late.debug.snapshot().status.state, state);
  });
}

test("signOut() without any token closes the clients of its own scope", async (t) => {
  const missing = () => Promise.reject(new Error("offline"));
  relay.up = false;
  await open({ token: missing, scope: "alice" });
  const others = [
    await relay.connect({ token: tokenOf("alice"), scope: "alice" }),
    await relay.connect({ token: missing, scope: "alice" }),
    await relay.connect({ token: missing, scope: "bob" }),
  ];
  t.after(() => Promise.all(others.map((one) => one.close())));
  const out = baton.signOut();
  await pass(600);
  await out;
  assert.deepEqual(
    others.map((one) => one.debug.snapshot().status.state == "closed"),
    [true, true, false],
  );
});

test("signOut() ends a term, and drops nothing that was confirmed", async () => {
  await open();
  let signal: AbortSignal | undefined;
  baton.lead("user", (term) => void ({ signal } = term));
  await settle();
  relay.grant(2, 7);
  await baton.send("all", 1);
  assert.equal(signal!.aborted, false);
  const out = baton.signOut();
  await pass(600);
  assert.deepEqual(await out, { dropped: false, writes: 0, messages: 0 });
  assert.ok(signal!.aborted && relay.line.last("leave") && relay.line.ended);
});
