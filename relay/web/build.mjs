// Builds the library: node build.mjs [FOLDER]. The default is the repository's
// build/web; the npm package has it as dist/.
import { execFileSync } from "node:child_process";
import {
  cpSync,
  mkdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { dirname, join, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { gzipSync } from "node:zlib";

import { build } from "esbuild";
import { minify } from "terser";

const here = dirname(fileURLToPath(import.meta.url));
const out = resolve(process.argv[2] ?? join(here, "../../build/web"));
const types = join(out, "types");

/**
 * Each becomes a file. So does every src/NAME.ts that some source loads with
 * import("./NAME.js"): such a part is downloaded only if it's needed. It has
 * its own copy of the modules that it imports.
 */
const names = new Set(["client", "panel", "node"]);

const parts = {
  name: "parts",
  setup(bundler) {
    bundler.onResolve({ filter: /^\.\/[\w-]+\.js$/ }, ({ path, kind }) => {
      if (kind == "dynamic-import" || path == "./client.js") {
        names.add(path.slice("./".length, -".js".length));
        return { path, external: true };
      }
    });
  },
};

mkdirSync(out, { recursive: true });
for (const name of names) {
  await build({
    absWorkingDir: here,
    entryPoints: [`src/${name}.ts`],
    outfile: join(out, `${name}.js`),
    bundle: true,
    format: "esm",
    target: "es2022",
    platform: name == "node" ? "node" : "browser",
    plugins: [parts],
    minify: true,
    loader: { ".css": "text" },
    sourcemap: true,
    logLevel: "warning",
  });
}

/** Makes files a twentieth smaller than esbuild alone. */
async function squeeze(name) {
  const file = join(out, name);
  const { code, map } = await minify(readFileSync(file, "utf8"), {
    module: true,
    ecma: 2020,
    compress: { passes: 3, pure_getters: true, sequences: false, inline: 1 },
    sourceMap: {
      content: readFileSync(`${file}.map`, "utf8"),
      url: `${name}.map`,
    },
  });
  writeFileSync(file, code);
  writeFileSync(`${file}.map`, map);
}

for (const name of names) {
  await squeeze(`${name}.js`);
}

// Relays send the compressed files, which all browsers accept.
for (const name of names) {
  const file = join(out, `${name}.js`);
  writeFileSync(`${file}.gz`, gzipSync(readFileSync(file), { level: 9 }));
}

const compiler = join(here, "node_modules/typescript/bin/tsc");
execFileSync(
  process.execPath,
  [compiler, "-p", here, "--noEmit", "false", "--emitDeclarationOnly"].concat([
    "--outDir",
    types,
    "--rootDir",
    here,
  ]),
  { stdio: "inherit" },
);
const declared = new Set(["client", "node", "panel"]);
for (const name of declared) {
  const text = readFileSync(join(types, "src", `${name}.d.ts`), "utf8");
  for (const [, other] of text.matchAll(/"\.\/([\w-]+)\.js"/g)) {
    declared.add(other);
  }
  writeFileSync(join(out, `${name}.d.ts`), text);
}
rmSync(types, { recursive: true });
cpSync(join(here, "../../LICENSE"), join(out, "LICENSE"));
