// Start any number of these. Only those that hold a slot work.
import { setTimeout as pause } from "node:timers/promises";

import { baton, call, device, pool } from "./common.mjs";

/** Replace this by your scan. It may run twice, but is recorded as done once. */
async function scan({ input: { target, takes, first }, attempt }) {
  const trouble = attempt === 1 && first;
  await pause(trouble === "hangs" ? 3600_000 : takes);
  if (trouble) throw Object.assign(new Error(target), { code: "ETIMEDOUT" });
  new URL(target);
}

async function run(job, term) {
  const error = await scan(job).catch(({ code, name }) => code ?? name);
  await call("finish", term, job.id, job.attempt, error);
}

let held; // the term of our slot
let contest; // how many slots we contend for, and how to stop

async function work(term) {
  held = term;
  while (!term.signal.aborted) {
    const job = await call("take", term, device);
    await (job ? run(job, term) : pause(100));
  }
  resize();
}

// A holder keeps its slot for as long as the pool has it.
function resize() {
  const slots = pool.get("slots") ?? 1;
  const keeps = held?.slot < slots && !held.signal.aborted;
  if (keeps || contest?.slots === slots) return;
  contest?.stop();
  contest = { slots, stop: baton.lead("scanners", work, { slots }) };
}
pool.subscribe("slots", resize);
