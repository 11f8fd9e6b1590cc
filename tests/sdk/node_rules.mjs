// What only the library for Node.js has: its exit, its cluster, its types. No
// session expires within these tests, so each hand-over is an orderly one.
import assert from "node:assert/strict";
import cluster from "node:cluster";
import { createHmac } from "node:crypto";
import { once } from "node:events";
import { get } from "node:http";
import { json, text } from "node:stream/consumers";
import { afterEach, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";

import { Baton, BatonError, signToken } from "../../sdk/node/dist/index.js";
import { Route } from "../../sdk/node/dist/route.js";
import { startLink } from "../browser/link.mjs";
import "./node_locks.mjs";
import "./node_reads.mjs";

const { BATON_RELAYS, SECURE } = process.env;
const ttlMs = 240_000;
const reports = [];
const baton = new Baton({ onError: (error) => reports.push(error) });
const exec = fileURLToPath(new URL("node_server.mjs", import.meta.url));
cluster.setupPrimary({ exec, silent: true });

afterEach(() => {
  Object.values(cluster.workers).forEach((one) => one.process.kill("SIGKILL"));
  reports.length = 0;
});

async function until(condition) {
  for (let left = 600; left; left--, await sleep(50)) {
    const found = await condition();
    if (found) {
      return found;
    }
  }
  assert.fail(`not in time: ${condition}`);
}

const joined = (group, n) =>
  until(async () => {
    const { devices } = await baton.presence(group);
    return devices.reduce((sum, { tabs }) => sum + tabs, 0) == n;
  });

const leaderOf = (group) =>
  until(async () => {
    const { value } = await baton.leader(group, { value: true });
    return Object.values(cluster.workers).find(
      (one) => one.process.pid == value,
    );
  });

/** Returns what the worker has printed. */
async function end(worker, how = () => worker.process.kill("SIGTERM")) {
  const ends = [once(worker, "exit"), text(worker.process.stderr)];
  how();
  const [[code], printed] = await Promise.all(ends);
  assert.equal(code, 0, printed);
  return printed;
}

const inherited = (group) =>
  baton.lead(group, (term) => term.state, { ttlMs, waitMs: 60_000 });

test("one worker of a cluster leads, and each exit hands over", async () => {
  const GROUP = "node-cluster";
  const workers = [1, 2, 3].map(() => cluster.fork({ GROUP }));
  const [[{ port }]] = await Promise.all(
    workers.map((one) => once(one, "listening")),
  );
  const first = await leaderOf(GROUP);
  const answers = new Map();
  const ask = async () => {
    const request = get({ host: "127.0.0.1", port, agent: false });
    return json((await once(request, "response"))[0]);
  };
  await until(async () => {
    answers.set(...(await ask()));
    return answers.size == 3 && answers.get(first.process.pid);
  });
  assert.deepEqual([...answers.values()].sort(), [false, false, true]);
  await joined(GROUP, 3);
  const state = inherited(GROUP);
  await joined(GROUP, 4);
  const [follower, second] = workers.filter((one) => one != first);
  assert.equal(await end(follower), "");
  assert.equal(await end(first), "");
  assert.equal(await leaderOf(GROUP), second);
  await until(async () => (await ask())[1]);
  assert.equal(await end(second, () => second.disconnect()), "");
  assert.deepEqual(await state, ["stopped", "stopped"]);
});

test("an exit leaves a partition's state, also with an own authority", async () => {
  const worker = cluster.fork({ GROUP: "node-exit", BATON_RELAYS: SECURE });
  await leaderOf("node-exit");
  worker.send("share");
  await once(worker, "message");
  const stopping = new AbortController();
  const { signal } = stopping;
  const work = (term) => stopping.abort(term.state);
  const heir = baton.leadPartitions("node-exit-parts", 1, work, {
    ttlMs,
    signal,
  });
  await joined("node-exit-parts", 2);
  assert.equal(await end(worker), "");
  await heir;
  assert.equal(signal.reason, "partition 0");
});

for (const actor of [
  "child process",
  "thread",
  "file operation",
  "exit listener",
]) {
  test(`an exit keeps the baton while this may work: ${actor}`, async () => {
    const GROUP = `node-${actor.replace(" ", "-")}`;
    const worker = cluster.fork({ GROUP });
    await leaderOf(GROUP);
    assert.match(await end(worker, () => worker.send(actor)), RegExp(actor));
    assert.ok((await baton.leader(GROUP)).holder);
  });
}

for (const [GROUP, order, state] of [
  ["node-interrupted", "exit in a lock", "last"],
  ["node-finished", "exit in a lock without handlers", undefined],
]) {
  test(`the next run's state after an ${order}`, async () => {
    const worker = cluster.fork({ GROUP });
    await leaderOf(GROUP);
    assert.equal(await end(worker, () => worker.send(order)), "");
    assert.equal(await inherited(`${GROUP}-lock`), state);
  });
}

test("work that returns after its signal leaves its state", async () => {
  const stopping = new AbortController();
  const work = (term) => {
    term.state = "half";
    stopping.abort();
  };
  await baton.lead("node-aborted", work, { ttlMs, signal: stopping.signal });
  assert.equal(await inherited("node-aborted"), "half");
});

test("an exit records a job's end, after the app's listeners", async () => {
  const worker = cluster.fork({ GROUP: "node-end" });
  await leaderOf("node-end");
  const printed = await end(worker, () => worker.send("job"));
  const { status } = await baton.once(
    "node-end-job",
    () => assert.fail("it runs again"),
    { key: "k" },
  );
  assert.deepEqual([status, printed], ["finished", "true\n"]);
});

test("a run's own exit finishes it, unless a signal may be the cause", async () => {
  for (const [order, outcome] of [
    ["exit", "lost"],
    ["exit without handlers", "finished"],
  ]) {
    const worker = cluster.fork({ GROUP: "node-own" });
    await leaderOf("node-own");
    await end(worker, () => worker.send(order));
    const [{ runs }] = await baton.jobs("node-own-job");
    assert.equal(runs[0].outcome, outcome);
  }
});

/** The chosen requests fail until the test's end. */
function failRequests(t, isChosen) {
  const { post } = Route.prototype;
  t.mock.method(Route.prototype, "post", function (path, fields, attempt) {
    return isChosen(fields)
      ? Promise.reject(new BatonError("UNAVAILABLE", "no majority", 503))
      : post.call(this, path, fields, attempt);
  });
}

test("the wait's limit ends with the wait", async (t) => {
  let failures = 3;
  failRequests(t, ({ op, epoch }) => op == "begin" && epoch && failures-- > 0);
  const options = { key: "k", waitMs: 0, ttlMs };
  const { value } = await baton.once(
    "node-begin",
    (run) => run.attempt,
    options,
  );
  assert.equal(value, 1);
});

/** Stops after the first term of one partition. */
function shareOnce(group, work) {
  const stopping = new AbortController();
  const each = (term) => work(term).finally(() => stopping.abort());
  return baton.leadPartitions(group, 1, each, {
    ttlMs,
    signal: stopping.signal,
  });
}

test("work that ends without a state erases its progress", async () => {
  const found = [];
  const work = async (term) => {
    found.push(term.state);
    await term.save(500);
    term.state = undefined;
  };
  for (let n = 0; n < 2; n++) {
    await baton.lead("node-erase", work, { ttlMs });
    await shareOnce("node-erase-parts", work);
  }
  assert.deepEqual(found, Array(4).fill(undefined));
});

test("a worker reports the states that it couldn't leave", async (t) => {
  failRequests(t, ({ stopped }) => stopped);
  await shareOnce("node-unsaved", async (term) => (term.state = 1));
  assert.ok(reports.some(({ message }) => /weren't handed over/.test(message)));
});

test("an exit passes a silent relay, and ends without any", async (t) => {
  const link = await startLink(new URL(BATON_RELAYS).port);
  t.after(link.stop);
  const url = `http://127.0.0.1:${link.port}`;
  cluster.fork({ GROUP: "node-two", BATON_RELAYS: `${url},${BATON_RELAYS}` });
  cluster.fork({ GROUP: "node-one", BATON_RELAYS: url, IMPATIENT: "1" });
  const workers = await Promise.all(["node-two", "node-one"].map(leaderOf));
  link.ignoresNew = true;
  const [, printed] = await Promise.all(workers.map((one) => end(one)));
  assert.match(printed, /no answer/);
  assert.equal((await baton.leader("node-two")).holder, null);
});

test("an elector outlasts its callbacks' errors, and can start again", async (t) => {
  const listeners = process.listenerCount("exit");
  const reasons = [];
  const elector = baton.elector("node-errors", {
    ttlMs,
    onElected: () => assert.ok(reasons.length, "no database"),
    onLost: async (reason) => reasons.push(await sleep(20, reason)),
  });
  t.after(() => elector.stop());
  elector.start().start();
  const { epoch } = await until(() => elector.term);
  assert.ok(reports.some(({ cause }) => cause?.message == "no database"));
  void elector.stop();
  assert.equal(elector.isLeader, false);
  const unfenced = baton.setState("node-errors", "a/b", 1, {
    term: elector.term,
  });
  await assert.rejects(unfenced, { status: "STALE_EPOCH" });
  elector.start();
  const term = await until(() => elector.term);
  assert.ok(term.epoch > epoch);
  await assert.rejects(baton.setState("other", "a/b", 1, { term }), TypeError);
  await elector.stop();
  assert.deepEqual(reasons, ["closed", "stopped", "stopped"]);
  assert.equal(process.listenerCount("exit"), listeners);
});

test("once returns the work's value, and reports a key without attempts", async () => {
  const run = (work, options) => baton.once("node-once", work, options);
  const result = await run(({ key }) => `ran ${key}`, { key: 7 });
  assert.deepEqual(result, {
    ran: true,
    status: "finished",
    key: "7",
    value: "ran 7",
  });
  const last = { key: 8, attempts: 1 };
  await assert.rejects(run(() => Promise.reject(), last));
  assert.equal((await run(assert.fail, last)).status, "failed");
  assert.ok(reports.some(({ message }) => /node-once for 8/.test(message)));
  await assert.rejects(run(assert.fail, { key: new Date() }), TypeError);
  await assert.rejects(run(assert.fail, { key: 9, waitMs: NaN }), RangeError);
  assert.throws(() => baton.elector("x", { stopTimeoutMs: -1 }), RangeError);
});

test("a secret may be a file's bytes, also in UTF-16", () => {
  const secret = "correct-horse-battery-staple-0123456789";
  const wide = (words) => Buffer.from(words, "utf16le");
  const binary = Buffer.alloc(32, 0xc3);
  for (const [file, key] of [
    [wide(`\ufeff${secret}\r\n`), secret],
    [wide(secret).swap16(), secret],
    [Buffer.concat([binary, Buffer.from("\n")]), binary],
  ]) {
    const [head, body, signature] = signToken(file, { user: "a" }).split(".");
    const mac = createHmac("sha256", key).update(`${head}.${body}`);
    assert.equal(signature, mac.digest("base64url"));
  }
});
