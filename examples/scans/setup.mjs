// Starts the example's database and programs, and gives them work.
import { spawn as spawnProgram } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";

import { openDatabase } from "./database.mjs";

const LOOK_MS = 5000;

/** Starts a PostgreSQL with the queue's tables, until the site stops. */
export async function env(site) {
  // Its own session, so that Ctrl-C doesn't end it before its clients.
  const keeper = spawnProgram(`${site.folder}/../kit/postgres.sh`, {
    detached: true,
    stdio: ["pipe", "pipe", "inherit"],
  });
  const ended = once(keeper, "exit").then(() => []);
  site.atEnd(async () => {
    await site.backend?.database.close();
    keeper.stdin.destroy();
    await ended;
  });
  const [line] = await Promise.race([once(keeper.stdout, "data"), ended]);
  if (!line) {
    throw new Error("PostgreSQL doesn't start");
  }
  const DATABASE_URL = String(line).trim();
  const database = openDatabase(DATABASE_URL);
  await database.rows(readFileSync(`${site.folder}/queue.sql`, "utf8"));
  await database.close();
  return { DATABASE_URL };
}

export async function unfinished(site) {
  const [{ count }] = await site.backend.database.rows(
    "SELECT count(*) FROM scans WHERE status IN ('waiting', 'running')",
  );
  return Number(count);
}

/** Starts `n` processes of a program. Returns them by their devices' names. */
export function spawn(site, program, n) {
  const names = Array.from({ length: n }, (_, at) => `${program}-${at}`);
  return new Map(
    names.map((name) => [name, site.spawn(`${program}.mjs`, [name])]),
  );
}

/** Returns jobs. Of 50, five are urgent, one fails once, and one always. */
export function batch(n, takes) {
  return Array.from({ length: n }, (_, at) => ({
    target: at % 50 === 49 ? "no address" : `https://host-${at}.example/`,
    priority: at % 10 === 0 ? 1 : 0,
    takes: takes(at),
    first: at % 50 === 24 ? "fails" : undefined,
  }));
}

export function submit(site, jobs) {
  const body = JSON.stringify({ jobs });
  return fetch(`${site.env.APP_URL}api/submit`, { method: "POST", body });
}

export async function start(site) {
  spawn(site, "scheduler", 2);
  for (const [name, { pid }] of spawn(site, "worker", 6)) {
    console.log(`${name} has the pid ${pid}`);
  }
  console.log(`Kill some, and watch ${site.env.APP_URL}api/metrics`);
  console.log(`The queue: build/postgres/bin/psql '${site.env.DATABASE_URL}'`);
  const takes = () => 10 + 100 * Math.random() ** 3;
  const more = async () => {
    if ((await unfinished(site)) > 0) {
      return;
    }
    await submit(site, batch(1200, takes));
    console.log("1,200 jobs are submitted");
  };
  const pool = (await site.connect()).state("pool");
  pool.subscribe("slots", async (slots = 1) => {
    console.log(`${await unfinished(site)} jobs are left; slots: ${slots}`);
  });
  const timer = setInterval(more, LOOK_MS);
  site.atEnd(() => clearInterval(timer));
  await more();
}
