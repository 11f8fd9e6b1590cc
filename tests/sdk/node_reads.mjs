// Concurrent calls of `leader` and `verify` in Node.js share requests, but each
// gets the outcome of a lone call. node_rules.mjs imports these tests.
import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { EventEmitter, once } from "node:events";
import { createServer } from "node:http";
import { text } from "node:stream/consumers";
import { test } from "node:test";

import { Baton, Room } from "../../sdk/node/dist/index.js";
import { Route } from "../../sdk/node/dist/route.js";

const { BATON_RELAYS, BATON_BACKEND_TOKEN, OTHER_TENANT_TOKEN } = process.env;
const direct = new Baton();
const namesOf = (stem, length) =>
  Array.from({ length }, (_, n) => `node-reads-${stem}-${n}`);

async function hold(t, name, { baton = direct, ...options } = {}) {
  const lock = await baton.lock(name, { ttlMs: 240_000, ...options });
  t.after(() => lock.release());
  return lock;
}

/**
 * Returns a client behind a proxy, and the bodies of its requests. While the
 * proxy `holdsLists`, it emits `list` with the answer that it would have sent.
 */
async function behindProxy(t, { hasSpare, listsTimeOut, ...options } = {}) {
  // On a busy machine, a timeout would add requests and hide a missing hang-up.
  const { post } = Route.prototype;
  t.mock.method(Route.prototype, "post", function (path, fields, attempt) {
    const leastMs = fields.users && listsTimeOut ? undefined : 600_000;
    return post.call(this, path, fields, { ...attempt, leastMs });
  });
  const proxy = Object.assign(new EventEmitter(), { requests: [] });
  const server = createServer(async (request, response) => {
    const body = await text(request);
    const fields = JSON.parse(body);
    proxy.requests.push(fields);
    const answer = await fetch(BATON_RELAYS + request.url, {
      method: "POST",
      headers: { Authorization: request.headers.authorization },
      body,
    });
    const json = await answer.text();
    const send = () => response.writeHead(answer.status).end(json);
    if (fields.users && proxy.holdsLists) {
      proxy.emit("list", { send, response });
    } else {
      send();
    }
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  const relays = [`http://127.0.0.1:${server.address().port}`];
  if (hasSpare) {
    relays.push(BATON_RELAYS);
  }
  const baton = new Baton({ relays, onError() {}, ...options });
  return { baton, proxy, requests: proxy.requests };
}

/** Returns a promise of the next list, whose answer the proxy holds back. */
async function heldList(proxy) {
  proxy.holdsLists = true;
  const [list] = await once(proxy, "list");
  proxy.holdsLists = false;
  return list;
}

/** Returns the result or error of each call, without the fields that vary. */
async function outcomes(calls) {
  const settled = await Promise.allSettled(calls);
  return settled.map(({ value, reason }) =>
    value?.holder ? { ...value, sinceMs: 0, ageMs: 0 } : (reason ?? value),
  );
}

test("concurrent reads share a request, and a lone read has its own form", async (t) => {
  const { baton, requests } = await behindProxy(t);
  const names = namesOf("many", 64);
  const { epoch } = await hold(t, names[7]);
  await baton.leader(names[0]);
  assert.deepEqual(requests.splice(0), [{ user: names[0] }]);
  const users = [...names, names[7]];
  const [valid, ...leaders] = await Promise.all([
    baton.verify(names[7], epoch),
    ...users.map((user) => baton.leader(user)),
  ]);
  assert.equal(requests.length, 1);
  assert.equal(valid, true);
  assert.deepEqual(
    leaders.map((leader) => [leader.user, leader.epoch]),
    users.map((user) => [user, user == names[7] ? epoch : 0]),
  );
  assert.notEqual(leaders[7].holder, leaders[64].holder);
});

test("thousands of reads with long names fit into their lists", async (t) => {
  const { baton, requests } = await behindProxy(t);
  const names = namesOf('"'.repeat(110), 2048);
  const leaders = await Promise.all(names.map((name) => baton.leader(name)));
  assert.deepEqual(
    leaders.map(({ user }) => user),
    names,
  );
  assert.ok(requests.every(({ users }) => users));
});

test("each of many different reads gets the outcome of a lone call", async (t) => {
  const { baton } = await behindProxy(t);
  const [name] = namesOf("mixed", 1);
  const lock = await hold(t, name);
  const role = await hold(t, name, { role: "sync" });
  await lock.publish({ snake_case: 1 });
  const good = [
    () => baton.leader(name),
    () => baton.leader(name, { role: "sync" }),
    () => baton.leader(name, { value: true }),
    () => baton.leader(name, { consistency: "stale" }),
    () => baton.leader(name, { slot: 0 }),
    () => baton.leader(name, { device: "none" }),
    () => baton.leader(new Room(name)),
    () => baton.verify(name, lock.epoch),
    () => baton.verify(name, role.epoch, { role: "sync" }),
    () => baton.verify(name, lock.epoch, { role: "sync" }),
    () => baton.verify(name, lock.epoch, { partition: 0 }),
    () => baton.verify(`${name}-vacant`, 0),
    () => baton.verify(name, lock.epoch, { consistency: "stale" }),
  ];
  const bad = ["a/b", "", 7, "x".repeat(300_000)].map(
    (user) => () => baton.leader(user),
  );
  for (const calls of [good, [...good, ...bad]]) {
    const alone = [];
    for (const call of calls) {
      alone.push(...(await outcomes([call()])));
    }
    const together = [...calls, ...calls].map((call) => call());
    assert.deepEqual(await outcomes(together), [...alone, ...alone]);
  }
});

test("a read doesn't join or await a request that is older than it", async (t) => {
  const { baton, proxy } = await behindProxy(t);
  const [name] = namesOf("fresh", 1);
  const former = await hold(t, name);
  const older = [baton.leader(name), baton.verify(name, former.epoch)];
  const list = await heldList(proxy);
  await former.release();
  const { epoch } = await hold(t, name);
  const newer = [baton.leader(name), baton.verify(name, former.epoch)];
  const [leader, valid] = await Promise.all(newer);
  assert.deepEqual([leader.epoch, valid], [epoch, false]);
  list.send();
  await Promise.all(older);
});

test("a cancelled read leaves its list, and the last one hangs up", async (t) => {
  const { baton, proxy } = await behindProxy(t);
  const names = namesOf("cancel", 3);
  const begin = () =>
    names.map((name) => {
      const stopping = new AbortController();
      const read = baton.leader(name, { signal: stopping.signal });
      const cancel = () => {
        stopping.abort(name);
        return assert.rejects(read, (reason) => reason == name);
      };
      return { read, cancel };
    });
  const [early, late, staying] = begin();
  const held = heldList(proxy);
  await early.cancel();
  const { send } = await held;
  await late.cancel();
  send();
  assert.equal((await staying.read).user, names[2]);

  const all = begin();
  const closed = once((await heldList(proxy)).response, "close");
  await Promise.all([closed, ...all.map(({ cancel }) => cancel())]);
});

for (const [fault, inject] of Object.entries({
  "a lost connection": (response) => response.destroy(),
  "a proxy's 502": (response) => response.writeHead(502).end(),
  silence() {},
})) {
  test(`after ${fault}, the reads of a list go to the next relay`, async (t) => {
    const options = {
      hasSpare: true,
      listsTimeOut: fault == "silence",
      timeoutMs: 60_000,
    };
    const { baton, proxy, requests } = await behindProxy(t, options);
    const names = namesOf("fault", 3);
    const reads = names.map(async (name) => (await baton.leader(name)).user);
    inject((await heldList(proxy)).response);
    assert.deepEqual(await Promise.all(reads), names);
    assert.deepEqual(requests, [{ users: names }]);
  });
}

test("reads whose time is over fail with errors of their own", async (t) => {
  const { baton, proxy, requests } = await behindProxy(t, { timeoutMs: 0 });
  const reads = outcomes(namesOf("late", 2).map((name) => baton.leader(name)));
  (await heldList(proxy)).response.destroy();
  const [one, other] = await reads;
  assert.deepEqual([one.status, other.status], ["UNKNOWN", "UNKNOWN"]);
  assert.notEqual(one, other);
  assert.equal(requests.length, 1);
});

test("each read has its caller's token, and only equal tokens share", async (t) => {
  const tenant = new AsyncLocalStorage();
  const token = t.mock.fn(async () => tenant.getStore() ?? assert.fail("none"));
  const { baton, requests } = await behindProxy(t, { token });
  const [name] = namesOf("tenants", 1);
  const { epoch } = await hold(t, name);
  const read = (bearer) =>
    tenant.run(bearer, async () => (await baton.leader(name)).epoch);
  const tokens = [BATON_BACKEND_TOKEN, OTHER_TENANT_TOKEN];
  const found = await outcomes([...tokens, ...tokens, undefined].map(read));
  assert.equal(found.pop().message, "none");
  assert.deepEqual(found, [epoch, 0, epoch, 0]);
  assert.equal(requests.length, 2);
  await read(BATON_BACKEND_TOKEN);
  assert.equal(token.mock.callCount(), 6);
  const mixed = await outcomes(["forged", "forged", ...tokens].map(read));
  assert.deepEqual(
    mixed.map((one) => one.code ?? one),
    [401, 401, epoch, 0],
  );
});

test("a false claim among true ones is recorded", async (t) => {
  const [name] = namesOf("claim", 1);
  const former = await hold(t, name);
  await former.release();
  const { epoch } = await hold(t, name);
  const events = direct.watch({ users: [name], types: ["false_claim"] });
  t.after(() => events.return());
  async function next(type) {
    const { value } = await events.next();
    return value.type == type ? value : next(type);
  }
  await next("synced");
  const claims = [epoch, former.epoch, epoch];
  assert.deepEqual(
    await Promise.all(claims.map((claim) => direct.verify(name, claim))),
    [true, false, true],
  );
  assert.equal((await next("false_claim")).epoch, former.epoch);
});
