// Builds dist/ from src/ and from the browser's library in build/web/, with the
// tools of web/. `./dev sdk` provides both.
//
//   node build.mjs           the code
//   node build.mjs --types   also its types and the license, for the package
import { execFileSync } from "node:child_process";
import * as fs from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

const here = fileURLToPath(new URL(".", import.meta.url));
const root = join(here, "../..");
const tools = createRequire(join(root, "web/package.json"));
const library = join(root, "build/web");
const dist = join(here, "dist");

const bundle = (source, file, options) =>
  tools("esbuild").build({
    absWorkingDir: here,
    entryPoints: [`src/${source}.ts`],
    outfile: join(dist, file),
    bundle: true,
    format: "esm",
    target: "es2022",
    tsconfigRaw: {}, // its `paths` lead to types
    logLevel: "warning",
    ...options,
  });

async function buildCode() {
  const server = { platform: "node", target: "node26", packages: "external" };
  await bundle("server", "server.js", server);
  await bundle("server", "server.cjs", { ...server, format: "cjs" });
  // One file with the whole library, so that a page needs no bundler.
  await bundle("client", "client.js", {
    alias: { "@baton/client": join(library, "whole.js") },
    minify: true,
    lineLimit: 200,
  });
}

function buildTypes() {
  const made = join(dist, "made");
  execFileSync(
    process.execPath,
    [
      join(root, "web/node_modules/@typescript/native/bin/tsc"),
      ...["-p", here, "--outDir", made, "--rootDir", root],
      ...["--noEmit", "false", "--emitDeclarationOnly", "--noCheck"],
    ],
    { stdio: ["ignore", process.stderr, process.stderr] },
  );
  const read = (name) =>
    fs.readFileSync(join(made, "sdk/socket.io/src", `${name}.d.ts`), "utf8");
  const write = (file, text) => fs.writeFileSync(join(dist, file), text);
  for (const name of ["server", "types"]) {
    write(`${name}.d.ts`, read(name));
    write(`${name}.d.cts`, read(name).replaceAll('.js"', '.cjs"'));
  }
  write(
    "client.d.ts",
    read("client").replaceAll('"@baton/client"', '"./library/client.js"'),
  );
  for (const name of [
    "client",
    "errors",
    "types",
    "room-types",
    "state-types",
    "stores",
  ]) {
    const file = `${name}.d.ts`;
    fs.cpSync(join(library, file), join(dist, "library", file));
  }
  fs.rmSync(made, { recursive: true });
}

await buildCode();
if (process.argv.includes("--types")) {
  buildTypes();
  fs.cpSync(join(root, "LICENSE"), join(dist, "LICENSE"));
}
