// The jobs of schedulers_test.py, under node-cron.
import { execFileSync, execSync, spawn } from "node:child_process";
import { once } from "node:events";
import { appendFileSync } from "node:fs";

export async function perform(job, key) {
  const database = (step) => execFileSync("./database.sh", [job, key, step]);
  const isFirst = Number(database("begin")) == 1;
  if (job == "blocks") {
    execSync("sleep 15");
  } else if (job == "throws") {
    database("outage");
  } else if (job == "always_throws") {
    throw new Error("the work fails");
  } else if (job == "hangs" && isFirst) {
    await new Promise(() => {});
  } else if (job == "forks") {
    await once(spawn("./database.sh", [job, key, "write"]), "exit");
    return;
  } else if (job == "is_killed" && isFirst) {
    process.kill(process.pid, "SIGKILL");
  } else if (job == "is_killed_after_commit") {
    database("invoice");
    if (isFirst) {
      process.kill(process.pid, "SIGKILL");
    }
    return;
  }
  database("write");
}

/** Records how node-cron sees each execution, as an exit code. */
export function recordOutcomes(job, task) {
  const record = (code) => appendFileSync("outcomes", `${job} ${code}\n`);
  task.on("execution:finished", () => record(0));
  task.on("execution:failed", () => record(1));
}
