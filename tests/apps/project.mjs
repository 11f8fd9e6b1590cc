// Vite projects that have the packed library, and the manual's files as printed.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import * as fs from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";

import { build, createServer, preview } from "vite";

import { Chromium } from "../browser/chromium.mjs";
import { withBatonDev } from "../browser/manual.mjs";
import { findSnippets } from "../browser/snippets/find.mjs";

export const MODULES = path.resolve("tests/apps/node_modules");
const FILE_NAME = /^(?:\/\/|<!--) (\w+\.\w+)/;
const HTML = `<!doctype html><main></main><script type="module" src="/main.js"></script>`;

const temporary = fs.mkdtempSync(path.join(tmpdir(), "baton-apps-"));
process.on("exit", () => fs.rmSync(temporary, { recursive: true }));

const npm = (cwd, ...words) =>
  execFileSync("npm", [...words, "--loglevel=error"], { cwd })
    .toString()
    .trim();

/** Packs a copy, so that other tests find web/ unchanged. */
function pack() {
  const filter = (name) => !/^web\/(node_modules|dist|test)$/.test(name);
  for (const name of ["web", "LICENSE"]) {
    fs.cpSync(name, path.join(temporary, name), { recursive: true, filter });
  }
  const web = path.join(temporary, "web");
  fs.symlinkSync(path.resolve("web/node_modules"), `${web}/node_modules`);
  execFileSync(process.execPath, ["pack.mjs", "quick"], { cwd: web });
  return path.join(web, npm(web, "pack", "--ignore-scripts"));
}

export const tarball = process.env.BATON_TARBALL ?? pack();

/** The page's snippets whose first line names a file, by that name. */
export const filesOf = (page) =>
  Object.fromEntries(
    [...findSnippets()]
      .filter(([name, code]) => name.startsWith(page) && FILE_NAME.test(code))
      .map(([, code]) => [FILE_NAME.exec(code)[1], code]),
  );

/** Returns the folder of a new project. `packages` are links to ours. */
export function makeProject(files, packages = []) {
  const root = fs.mkdtempSync(path.join(temporary, "app-"));
  const empty = { "package.json": '{"type":"module"}', "index.html": HTML };
  for (const [name, text] of Object.entries({ ...empty, ...files })) {
    fs.mkdirSync(path.dirname(path.join(root, name)), { recursive: true });
    fs.writeFileSync(path.join(root, name), text);
  }
  npm(root, "install", "--offline", "--no-audit", "--no-fund", tarball);
  const installed = fs.readdirSync(path.join(root, "node_modules"));
  assert.deepEqual(installed, [".package-lock.json", "@baton"]);
  for (const name of packages) {
    const link = path.join(root, "node_modules", name);
    fs.mkdirSync(path.dirname(link), { recursive: true });
    fs.symlinkSync(path.join(MODULES, name), link);
  }
  return root;
}

/**
 * Runs Vite and a new browser until the test `t` ends. Returns a function that
 * opens a tab, and waits until its main.js has run. Its `edit` replaces a file.
 * @param {object} app `built`: for production; other fields are Vite's settings
 */
export async function startApp(t, { files, packages = [], built, ...more }) {
  const main = `${files["main.js"]}\nglobalThis.started = true;`;
  const root = makeProject({ ...files, "main.js": main }, packages);
  const address = { host: "127.0.0.1", port: 0 };
  const settings = {
    root,
    logLevel: "error",
    server: {
      ...address,
      fs: { allow: [root, MODULES] },
      // By default, the watcher drops an edit within 50 ms of the previous one.
      watch: { awaitWriteFinish: { stabilityThreshold: 60, pollInterval: 10 } },
    },
    preview: address,
    ...more,
  };
  const server = built
    ? await build(settings).then(() => preview(settings))
    : await (await createServer(settings)).listen();
  const browser = new Chromium();
  t.after(() => browser.close().then(() => server.close()));
  const open = async () => {
    const tab = await browser.open(server.resolvedUrls.local[0]);
    await tab.until("started", 60_000);
    return tab;
  };
  open.edit = (name, text) => fs.writeFileSync(path.join(root, name), text);
  return open;
}

/**
 * Calls `act` with the `url` of a new relay, and a `token` for the user alice.
 * `options` are for `baton dev`.
 */
export function withRelay(act, options = []) {
  const env = { DEV_BIN: process.env.BATON_BIN ?? "build/bin" };
  return withBatonDev(
    { env },
    ["--demo", "examples/demo", ...options],
    ({ said, url }) => act({ url, token: /eyJ[^"\s]*/.exec(said)[0] }),
  );
}

/** Runs `code` in a task of the tab, and never ends that task. */
export function block(tab, code = "") {
  // Unlike a loop, the debugger's pause leaves the processor to other tabs.
  return tab
    .send("Debugger.enable")
    .then(() => void tab.evaluate(`${code}; debugger`).catch(() => {}));
}
