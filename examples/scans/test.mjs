import assert from "node:assert/strict";

import { eventually } from "../kit/site.mjs";
import { batch, spawn, submit } from "./setup.mjs";

const JOBS = 1200;
const PATIENCE_MS = 60_000;

export default {
  "no job is lost or recorded twice when workers are killed": async (site) => {
    const { results } = site.backend;
    const api = `${site.env.APP_URL}api/`;
    const metrics = async () => (await fetch(`${api}metrics`)).text();
    const sizes = [];
    const pool = (await site.connect()).state("pool");
    pool.subscribe("slots", (slots) => sizes.push(slots));
    const jobs = batch(JOBS, () => 5);
    await submit(site, jobs);
    spawn(site, "scheduler", 1);
    const workers = spawn(site, "worker", 5);

    // This process is the backend, so it can tell that a job is in hand.
    const inHand = async () =>
      results.length > 200 && /^scans_running 4$/m.test(await metrics());
    await eventually("four work", inHand, PATIENCE_MS);
    const killed = results.at(-1);
    workers.get(killed.worker).kill("SIGKILL");
    const begun = Date.now();
    await eventually("all are done", () => results.length >= JOBS, PATIENCE_MS);
    const took = Date.now() - begun;

    assert.deepEqual(
      results.map(({ id }) => id).sort((a, b) => a - b),
      jobs.map((_, at) => at + 1),
    );
    // Each of the three other slots may overtake an urgent job.
    const urgent = results.slice(0, JOBS / 10).filter((job) => job.priority);
    assert.ok(urgent.length >= JOBS / 10 - 3, `${urgent.length} came first`);
    await eventually("the pool shrinks", () => sizes.at(-1) === 1);
    assert.equal(Math.max(...sizes.filter(Boolean)), 4);

    const body = JSON.stringify({ slot: killed.slot, epoch: 1 });
    const late = await fetch(`${api}take`, { method: "POST", body });
    assert.equal(await late.text(), "stale epoch");
    const text = await metrics();
    assert.match(text, /^scans_waiting 0\n.*\nscans_running 0$/m);
    assert.match(text, /^scan_errors_total{type="ERR_INVALID_URL"} 24$/m);
    assert.equal(text.match(/quantile="0.(5|95|99)"} [\d.]+$/gm).length, 3);
    return `all done ${took} ms after the kill`;
  },
};
