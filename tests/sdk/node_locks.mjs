// `lock` and `once` in Node.js: a blocked event loop, async contexts, and shared
// renewals. node_rules.mjs imports these tests.
import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { execFile } from "node:child_process";
import { EventEmitter, on } from "node:events";
import { Agent } from "node:http";
import { describe, test } from "node:test";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

import { RateLimited } from "../../sdk/node/dist/errors.js";
import { Baton, BatonError } from "../../sdk/node/dist/index.js";
import { keyFields } from "../../sdk/node/dist/period.js";
import { Route } from "../../sdk/node/dist/route.js";

const PROGRAMS = fileURLToPath(new URL("node_programs.mjs", import.meta.url));
const long = { ttlMs: 240_000 };
const hang = () => new Promise(() => {});

/** Returns a client, and a function that waits for one of its reports. */
function client(options) {
  const events = new EventEmitter();
  const reports = on(events, "report");
  const onError = (error) => events.emit("report", error.message);
  async function reported(pattern) {
    while (!pattern.test((await reports.next()).value[0]));
  }
  return { baton: new Baton({ ...options, onError }), reported };
}

/** `instead(fields, send)` makes each attempt until the test's end. */
function intercept(t, instead) {
  const { post } = Route.prototype;
  t.mock.method(Route.prototype, "post", async function (path, fields, how) {
    return instead(fields, () => post.call(this, path, fields, how));
  });
}

/** Returns the program's output, or throws it with the exit code. */
function runProgram(program) {
  const limit = { timeout: 180_000, killSignal: "SIGKILL" };
  const words = [PROGRAMS, program, nameOf(program)];
  return promisify(execFile)("node", words, limit);
}

const nameOf = (program) => `node-${program.replace(/ /g, "-")}`;

async function outcomesOf(job) {
  const [found] = await new Baton().jobs(job);
  return found?.runs.map(({ outcome }) => outcome) ?? [];
}

describe("with a blocked event loop", { concurrency: 4 }, () => {
  for (const [program, warning] of [
    ["own CA and token function"],
    ["failing relay", /a renewal failed while the event loop was blocked/],
    ["demoted"],
    ["paused"],
    ["blocked waiter", /has outlived its term/],
    ["overrun", /exceeded its maximum run time/],
    ["unusable agent", /can't use your agent/],
  ]) {
    test(program, async () => {
      const { stderr } = await runProgram(program);
      if (warning) {
        assert.match(stderr, warning);
      }
    });
  }
});

describe("only the work's own exit finishes a key", () => {
  for (const [program, exitCode, outcome] of [
    ["exception handler", 0, "lost"],
    ["rejection as an exception", 0, "lost"],
    ["rejection handler", 0, "lost"],
    ["late handler that flushes first", 0, "lost"],
    ["removed handler", 1, "lost"],
    ["own exit beside handlers", 0, "finished"],
  ]) {
    test(program, async () => {
      const { code = 0 } = await runProgram(program).catch((error) => error);
      assert.equal(code, exitCode);
      // The lock is free once the cluster knows of the exit.
      await new Baton().lock(nameOf(program), () => {});
      assert.deepEqual(await outcomesOf(nameOf(program)), [outcome]);
    });
  }
});

test("locks share renewals, and one session's error spares the others", async (t) => {
  const agent = new Agent({ keepAlive: true });
  const { baton } = client({ agent });
  const renewed = new EventEmitter();
  let errors = [];
  intercept(t, async ({ op, sessions }, send) => {
    const answer = await send();
    if (op == "renew" && sessions?.length > 2) {
      answer.sessions.splice(0, errors.length, ...errors.splice(0));
      setImmediate(() => renewed.emit("list"));
    }
    return answer;
  });
  const names = Array.from({ length: 300 }, (_, n) => `node-many-${n}`);
  const locks = await Promise.all(
    names.map((name) => baton.lock(name, { ttlMs: 24_000 })),
  );
  errors = [{ error: "EXPIRED" }, { error: "BUSY" }];
  const lists = on(renewed, "list");
  const connections = () => Object.values(agent.sockets).flat().length;
  do {
    await lists.next();
  } while (errors.length || connections() > 8);
  const ends = await Promise.allSettled(locks.map((lock) => lock.release()));
  const reasons = ends.flatMap((end) => end.reason?.reason ?? []);
  assert.deepEqual(reasons, ["lost"]);
});

test("work runs in its caller's async context", async () => {
  const { baton } = client();
  const request = new AsyncLocalStorage();
  const read = () => request.getStore();
  const both = (n) => async () => [
    await baton.lock("node-context", read, long),
    (await baton.once("node-context", n, read)).value,
  ];
  const found = await Promise.all(
    [1, 2, 3].map((n) => request.run(n, both(n))),
  );
  assert.deepEqual(found.flat(), [1, 1, 2, 2, 3, 3]);
});

test("only work that still holds a lock counts as nested", async () => {
  const { baton, reported } = client();
  const name = "node-nested";
  const invalid = { status: "INVALID" };
  const detached = await baton.lock(name, async () => {
    await assert.rejects(baton.lock(name), invalid);
    await assert.rejects(new Baton().lock(name, assert.fail), invalid);
    await assert.rejects(baton.once(name, "k", assert.fail), invalid);
    await assert.rejects(baton.lead(name, assert.fail, { waitMs: 0 }));
    await reported(/already holds node-nested/);
    await baton.lock(name, () => {}, { role: "other" });
    return AsyncLocalStorage.bind(() => baton.lock(name, () => "ran"));
  });
  assert.equal(await baton.lock(`${name}-other`, detached), "ran");
  const slot = (work) => () => baton.lock(name, work, { slots: 2 });
  await slot(slot(() => assert.rejects(slot(assert.fail), invalid)))();
});

test("a long wait behind the process's own handle is reported", async () => {
  const { baton, reported } = client({ timeoutMs: 500 });
  const first = await baton.lock("node-handle");
  const second = baton.lock("node-handle");
  await reported(/missing release/);
  await first.release();
  await first.release();
  await (await second).release();
});

test("the maximum run time ends a call whose work hangs", async () => {
  const { baton, reported } = client();
  const [name, overrun] = ["node-hang", { why: "max_run" }];
  const options = { ...long, maxRunMs: 50 };
  await assert.rejects(baton.lock(name, hang, options), overrun);
  await assert.rejects(baton.once(name, hang, { ...options, key: 1 }), overrun);
  const lock = await baton.lock(name, options);
  await reported(/maximum run time/);
  await baton.lock(name, () => {}, { maxRunMs: 2 ** 40 });
  await assert.rejects(lock.release(), overrun);
});

test("a run is interrupted only if its work could notice", async () => {
  const { baton, reported } = client();
  const name = "node-notice";
  const stopped = (call) => {
    const stopping = new AbortController();
    return call({ signal: stopping.signal }, () => stopping.abort("stop"));
  };
  await assert.rejects(
    stopped((how, work) => baton.once(name, { ...how, key: 1 }, work)),
    /stop/,
  );
  await stopped((how, work) => baton.once(name, work, { ...how, key: 2 }));
  await reported(/told to stop/);
  // `ended` is the library's own view, so this work never looks at its run.
  const outside = AsyncLocalStorage.snapshot();
  let better;
  await baton.once(name, 3, async ({ ended }) => {
    better = outside(() => baton.lock(name, () => {}, { priority: 100 }));
    await new Promise((resolve) => ended.addEventListener("abort", resolve));
  });
  await better;
  assert.deepEqual(await outcomesOf(name), ["finished", "finished", "failed"]);
});

test("a try waits out a rate limit, and `finish` any limit", async (t) => {
  const left = { open: 4, begin: 4, finish: 2 };
  intercept(t, ({ op }, send) => {
    if (left[op]-- > 0) {
      throw op == "finish"
        ? new BatonError("LIMIT", "as an older relay says it", 429)
        : new RateLimited("LIMIT", "too many writes", 10);
    }
    return send();
  });
  const options = { key: "k", waitMs: 0 };
  assert.ok((await client().baton.once("node-rate", options, () => {})).ran);
});

test("skipBusy works at a relay that knows no backoff", async (t) => {
  intercept(t, async ({ backoffMs }, send) => {
    if (backoffMs != undefined) {
      throw new BatonError("INVALID", "a field is unknown", 400);
    }
    return { ...(await send()), busy: undefined };
  });
  const { baton } = client();
  const { value } = await baton.once("node-older", "a", () =>
    baton.once("node-older", { key: "b", skipBusy: true }, assert.fail),
  );
  assert.equal(value.status, "running");
});

test("an elector leads without its value, and publishes it later", async (t) => {
  let isFull = true;
  intercept(t, ({ op }, send) => {
    if (op == "publish" && isFull) {
      throw new BatonError("LIMIT", "the namespace is full", 429);
    }
    return send();
  });
  const { baton, reported } = client();
  const onElected = () => (isFull = false);
  const elector = baton.elector("node-full", { value: 7, onElected }).start();
  await reported(/publishing the value of node-full/);
  for await (const { value } of baton.observe("node-full")) {
    if (value == 7) {
      break;
    }
  }
  await elector.stop();
});

test("a named time zone follows daylight saving time", () => {
  for (const [timeZone, time, hours] of [
    ["Europe/Berlin", "2027-03-28T00:59Z", 1],
    ["Europe/Berlin", "2027-03-28T01:00Z", 2],
    ["America/St_Johns", "2027-01-01T00:00Z", -3.5],
    ["UTC", "2027-01-01T00:00Z", 0],
  ]) {
    assert.deepEqual(keyFields({ every: "1d", timeZone }, new Date(time)), {
      everyMs: 86_400_000,
      utcOffsetMs: hours * 3_600_000,
      timeMs: Date.parse(time),
    });
  }
});

test("a generator doesn't pass for work that has run", async () => {
  const { baton, reported } = client();
  const name = "node-generator";
  const refused = { name: "TypeError", message: /generator/ };
  const generators = [function* () {}, async function* () {}];
  for (const work of generators) {
    await assert.rejects(baton.lock(name, work), refused);
    await assert.rejects(baton.once(name, "k", work), refused);
  }
  assert.deepEqual(await outcomesOf(name), []);
  const compiled = () => ({ next() {}, throw() {}, return() {} });
  for (const [key, work] of [...generators, compiled].entries()) {
    const wrapper = async () => work();
    await assert.rejects(baton.lock(name, wrapper), refused);
    await assert.rejects(baton.once(name, key, wrapper), refused);
  }
  assert.deepEqual(await outcomesOf(name), ["failed", "failed", "failed"]);
  assert.deepEqual([...(await baton.lock(name, () => [7].values()))], [7]);
  assert.ok((await baton.once(name, generators[0], { key: "other" })).ran);
  await reported(/generator/);
});

test("a key that would stay the same by mistake is refused", async () => {
  const { baton } = client();
  const name = "node-period";
  const periods = ["1d", "@1d", "24H", "1h30m", "500ms", "1.5h", "1w", "1 day"];
  for (const key of [...periods, "daily", "@Daily", "0 3 * * *"]) {
    for (const which of [key, { key }, { key, every: "1d" }]) {
      await assert.rejects(baton.once(name, which, assert.fail), /every: "1d"/);
    }
  }
  await assert.rejects(baton.once(name, "${date}", assert.fail), /expanded/);
  await assert.rejects(baton.once(name, "", assert.fail), /key/);
  assert.deepEqual(await outcomesOf(name), []);
  for (const key of [0, "42", "1.2.3", "000123d", "d", "@ann", "daily-7"]) {
    assert.ok((await baton.once(name, key, () => {})).ran);
  }
  assert.ok((await baton.once(name, () => {}, { key: "1d" })).ran);
});

test("wrong arguments are refused before any work", async () => {
  const { baton } = client();
  const { fail } = assert;
  for (const [call, error] of [
    [() => baton.lock("tenant/7", fail), { message: /^name: / }],
    [() => baton.lock("x", {}, fail), TypeError],
    [() => baton.lock("x", Promise.resolve()), TypeError],
    [() => baton.lock("x", undefined), /a function as the work/],
    [() => baton.lock("x", undefined, {}), /a function as the work/],
    [() => baton.lock("x", null), /a function as the work/],
    [() => baton.lock("x", "migrate"), /a function as the work/],
    [() => baton.lock("x", [fail]), /a function as the work/],
    [() => baton.lock("x", { work: fail }), /no option work/],
    [() => baton.lock("x", fail, 0), /as an object/],
    [() => baton.lock("x", fail, AbortSignal.abort()), /as an object/],
    [() => baton.lock("x", fail, {}, { waitMs: 0 }), TypeError],
    [() => baton.lock("x", fail, { wait_ms: 0 }), /no option wait_ms.*waitMs/],
    [() => baton.lock("x", fail, { skip: true }), /no option skip/],
    [() => baton.once("x", { key: 1, wait_ms: 0 }, fail), /no option wait_ms/],
    [() => baton.lock("x", fail, { maxRunMs: 0 }), RangeError],
    [() => baton.once("x", "k", fail, { attempts: 1 }), TypeError],
    [() => baton.once("x", undefined, fail), TypeError],
    [() => baton.once("x", new Date(), fail), TypeError],
    [() => baton.once("x", { every: "daily" }, fail), RangeError],
    [() => baton.once("x", { every: 60 }, fail), RangeError],
    [() => baton.once("x", { key: 1, backoffMs: -1 }, fail), RangeError],
  ]) {
    await assert.rejects(call, error);
  }
});
