// Programs that block their event loop or exit, so each needs a process of its own.
// node_locks.mjs runs them by name, and reads what they print.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { Agent } from "node:https";

import { Baton, HeldError } from "../../sdk/node/dist/index.js";
import { startLink } from "../browser/link.mjs";

const { BATON_BACKEND_TOKEN, BATON_RELAYS, SECURE, CA_FILE } = process.env;
const [, file, program, name] = process.argv;
const ttlMs = 4000;
const baton = new Baton();

/** Blocks until another program has ended. */
const runSync = (other) =>
  execFileSync(process.execPath, [file, other, name], { stdio: "inherit" });

async function queued(n) {
  for (let left = 2400; left; left--) {
    const { devices } = await baton.presence(name);
    if (devices.reduce((sum, { tabs }) => sum + tabs, 0) == n) {
      return;
    }
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
  assert.fail("no waiter");
}

const rivals = {
  take: () => baton.lock(name, () => {}),
  "wait in vain": () =>
    assert.rejects(
      baton.lock(name, assert.fail, { waitMs: 3 * ttlMs }),
      HeldError,
    ),
  async demote() {
    const taken = rivals.take();
    await queued(2);
    await Promise.all([baton.demote(name, "stuck"), taken]);
  },
  async "pause the parent"() {
    process.kill(process.ppid, "SIGSTOP");
    await rivals.take().finally(() => process.kill(process.ppid, "SIGCONT"));
  },
};

const hang = () => new Promise(() => {});
const exit = () => process.exit();
const throwLater = () => setImmediate(() => assert.fail("boom"));
const rejectLater = () => setImmediate(() => Promise.reject(new Error("boom")));

/** The run ends only with the process. */
const runUntilExit = (work) =>
  baton.once(name, "k", async () => {
    await work();
    await hang();
  });

const exits = {
  "exception handler"() {
    process.on("uncaughtException", exit);
    return runUntilExit(throwLater);
  },
  "rejection as an exception"() {
    process.on("uncaughtException", exit);
    return runUntilExit(rejectLater);
  },
  "rejection handler"() {
    process.once("unhandledRejection", exit);
    return runUntilExit(rejectLater);
  },
  "late handler that flushes first": () =>
    runUntilExit(() => {
      process.prependListener("unhandledRejection", () => setImmediate(exit));
      rejectLater();
    }),
  "removed handler"() {
    process.on("unhandledRejection", exit);
    return runUntilExit(() => {
      process.off("unhandledRejection", exit);
      rejectLater();
    });
  },
  "own exit beside handlers"() {
    process.on("uncaughtException", exit).on("unhandledRejection", exit);
    return runUntilExit(exit);
  },
};

const programs = {
  ...rivals,
  ...exits,
  async "own CA and token function"() {
    const secure = new Baton({
      relays: SECURE,
      agent: new Agent({ ca: readFileSync(CA_FILE) }),
      token: async () => BATON_BACKEND_TOKEN,
    });
    const lock = await secure.lock(name, { ttlMs });
    runSync("wait in vain");
    lock.check();
    await lock[Symbol.asyncDispose]();
  },
  async "failing relay"() {
    // The link runs on this event loop, so it falls silent with it.
    const link = await startLink(new URL(BATON_RELAYS).port);
    const relays = [`http://127.0.0.1:${link.port}`, BATON_RELAYS];
    const work = () => runSync("wait in vain");
    await new Baton({ relays }).lock(name, work, { ttlMs });
    await link.stop();
  },
  async demoted() {
    const work = (term) => {
      runSync("demote");
      assert.equal(term.signal.reason.reason, "lost");
    };
    await assert.rejects(baton.lock(name, work, { ttlMs }), { reason: "lost" });
  },
  async paused() {
    const call = baton.lock(name, () => runSync("pause the parent"), { ttlMs });
    await assert.rejects(call, { name: "TermEnded" });
  },
  async "blocked waiter"() {
    // The keeper is at work for another lock, but lets the waiter expire.
    const other = await baton.lock(`${name}-other`, { ttlMs });
    let resolve;
    const promise = new Promise((settle) => (resolve = settle));
    const holder = baton.lead(name, () => promise, { ttlMs });
    await queued(1);
    const waiter = baton.lock(name, () => "ran", { ttlMs });
    await queued(2);
    runSync("take");
    resolve();
    await holder;
    assert.equal(await waiter, "ran");
    await other.release();
  },
  async overrun() {
    const work = (run) => {
      runSync("take");
      assert.equal(run.right(), 0);
    };
    const options = { key: "k", maxRunMs: 300, ttlMs: 240_000 };
    await assert.rejects(baton.once(name, options, work), { why: "max_run" });
    const [{ runs }] = await baton.jobs(name);
    assert.match(runs[0].error, /maximum run time/);
  },
  async "unusable agent"() {
    const checkServerIdentity = () => {};
    const agent = new Agent({ ca: readFileSync(CA_FILE), checkServerIdentity });
    const pinned = new Baton({ relays: SECURE, agent });
    const call = pinned.lock(name, () => runSync("take"), { ttlMs });
    await assert.rejects(call, { reason: "expired" });
  },
};

await programs[program]();
