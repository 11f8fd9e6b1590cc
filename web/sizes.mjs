// Prints what the library adds to an app's download: node sizes.mjs
//
// It builds the npm package, and then one small app for each import, with Vite's
// defaults for production. docs/reference/web-api.md has the results.
import { execFileSync } from "node:child_process";
import * as fs from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { gzipSync } from "node:zlib";

import { build, version } from "vite";

const here = dirname(fileURLToPath(import.meta.url));
const app = fs.mkdtempSync(join(tmpdir(), "baton-sizes-"));
const installed = join(app, "node_modules/@baton/client");
process.on("exit", () => fs.rmSync(app, { recursive: true }));

const gzipped = (code) => gzipSync(code, { level: 9 }).length;

function print(title, bytes) {
  const size = (bytes / 1000).toFixed(1).padStart(6);
  console.log(`${size} KB  ${title}`);
}

/** Returns the bytes of the app's script, and of the files that Vite copies. */
async function measure(entry) {
  const main = join(app, "main.js");
  const source = `import { connect } from "${entry}"; globalThis.connect = connect;`;
  fs.writeFileSync(main, source);
  const { output } = await build({
    root: app,
    logLevel: "warn",
    build: { write: false, rolldownOptions: { input: main } },
  });
  const sum = (type) =>
    output
      .filter((file) => file.type == type)
      .reduce((bytes, file) => bytes + gzipped(file.code ?? file.source), 0);
  return { script: sum("chunk"), copied: sum("asset") };
}

fs.cpSync(join(here, "package.json"), join(installed, "package.json"));
execFileSync(process.execPath, [join(here, "pack.mjs"), "quick"], {
  cwd: installed,
});

console.log(`Bundled by Vite ${version}, and gzipped:`);
const local = await measure("@baton/client/local");
const full = await measure("@baton/client");
print("@baton/client/local", local.script + local.copied);
print("@baton/client", full.script);
print("@baton/client with its worker", full.script + full.copied);
