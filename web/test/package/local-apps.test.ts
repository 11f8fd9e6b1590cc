/* Apps without a server, bundled by Vite from the npm package. Svelte needs no
 * binding; tests/apps/frameworks.mjs runs its component with the local entry. */
import assert from "node:assert/strict";
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { basename, join } from "node:path";
import { after, before, test } from "node:test";
import type * as Vite from "vite";

import { Chromium, chromium } from "../chromium.js";
import { FakeRelay } from "../server.js";
import {
  addPackages,
  app,
  installCode,
  installed,
  temporary,
} from "./install.js";
import { blocks } from "./manual.js";
import { NETWORK } from "./network.js";

/** The sources that connect to a relay. */
const NETWORK_SOURCES = [
  "client.ts",
  "host/connection.ts",
  "host/host.ts",
  "host/http.ts",
  "index.ts",
  "rooms/socket.ts",
  "tab/beacon.ts",
  "tab/link.ts",
];

const SYNC = "globalThis.sync = (term) => void (globalThis.term = term);";

const REACT = `${SYNC}
${blocks("docs/build/frameworks.md", "jsx")[0]}
import { createRoot } from "react-dom/client";
const root = createRoot(document.querySelector("main"));
root.render(<App />);
globalThis.remove = () => root.unmount();`;

const VUE = `${SYNC}
${blocks("docs/build/frameworks.md", "js").find((code) => code.startsWith("// baton.js"))}
import { createApp, h } from "vue";
import { useLeader, useStore } from "@baton/client/vue";
const app = createApp({
  setup() {
    const leads = useLeader(baton, "sync", sync);
    const prefs = useStore(baton.stores.state("prefs"));
    const onClick = () => baton.state("prefs").set("theme", "dark");
    return () =>
      h("button", { onClick }, [prefs.value.theme ?? "light", leads.value ? " (leading)" : ""]);
  },
});
app.mount("main");
globalThis.remove = () => app.unmount();`;

before(async () => {
  await installCode();
  addPackages("react", "react-dom", "vite", "vue");
});
after(() => rmSync(temporary, { recursive: true, force: true }));

/** The sources in web/src that a file of the package was built from. */
function sourcesOf(file: string): string[] {
  const map = readFileSync(`${file}.map`, "utf8");
  const { sources } = JSON.parse(map) as { sources: string[] };
  return sources.map((path) => path.replace(/.*\/src\//, ""));
}

/** Returns the app's script, and what the build has taken from the package. */
async function bundle(code: string) {
  const input = join(app, "main.jsx");
  writeFileSync(input, code);
  const vite = createRequire(input).resolve("vite");
  const { build } = (await import(vite)) as typeof Vite;
  const { output } = (await build({
    root: app,
    logLevel: "error",
    build: { write: false, rolldownOptions: { input } },
  })) as Vite.Rolldown.RolldownOutput;
  const [script, ...others] = output;
  const ours = Object.entries(script.modules).filter(([file]) =>
    file.startsWith(installed),
  );
  return {
    script: script.code,
    otherFiles: others.map(({ fileName }) => basename(fileName)),
    sources: ours.flatMap(([file]) => sourcesOf(file)),
    libraryCode: ours.map(([, module]) => module.code).join("\n"),
  };
}

/** Returns the app's script, after checking that it has no network code. */
async function bundleLocal(code: string): Promise<string> {
  const { script, otherFiles, sources, libraryCode } = await bundle(code);
  assert.ok(sources.includes("local/connect.ts"));
  assert.equal(new Set(sources).size, sources.length, "a module comes twice");
  assert.deepEqual(
    sources.filter((source) => NETWORK_SOURCES.includes(source)),
    [],
  );
  assert.equal(NETWORK.exec(libraryCode)?.[0], undefined);
  assert.deepEqual(otherFiles, []);
  return script;
}

test("an app with a relay gets the network code and the worker", async () => {
  const built = await bundle(blocks("web/README.md", "js")[1]);
  assert.deepEqual(
    NETWORK_SOURCES.filter((source) => !built.sources.includes(source)),
    [],
  );
  assert.match(built.libraryCode, NETWORK);
  assert.match(built.otherFiles.join(), /^baton-worker-[\w-]+\.js$/);
});

for (const page of ["README.md", "web/README.md", "docs/build/web.md"]) {
  test(`the first example of ${page} has no network code`, async () => {
    await bundleLocal(blocks(page, "js")[0]);
  });
}

const BUTTON = `document.querySelector("button")`;
const shows = (text: string) => `${BUTTON}?.innerText.trim() == "${text}"`;

for (const [name, code] of Object.entries({ React: REACT, Vue: VUE })) {
  test(`${name} leads and shares state without network code`, async (t) => {
    const script = await bundleLocal(code);
    if (!chromium) {
      return t.skip("needs Chromium");
    }
    const server = new FakeRelay(""); // only for the app's files
    server.files["/"] =
      '<main></main><script type="module" src="/app.js"></script>';
    server.files["/app.js"] = script;
    const url = await server.start();
    const browser = new Chromium();
    t.after(() => browser.close().finally(() => server.stop()));

    const first = await browser.open(url);
    await first.until(shows("light (leading)"));
    const second = await browser.open(url);
    await second.until(`!!${BUTTON}`);
    await second.evaluate(`${BUTTON}.click()`);
    await first.until(`${BUTTON}.innerText.startsWith("dark")`);
    await first.evaluate("remove()");
    await second.until(`${shows("dark (leading)")} && term.right() > 0`);
    await first.until("term.signal.aborted");
  });
}
