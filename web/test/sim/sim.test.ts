/* A few seconds of the simulation. It runs in a process of its own, because it
 * counts each unhandled rejection, and the test runner's hooks slow it down. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { test } from "node:test";

/** Seeds that have found a bug, by its symptom. */
const KEPT_SEEDS: Record<string, number> = {};

function simulate(...words: (string | number)[]) {
  const command = ["web/test/sim/run.mjs", ...words.map(String)];
  return spawnSync(process.execPath, command, {
    encoding: "utf8",
    maxBuffer: 1 << 28,
  });
}

/** Returns the lines that begin with a simulated time. */
const logOf = (...words: (string | number)[]): string[] =>
  simulate("--log", "all", ...words).stdout.match(/^ *\d+\.\d{4} .*/gm) ?? [];

test("the kept seeds and the first ones break no rule", () => {
  const { status, stdout, stderr } = simulate(
    ...Object.values(KEPT_SEEDS),
    "1-20",
  );
  assert.equal(status, 0, stdout + stderr);
});

test("a seed gives the same log after other seeds, and with isolated realms", () => {
  const alone = logOf("--isolated", 11);
  const afterOthers = logOf(2, 3, 11).slice(-alone.length);
  assert.ok(alone.length > 500, `the log has only ${alone.length} lines`);
  alone.forEach((line, i) => assert.equal(afterOthers[i], line));
});
