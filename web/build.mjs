// Builds the library that relays serve: node build.mjs [--quick] [FOLDER]. The
// default is the repository's build/web. --quick leaves out the types, and so
// needs only esbuild. pack.mjs makes the npm package.
import { cpSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { gzipSync } from "node:zlib";

import { bundle, declare, library, READABLE } from "./bundle.mjs";
import { releasedParts } from "./released/parts.mjs";

const here = dirname(fileURLToPath(import.meta.url));
const quick = process.argv[2] == "--quick";
const out = resolve(process.argv[quick ? 3 : 2] ?? join(here, "../build/web"));

mkdirSync(out, { recursive: true });
await bundle("node", join(out, "node.js"), READABLE);
const names = [
  ...(await releasedParts(out)),
  ...(await library(out)),
  "node.js",
];
// Relays send the compressed files, which all browsers accept.
for (const name of names) {
  const file = join(out, name);
  writeFileSync(`${file}.gz`, gzipSync(readFileSync(file), { level: 9 }));
}
if (!quick) {
  declare(out, ["client", "local-client", "node", "panel"]);
}
cpSync(join(here, "../LICENSE"), join(out, "LICENSE"));
