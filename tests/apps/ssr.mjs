// Server-side rendering with the production builds of SvelteKit and Next.js, and
// with SvelteKit's dev server.
import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import path from "node:path";
import { test } from "node:test";
import { promisify, stripVTControlCharacters } from "node:util";

import { Chromium } from "../browser/chromium.mjs";
import { eventually } from "../browser/driver.mjs";
import { findSnippets } from "../browser/snippets/find.mjs";
import { filesOf, makeProject, MODULES, withRelay } from "./project.mjs";

const PAGE = "docs/build/frameworks.md";
const VITE = path.join(MODULES, "vite/bin/vite.js");
const NEXT = path.join(MODULES, "next/dist/bin/next");
// Vite has set NODE_ENV in this process for other tests.
const env = {
  ...process.env,
  NODE_ENV: undefined,
  NEXT_TELEMETRY_DISABLED: "1",
};

const SYNC = "const sync = (term) => void (globalThis.term = term);";
const BUTTON = `document.querySelector("button")`;

/** Returns what a rendering reads from earlier visitors, and writes its own name. */
const visit = (url) => `import { connect } from "@baton/client";
import { connect as connectLocally } from "@baton/client/local";
const token = async () => (await fetch("/token")).text();
const clients = [
  await connect(),
  await connectLocally({ scope: "local" }),
  await connect("${url}", { token, wait: false }),
];
export function visit(name) {
  const states = clients.map((client) => client.state("visits"));
  const seen = states.map((state) => state.get("last") ?? "nobody").join();
  states.forEach((state) => void state.set("last", name));
  return seen;
}`;

/** A route that uses the library on purpose. */
const counter = (url, token) => `import { connect } from "@baton/client";
export async function GET() {
  const clients = [await connect({ ssr: false }), await connect("${url}", { token: "${token}" })];
  const counts = clients.map((client) => client.state("api").update("n", (n = 0) => n + 1));
  const answer = Response.json(await Promise.all(counts));
  await Promise.all(clients.map((client) => client.close()));
  return answer;
}`;

const build = (root, program) =>
  promisify(execFile)(process.execPath, [program, "build"], { cwd: root, env });

/** Runs a framework's server until the test `t` ends, and returns its URL. */
async function startServer(t, root, ...command) {
  const server = spawn(process.execPath, [...command, "--port", "0"], {
    cwd: root,
    env,
    stdio: ["pipe", "pipe", "inherit"],
  });
  const ended = once(server, "exit");
  t.after(() => (server.kill("SIGKILL"), ended));
  let said = "";
  server.stdout.on("data", (text) => (said += text));
  const [url] = await eventually(
    () => `the server starts: ${said}`,
    () =>
      /http:\/\/127\.0\.0\.1:\d+(?=\D)/.exec(stripVTControlCharacters(said)),
    120_000,
  );
  return url;
}

async function checkServer(url, pages = ["/visit"]) {
  const get = async (route) => {
    const answer = await fetch(url + route);
    assert.equal(answer.status, 200, route);
    return answer.text();
  };
  for (const page of pages) {
    for (const name of ["alice", "bob", "carol"]) {
      const html = await get(`${page}?name=${name}`);
      assert.equal(/<output>(.*?)</.exec(html)[1], "nobody,nobody,nobody");
    }
  }
  const [local, shared] = JSON.parse(await get("/count"));
  assert.deepEqual(JSON.parse(await get("/count")), [local + 1, shared + 1]);
  assert.match(await get("/"), /<button>\s*light/);
}

/** The manual's component leads and stores its state once it's hydrated. */
async function checkBrowser(t, url) {
  const browser = new Chromium();
  t.after(() => browser.close());
  const shows = (text) => `${BUTTON}.innerText.trim() == "${text}"`;
  const first = await browser.open(url);
  await first.until(`${shows("light (leading)")} && term.right()`);
  await first.evaluate(`${BUTTON}.click()`);
  const second = await browser.open(url);
  await second.until(`${BUTTON}.innerText.includes("dark")`);
  await first.close();
  await second.until(shows("dark (leading)"));
}

function svelteKitFiles({ url, token }) {
  const files = filesOf(PAGE);
  return {
    "vite.config.js": `import { sveltekit } from "@sveltejs/kit/vite";
      export default { plugins: [sveltekit()], server: { fs: { allow: [".", "${MODULES}"] } } };`,
    "src/app.html":
      "<!doctype html>%sveltekit.head%<div>%sveltekit.body%</div>",
    "src/routes/baton.js": files["baton.js"],
    "src/routes/+page.svelte": files["App.svelte"].replace(
      "<script>",
      `$&${SYNC}`,
    ),
    "src/routes/visit/visit.js": visit(url),
    "src/routes/visit/+page.svelte": `<script>
        import { page } from "$app/state";
        import { visit } from "./visit.js";
      </script>
      <output>{visit(page.url.searchParams.get("name"))}</output>`,
    "src/routes/count/+server.js": counter(url, token),
  };
}

function nextFiles({ url, token }) {
  const app = findSnippets().get(`${PAGE}: React`);
  return {
    // Turbopack follows only links within its root. With `agentUpgrade`, a build
    // would ask the internet for security advisories.
    "next.config.js": `export default { turbopack: { root: "/" }, experimental: { cpus: 1, agentUpgrade: false } };`,
    "app/layout.js":
      "export default ({ children }) => <html><body>{children}</body></html>;",
    "app/page.js": `"use client";\n${app}\n${SYNC}\nexport default App;`,
    "app/visit/visit.js": visit(url),
    "app/visit/view.js": `"use client";
      import { visit } from "./visit.js";
      export default ({ name }) => <output>{visit(name)}</output>;`,
    "app/visit/page.js": `import View from "./view.js";
      export default async ({ searchParams }) => <View name={(await searchParams).name} />;`,
    // The Pages Router leaves the library out of its bundle.
    "pages/unbundled.js": `import { visit } from "../app/visit/visit.js";
      export const getServerSideProps = ({ query }) => ({ props: query });
      export default ({ name }) => <output>{visit(name)}</output>;`,
    "app/count/route.js": counter(url, token),
  };
}

test("SvelteKit's visitors share no state, and its routes can connect", (t) =>
  withRelay(async (relay) => {
    const packages = ["svelte", "@sveltejs/kit", "vite"];
    const root = makeProject(svelteKitFiles(relay), packages);
    const host = ["--host", "127.0.0.1"];
    await t.test("in development", async (t) => {
      await checkServer(await startServer(t, root, VITE, "dev", ...host));
    });
    await t.test("in production", async (t) => {
      await build(root, VITE);
      const url = await startServer(t, root, VITE, "preview", ...host);
      await checkServer(url);
      await checkBrowser(t, url);
    });
  }));

test("the visitors of Next.js share no state, and its routes can connect", (t) =>
  withRelay(async (relay) => {
    const root = makeProject(nextFiles(relay), ["next", "react", "react-dom"]);
    await build(root, NEXT);
    const host = ["--hostname", "127.0.0.1"];
    const url = await startServer(t, root, NEXT, "start", ...host);
    await checkServer(url, ["/visit", "/unbundled"]);
    await checkBrowser(t, url);
  }));
