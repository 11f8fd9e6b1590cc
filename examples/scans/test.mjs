import assert from "node:assert/strict";

import { eventually, pause } from "../kit/site.mjs";
import { batch, spawn, submit, unfinished } from "./setup.mjs";

const JOBS = 1200;
const HANGS = 202; // the id of a job whose first attempt never ends
const PATIENCE_MS = 120_000;

/** Polls slowly, because each question is work for the database. */
const until = (what, ask) =>
  eventually(what, async () => (await ask()) || pause(50), PATIENCE_MS);

/** Checks that each job had the attempts that it needed, and no more. */
function checkAttempts(jobs, scans, attempts) {
  assert.equal(scans.length, jobs.length);
  for (const [at, { id, status }] of scans.entries()) {
    const own = attempts.filter(({ scan }) => scan === id);
    const successes = own.filter(({ error }) => !error);
    if (URL.canParse(jobs[at].target)) {
      assert.deepEqual([status, successes], ["done", [own.at(-1)]]);
      assert.ok(!jobs[at].first || own.length > 1, `${id} was retried`);
    } else {
      assert.deepEqual([status, successes, own.length], ["failed", [], 3]);
    }
    for (const [before, { began }] of own.slice(1).entries()) {
      assert.ok(began - own[before].ended >= 1000 * 2 ** before, "a pause");
    }
  }
}

export default {
  "no job is lost or recorded twice when workers are killed": async (site) => {
    const { rows } = site.backend.database;
    const api = `${site.env.APP_URL}api/`;
    const metrics = async () => (await fetch(`${api}metrics`)).text();
    const history = () => rows("SELECT * FROM attempts ORDER BY began");
    const sizes = [];
    const pool = (await site.connect()).state("pool");
    pool.subscribe("slots", (slots) => sizes.push(slots));
    const jobs = batch(JOBS, () => 5);
    jobs[HANGS - 1].first = "hangs";
    assert.equal((await submit(site, jobs)).status, 204);
    spawn(site, "scheduler", 1);
    const workers = spawn(site, "worker", 5);

    const four = async () => /^scans_running 4$/m.test(await metrics());
    await until("four work", four);
    const first = "SELECT * FROM attempts WHERE scan = $1 AND attempt = 1";
    const hanging = async () => (await rows(first, HANGS))[0];
    const killed = await until("a job hangs", hanging);
    workers.get(killed.worker).kill("SIGKILL");
    const begun = Date.now();
    await until("all are done", async () => (await unfinished(site)) === 0);
    const took = Date.now() - begun;

    const attempts = await history();
    const scans = await rows("SELECT * FROM scans ORDER BY id");
    checkAttempts(jobs, scans, attempts);
    assert.equal((await hanging()).error, "abandoned");
    // Each of the three other slots may overtake an urgent job.
    const urgent = attempts
      .slice(0, JOBS / 10)
      .filter(({ scan }) => jobs[scan - 1].priority);
    assert.ok(urgent.length >= JOBS / 10 - 3, `${urgent.length} came first`);
    await eventually("the pool shrinks", () => sizes.at(-1) === 1);
    assert.equal(Math.max(...sizes.filter(Boolean)), 4);

    for (const late of ["take($1, 1, 'late')", "finish($1, 1, 1, 1, NULL)"]) {
      await assert.rejects(rows(`SELECT ${late}`, killed.scope), /stale epoch/);
    }
    // The fence admits a worker that was only slow, but its attempt has ended.
    await rows("SELECT finish('slow', 1, $1, 1, NULL)", HANGS);
    assert.deepEqual(await history(), attempts);
    for (const bad of [undefined, [{}, { priority: "high" }]]) {
      assert.equal((await submit(site, bad)).status, 400);
    }
    const text = await metrics();
    for (const line of ["waiting 0", "running 0", "done 1176", "failed 24"]) {
      assert.ok(text.includes(`\nscans_${line}\n`), text);
    }
    assert.match(text, /^scan_errors_total{type="ERR_INVALID_URL"} 72$/m);
    assert.equal(text.match(/quantile="0.(5|95|99)"} [\d.]+$/gm).length, 3);
    return `all done ${took} ms after the kill`;
  },
};
