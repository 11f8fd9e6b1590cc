// Checks the types, builds the package, and runs its tests:
//
//   node test.mjs [NAME...]    a NAME is a file of test/, such as rights
//
// web/'s test "lint" runs eslint and prettier on this folder, too.
import { spawnSync } from "node:child_process";
import { readdirSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

import "./build.mjs";

const here = fileURLToPath(new URL(".", import.meta.url));
const tools = createRequire(join(here, "../../web/package.json"));
const wanted = process.argv.slice(2);
const isWanted = (name) => !wanted.length || wanted.includes(name);
const passes = (...given) =>
  spawnSync(process.execPath, given, { stdio: "inherit" }).status === 0;

/**
 * Node.js only strips types. It can't run the sources, because they import each
 * other as .js files.
 */
function runnable(file) {
  const source = join(here, "test", file);
  if (!file.endsWith(".ts")) {
    return source;
  }
  const outfile = join(here, "../../build/sdk-test", `${file}.mjs`);
  tools("esbuild").buildSync({
    entryPoints: [source],
    outfile,
    bundle: true,
    format: "esm",
    platform: "node",
  });
  return outfile;
}

let good = true;
if (isWanted("types")) {
  const tsc = join(here, "../../web/node_modules/@typescript/native/bin/tsc");
  good = passes(tsc, "-p", here);
  console.log(good ? "ok types" : "not ok types: tsc has found errors");
}
const files = readdirSync(join(here, "test"))
  .filter((file) => file.includes(".test.") && isWanted(file.split(".")[0]))
  .map(runnable);
if (files.length) {
  // One at a time, because the test of the package builds dist/ again.
  const flags = ["--test", "--test-concurrency=1", "--test-reporter=tap"];
  good = passes(...flags, ...files) && good;
} else if (!isWanted("types")) {
  console.error(`No test is named ${wanted.join(" or ")}.`);
  good = false;
}
process.exitCode = good ? 0 : 1;
