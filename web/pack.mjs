// Makes the npm package. npm calls it here for `npm pack`, and in the
// repository's root for `npm install GIT-URL`; both give the same files.
//
//   node pack.mjs before    builds dist/, and puts README and LICENSE beside it
//   node pack.mjs after     restores the folder's own README
//   node pack.mjs prepare   in the root: `before`, if npm is about to pack
//   node pack.mjs root      prints the root's package.json, made from ours
//   node pack.mjs quick     for tests: builds dist/ without types
import { execFileSync } from "node:child_process";
import * as fs from "node:fs";
import { dirname, join, relative, resolve } from "node:path";
import { fileURLToPath } from "node:url";

const here = dirname(fileURLToPath(import.meta.url));
const root = resolve(here, "..");
const folder = process.cwd();
const dist = join(folder, "dist");
const original = join(dist, "README.original");
const file = (name) => join(dist, name);
const read = (path) => fs.readFileSync(path, "utf8");

/** A clean clone has no tools yet. The flags undo those of the calling npm. */
function installTools() {
  if (!fs.existsSync(join(here, "node_modules/.package-lock.json"))) {
    const flags =
      "--include=dev --ignore-scripts --prefer-offline --no-audit --no-fund --no-dry-run --no-global --loglevel=error";
    const npm = [process.env.npm_execpath, "ci", "--prefix", here];
    execFileSync(process.execPath, [...npm, ...flags.split(" ")], {
      stdio: ["ignore", process.stderr, process.stderr],
    });
  }
}

async function buildCode() {
  const { bundle, library, NO_URL, READABLE } = await import("./bundle.mjs");
  await library(dist);
  await (await import("./released/parts.mjs")).releasedParts(dist);
  const core = (name) => name == "client" && "./core.js";
  const peers = (name) =>
    ({ react: "react", vue: "vue", index: "@baton/client" })[name];
  await bundle("client", file("core.js"), NO_URL);
  await bundle("index", file("index.js"), { external: core, minify: false });
  // A bundler copies it under another name, so it has no imports and no map.
  await bundle(undefined, file("baton-worker.js"), {
    ...NO_URL,
    stdin: { contents: 'import "./src/client.js"', resolveDir: here },
    ignoreAnnotations: true,
    sourcemap: false,
  });
  const hooks = { external: peers, minify: false };
  const common = { ...NO_URL, format: "cjs" };
  for (const name of ["react", "vue"]) {
    await bundle(name, file(`${name}.js`), hooks);
    await bundle(name, file(`${name}.cjs`), { ...hooks, ...common });
  }
  await bundle("node", file("node.cjs"), { ...READABLE, ...common });
  await bundle("local-client", file("local-client.cjs"), {
    ...READABLE,
    ...common,
  });
  await bundle("panel", file("panel.cjs"), common);
}

async function buildTypes() {
  const { declare } = await import("./bundle.mjs");
  for (const name of declare(
    dist,
    ["client", "local-client", "panel", "react", "vue"],
    ["--noCheck"],
  )) {
    const types = read(file(`${name}.d.ts`));
    fs.writeFileSync(file(`${name}.d.cts`), types.replace(/\.js"/g, '.cjs"'));
  }
}

/**
 * Returns a page of the repository for its new place `to`. Copies the pages and
 * images that it links to into dist/manual; other links become plain text.
 */
function carry(page, to, copied = new Set()) {
  const link = /\[([^[\]]*)\]\((?![a-z]+:|#)([^\s)#]+)(#[^\s)]*)?\)/g;
  return read(page).replace(link, (_, text, path, anchor = "") => {
    const source = resolve(dirname(page), path);
    const copy = join(dist, "manual", relative(root, source));
    if (!/\.(md|webp|png|svg|gif)$/.test(source) || !fs.existsSync(source)) {
      return text;
    }
    if (!copied.has(source)) {
      copied.add(source);
      fs.cpSync(source, copy);
      if (source.endsWith(".md")) {
        fs.writeFileSync(copy, carry(source, copy, copied));
      }
    }
    const place = relative(dirname(to), copy).replaceAll("\\", "/");
    return `[${text}](${place}${anchor})`;
  });
}

function after() {
  if (fs.existsSync(original)) {
    fs.renameSync(original, join(folder, "README.md"));
  }
  fs.rmSync(join(here, "LICENSE"), { force: true });
}

async function build() {
  after(); // the last run may have been interrupted
  fs.rmSync(dist, { recursive: true, force: true });
  installTools();
  await buildCode();
  await buildTypes();
}

/** npm takes README and LICENSE only from the package's own folder. */
async function before() {
  await build();
  const readme = join(folder, "README.md");
  const text = carry(join(here, "README.md"), readme);
  fs.cpSync(readme, original);
  fs.writeFileSync(readme, text);
  if (folder != root) {
    fs.cpSync(join(root, "LICENSE"), join(folder, "LICENSE"));
  }
}

/** For a git URL, npm runs only this script: twice, in a temporary clone. */
async function prepare() {
  const temporary = /[\\/]tmp[\\/]git-clone[^\\/]*$/.test(folder);
  const packs = ["pack", "publish"].includes(process.env.npm_command);
  if (!temporary) {
    await (packs ? before() : build());
  } else if (!fs.existsSync(original)) {
    await before();
  }
}

function printRoot() {
  const about = JSON.parse(read(join(here, "package.json")));
  const made = {
    "//": "For npm install GIT-URL. Made by: node web/pack.mjs root >package.json",
    ...about,
    config: undefined,
    devDependencies: undefined,
    scripts: {
      prepare: "node web/pack.mjs prepare",
      postpack: "node web/pack.mjs after",
    },
  };
  console.log(JSON.stringify(made, null, 2));
}

const commands = { before, after, prepare, quick: buildCode, root: printRoot };
await commands[process.argv[2]]();
