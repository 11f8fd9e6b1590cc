// Start any number of these. One leads, and sizes the pool by the queue's depth.
import { setTimeout as pause } from "node:timers/promises";

import { baton, call, pool } from "./common.mjs";

// One slot for each 100 jobs, from 1 to 4.
const slotsFor = (depth) => Math.min(Math.ceil(depth / 100) || 1, 4);

baton.lead("scheduler", async (term) => {
  for (; !term.signal.aborted; await pause(200)) {
    const slots = slotsFor((await call("sweep", term)).depth);
    if (slots !== pool.get("slots")) await pool.set("slots", slots, { term });
  }
});
