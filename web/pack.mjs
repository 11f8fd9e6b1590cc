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
import { basename, dirname, join, relative, resolve } from "node:path";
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

/**
 * The ES modules that apps import. They share chunks, so an app that imports
 * several gets each class once. The local entries and vue.js import no chunk
 * with network code. The app's bundler minifies them.
 */
async function buildModules({ bundle, READABLE }) {
  const packages = { react: "react", vue: "vue", index: "@baton/client" };
  const { outputFiles } = await bundle(undefined, undefined, {
    ...READABLE,
    entryPoints: {
      core: "src/client.ts",
      "local-core": "src/local-client.ts",
      node: "src/node.ts",
      react: "src/react.ts",
      "local-react": "src/local-react.ts",
      vue: "src/vue.ts",
    },
    // The chunks' names depend on this path, so it's the same for each package.
    outdir: join(here, "dist"),
    write: false,
    splitting: true,
    // Removes the import() of host/released.ts, which is dead without a URL.
    minifySyntax: true,
    external: (name) => (name.startsWith("node:") ? name : packages[name]),
  });
  for (const { path, contents } of outputFiles) {
    fs.writeFileSync(file(basename(path)), contents);
  }
  await bundle("ssr/sveltekit", file("sveltekit.js"), {
    ...READABLE,
    external: (name) => name == "node" && "./node.js",
  });
  // It's built apart, because it alone keeps import.meta.url.
  await bundle("index", file("index.js"), {
    external: (name) => name == "client" && "./core.js",
    minify: false,
  });
}

/** CommonJS has no chunks, so each binding requires the entry that it extends. */
async function buildCommonJs({ bundle, NO_URL, READABLE }) {
  const common = (name, more) =>
    bundle(name, file(`${name}.cjs`), { ...more, format: "cjs" });
  const binding = (entry) => {
    const packages = {
      react: "react",
      vue: "vue",
      index: entry,
      "local-client": entry,
    };
    return { ...READABLE, external: (name) => packages[name] };
  };
  await common("node", READABLE);
  await common("local-client", READABLE);
  await common("panel", NO_URL);
  await common("react", binding("@baton/client"));
  await common("local-react", binding("@baton/client/local"));
  await common("vue", binding("@baton/client"));
}

async function buildCode() {
  // A clean clone has esbuild only after installTools().
  const tools = await import("./bundle.mjs");
  await tools.library(dist);
  await (await import("./released/parts.mjs")).releasedParts(dist);
  await buildModules(tools);
  await buildCommonJs(tools);
  // A bundler copies it under another name, so it has no imports and no map.
  await tools.bundle(undefined, file("baton-worker.js"), {
    ...tools.NO_URL,
    stdin: { contents: 'import "./src/client.js"', resolveDir: here },
    ignoreAnnotations: true,
    sourcemap: false,
  });
}

async function buildTypes() {
  const { declare } = await import("./bundle.mjs");
  for (const name of declare(
    dist,
    ["client", "local-client", "local-react", "panel", "react", "vue"],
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
