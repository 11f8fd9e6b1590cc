// Runs the tests: node test.mjs [--quick | --slow] [NAME...]
//
// A NAME is a folder of test/ or a file, such as lead, lead/term or term.
// --quick leaves out the tests of SLOW, and --slow all others.
import { spawnSync } from "node:child_process";
import { readdirSync } from "node:fs";
import { availableParallelism } from "node:os";
import { basename, dirname, join } from "node:path";
import { fileURLToPath } from "node:url";

import { build } from "esbuild";

/** These need Chromium, npm or bundlers, or much processor time. */
const SLOW = [
  "local/busy",
  "local/election",
  "local/lifecycle",
  "messages/backlog",
  "tab/browser",
  "package/package",
  "package/lint",
  "package/local-apps",
  "sim/sim",
  "state/bursts",
  "state/random",
];

const here = dirname(fileURLToPath(import.meta.url));
const root = join(here, "..");
const out = join(root, "build/web-test");
const quick = process.argv.includes("--quick");
const slow = process.argv.includes("--slow");
const wanted = process.argv
  .slice(2)
  .filter((word) => word != "--quick" && word != "--slow");
const all = readdirSync(join(here, "test"), { recursive: true })
  .filter((file) => file.endsWith(".test.ts"))
  .map((file) => file.replace(".test.ts", ""))
  .sort();

function named(name) {
  const found = all.filter((test) =>
    [test, dirname(test), basename(test)].includes(name),
  );
  if (!found.length) {
    console.error(`No test is named ${name}. There are: ${all.join(" ")}`);
    process.exit(2);
  }
  return found;
}

const tests = [...new Set(wanted.length ? wanted.flatMap(named) : all)].filter(
  (test) => (SLOW.includes(test) ? !quick : !slow),
);
if (!tests.length) {
  console.error("--quick or --slow leaves out all of these tests.");
  process.exit(2);
}
await build({
  absWorkingDir: here,
  entryPoints: tests.map((test) => `test/${test}.test.ts`),
  outbase: "test",
  outdir: out,
  outExtension: { ".js": ".mjs" },
  bundle: true,
  format: "esm",
  platform: "node",
  target: "node26",
  sourcemap: "inline",
  logLevel: "warning",
});
const run = spawnSync(
  process.execPath,
  [
    "--test",
    // Node.js would leave one core idle.
    `--test-concurrency=${availableParallelism()}`,
    "--test-reporter=tap",
    "--enable-source-maps",
    ...tests.map((test) => join(out, `${test}.test.mjs`)),
  ],
  { cwd: root, stdio: "inherit" },
);
process.exitCode = run.status ?? 1;
