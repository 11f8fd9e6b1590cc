// A process's link to the stage: orders come in, and its present view goes out.
// Both are files, so a paused or cut-off process misses nothing.
import {
  appendFileSync,
  readFileSync,
  renameSync,
  writeFileSync,
} from "node:fs";

const EVERY_MS = 100;
/* Stretches the pauses between calls. */
export const SLOWDOWN = Number(process.env.SLOWDOWN ?? 1);

/** Calls `orders[name](...values)` for each line [name, ...values]. */
export function obey(base, orders) {
  let done = 0;
  setInterval(() => {
    const lines = readFileSync(`${base}.orders`, "utf8").split("\n");
    for (const line of lines.slice(done, -1)) {
      const [name, ...values] = JSON.parse(line);
      done++;
      orders[name](...values);
      appendFileSync(`${base}.taken`, `${line}\n`);
    }
  }, SLOWDOWN * EVERY_MS);
}

export function show(base, views) {
  writeFileSync(`${base}.next`, JSON.stringify(views));
  renameSync(`${base}.next`, `${base}.view`);
}

export const pause = (ms) => new Promise((go) => setTimeout(go, ms));

/** Waits `ms` on average, so that processes don't work in step. */
export const about = (ms) => pause(SLOWDOWN * ms * (0.5 + Math.random()));

export const oneOf = (list) => list[Math.floor(Math.random() * list.length)];
