// Builds and starts the simulation. Without arguments, it prints its usage.
// Paths count from the repository's root.
import { renameSync } from "node:fs";
import { fileURLToPath, pathToFileURL } from "node:url";

import { build } from "esbuild";

process.chdir(fileURLToPath(new URL("../../..", import.meta.url)));
const program = "build/web-sim/main.mjs";
// Several runs may start at once, and none must read half a file.
const outfile = `${program}.${process.pid}`;
await build({
  absWorkingDir: process.cwd(),
  entryPoints: ["web/test/sim/main.ts"],
  outfile,
  bundle: true,
  format: "esm",
  platform: "node",
  target: "node26",
  logLevel: "warning",
});
renameSync(outfile, program);
await import(pathToFileURL(program).href);
