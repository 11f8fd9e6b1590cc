/* Tests the npm package as its users get it, and build with it. */
import assert from "node:assert/strict";
import { execFile, execFileSync, spawnSync } from "node:child_process";
import { existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { after, before, test } from "node:test";
import { promisify } from "node:util";

import { Chromium, chromium, type Browser } from "../chromium.js";
import {
  addPackages,
  app,
  clone,
  filesIn,
  install,
  installed,
  packed,
  run,
  temporary,
  tool,
} from "./install.js";
import { blocks } from "./manual.js";
import { FakeRelay } from "../server.js";

let relay: FakeRelay;
let url: string;
let browser: Browser;

const read = (...path: string[]) => readFileSync(join(...path), "utf8");

before(async () => {
  relay = new FakeRelay("");
  url = await relay.start();
  await install();
  if (chromium) {
    browser = new Chromium();
  }
});
after(async () => {
  await browser?.close();
  relay.stop();
  rmSync(temporary, { recursive: true, force: true });
});

test("the package has no dependencies at run time, and frameworks are optional", () => {
  const about = JSON.parse(read(installed, "package.json")) as Record<
    string,
    unknown
  >;
  assert.equal(about.dependencies, undefined);
  assert.deepEqual(about.peerDependencies, { react: ">=18", vue: "*" });
  assert.ok(!existsSync(join(app, "node_modules/vue")));
  assert.ok(!existsSync(join(app, "node_modules/react")));
  addPackages("react", "react-dom", "@types/react", "vite", "webpack");
});

test("npm pack and a git URL give the same files, and leave the clone clean", async () => {
  assert.deepEqual(filesIn(installed), filesIn(packed));
  assert.equal((await run(clone, "git", "status", "--short")).stdout, "");
  const { stdout } = await run(".", process.execPath, "web/pack.mjs", "root");
  assert.equal(
    read("package.json"),
    stdout,
    "run: node web/pack.mjs root >package.json",
  );
});

test("the package stands alone: licence, links and source maps", () => {
  for (const folder of [installed, packed]) {
    assert.equal(read(folder, "LICENSE"), read("LICENSE"));
    assert.match(
      read(folder, "README.md"),
      /^# @baton\/client.*\]\(dist\/manual/s,
    );
    for (const file of filesIn(folder).map((path) => join(folder, path))) {
      const text = read(file);
      assert.ok(!text.includes(temporary), `${file} names this machine`);
      if (file.endsWith(".md")) {
        for (const [, path] of text.matchAll(/\]\((?!\w+:)([^\s)#]+)/g)) {
          assert.ok(existsSync(join(dirname(file), path)), `${file}: ${path}`);
        }
      } else if (file.endsWith(".map")) {
        const map = JSON.parse(text) as Record<string, string[]>;
        assert.equal(
          map.sourcesContent.filter(Boolean).length,
          map.sources.length,
          file,
        );
      }
    }
  }
});

test("the files for workers import nothing", () => {
  for (const name of ["whole.js", "baton-worker.js"]) {
    assert.doesNotMatch(read(installed, "dist", name), /\bimport\b ?[(.{"]/);
  }
});

/* served.test.ts checks the files that relays serve. */
test("no entry loads code later", () => {
  const modules = filesIn(join(installed, "dist")).filter((name) =>
    /^(index|panel|vue|(local-)?(core|react)|chunk-\w+)\.js$/.test(name),
  );
  assert.ok(modules.some((name) => name.startsWith("chunk-")));
  for (const name of modules) {
    assert.doesNotMatch(read(installed, "dist", name), /\bimport\(/, name);
  }
});

const SERVER = `const { createElement } = await load("react");
const { renderToString } = await load("react-dom/server");
const { useBaton, useLeader, useSharedState } = await load("@baton/client/react");
const local = await load("@baton/client/local/react");
await load("@baton/client/panel");
await (await (await load("@baton/client/local")).connect()).close();
for (const name of ["/whole", "/client.js"]) await import("@baton/client" + name);
function Page() {
  const { baton } = useBaton("wss://relay.invalid");
  const [theme] = useSharedState(baton, "prefs", "theme", "light");
  const leads = local.useLeader(local.useBaton().baton, "sync");
  return [typeof baton, useLeader(baton, "user"), theme, leads].join();
}
console.log(typeof (await load("@baton/client")).connect, renderToString(createElement(Page)));
`;

test("a server can import or require each part, and render the hooks", async () => {
  writeFileSync(
    join(app, "ssr.mjs"),
    `const load = (name) => import(name);${SERVER}`,
  );
  writeFileSync(
    join(app, "ssr.cjs"),
    `(async (load) => {${SERVER}})(require);`,
  );
  for (const file of ["ssr.mjs", "ssr.cjs"]) {
    assert.deepEqual(await run(app, process.execPath, file), {
      stdout: "function undefined,false,light,false\n",
      stderr: "",
    });
  }
});

/* Jest's jsdom lacks these globals. Node's own modules still have them, and
 * node:http needs some to load. */
const JSDOM = `await import("node:http");
for (const name of "TextEncoder TextDecoder MessageChannel BroadcastChannel structuredClone fetch".split(" ")) {
  delete globalThis[name];
}
for (const name of ["", "/local", "/local/react", "/react", "/panel"]) {
  require("@baton/client" + name);
  await import("@baton/client" + name);
}
await import("@baton/client/whole");`;

test("the package loads without the globals that Jest's jsdom lacks", async () => {
  writeFileSync(join(app, "jsdom.cjs"), `(async () => {${JSDOM}})();`);
  const said = await run(app, process.execPath, "jsdom.cjs");
  assert.deepEqual(said, { stdout: "", stderr: "" });
});

test("an uncaught error in Node.js has a short stack with names", () => {
  for (const load of ["require", "await import"]) {
    const program = `(async () => (${load}("@baton/client")).connect("no URL"))()`;
    const { stderr } = spawnSync(process.execPath, ["-e", program], {
      cwd: app,
      encoding: "utf8",
    });
    assert.match(stderr, /connect\(\) needs wss:.*at socketUrl /s);
    assert.ok(stderr.length < 3_000, `${stderr.length} bytes`);
  }
});

/**
 * Type-checks programs like their authors would; returns the compiler's output.
 */
function check(moduleResolution: string, sources: Record<string, string>) {
  for (const [name, text] of Object.entries(sources)) {
    writeFileSync(join(app, name), text);
  }
  const compilerOptions = {
    strict: true,
    noEmit: true,
    target: "es2022",
    lib: ["es2022", "dom", "dom.iterable"],
    types: [],
    skipDefaultLibCheck: true,
    module: moduleResolution == "bundler" ? "esnext" : moduleResolution,
    moduleResolution,
  };
  const config = join(app, `${moduleResolution}.json`);
  const files = Object.keys(sources);
  writeFileSync(config, JSON.stringify({ compilerOptions, files }));
  const compiler = tool("@typescript/native/bin/tsc");
  const { stdout } = spawnSync(process.execPath, [compiler, "-p", config], {
    encoding: "utf8",
  });
  return stdout;
}

const PROGRAM = `import { connect, type Baton, type Leader } from "@baton/client";
import "@baton/client/panel";

const baton: Baton = await connect("wss://relay.example", { token: () => "t" });
const off: () => void = baton.lead("user", async ({ epoch, signal }) => {
  await fetch("/sync", { headers: { "X-Fence": String(epoch) }, signal });
});
baton.on("leader", ({ scope, isMe }: Leader) => console.log(scope, isMe));
document.createElement("baton-panel").baton = baton;
off();
`;

const COMMON = `import { connect } from "@baton/client";
import * as local from "@baton/client/local/react";
import { useBaton, useSharedState } from "@baton/client/react";

void connect("/").then((baton) => baton.state<{ n: number }>("a").get("n")?.toFixed());
const [n, set] = useSharedState(useBaton("/").baton, "a", "n", 0);
void set((old) => old + n);
local.useLeader(local.useBaton({ scope: "a" }).baton, "sync", (term) => term.epoch);
// @ts-expect-error The local hook takes no URL.
local.useBaton("/");
`;

test("a correct TypeScript program type-checks, and a wrong one doesn't", () => {
  const programs = { "program.ts": PROGRAM, "common.cts": COMMON };
  assert.equal(check("node16", programs), "");
  const wrong = PROGRAM.replace('"leader"', '"planet"');
  assert.match(check("nodenext", { "wrong.ts": wrong }), /"planet"/);
});

/* Declarations that the examples assume. */
const AROUND = `import type { Baton, Term } from "@baton/client";
declare global {
  const baton: Baton;
  const token: () => Promise<string>;
  const loadCache: () => Promise<object>;
  const sync: (...given: (object | Term)[]) => Promise<void>;
  const search: (text: string) => string[];
  const notify: () => void;
  const connect: typeof import("@baton/client").connect;
  const boardKey: CryptoKey;
  const previews: { enabled: boolean };
}
`;
const URLS = `declare module "*?url" {
  const url: string;
  export default url;
}
`;

test("the examples in the docs type-check", () => {
  const pages = [
    "README.md",
    "docs/operate/relays.md",
    "docs/build/ring.md",
    "docs/build/rooms.md",
    "docs/build/state.md",
    "docs/build/web.md",
    "docs/reference/encryption.md",
    "docs/reference/state-api.md",
    "docs/reference/web-api.md",
    "web/README.md",
  ];
  const examples = pages
    .flatMap((page) => blocks(page, "js"))
    .map((text) =>
      text
        .replace(/"[^"]*\/baton\/client.js"/, '"@baton/client"')
        .replace(/"[^"]*\/baton\/panel.js"/, '"@baton/client/panel"'),
    );
  assert.ok(examples.length > pages.length);
  const files = examples.map((text, at) => [
    `example${at}.ts`,
    `${text}\nexport {};\n`,
  ]);
  const said = check("bundler", {
    "around.ts": AROUND,
    "urls.d.ts": URLS,
    ...(Object.fromEntries(files) as Record<string, string>),
  });
  assert.equal(said, "");
});

const withBrowser = { skip: chromium ? false : "needs Chromium" };

test("the first page of the manual leads", withBrowser, async () => {
  const [page] = blocks("docs/build/web.md", "html");
  relay.files["/"] = page
    .replaceAll("http://127.0.0.1:7401", new URL(url).origin)
    .replace("eyJ...", "alice");
  const title = "document.body?.textContent";
  const first = await browser.open(url);
  await first.until(`/^This tab leads, epoch \\d+$/.test(${title})`);
  const second = await browser.open(url);
  await relay.saw("connected");
  await second.until(title);
  assert.equal(await second.evaluate(title), "This tab follows");
  await first.close();
  await second.until(`/leads/.test(${title})`);
  await second.close();
});

test("in Node.js: the same API, and the program exits after close()", async () => {
  writeFileSync(
    join(app, "server.js"),
    `import { connect } from "@baton/client";
const baton = await connect(process.argv[2], { device: "server", token: "node" });
const epoch = await new Promise((lead) => baton.lead("user", (term) => lead(term.epoch)));
await baton.send("all", { epoch });
await baton.close();
console.log(epoch > 0);
`,
  );
  const arguments_ = [join(app, "server.js"), url];
  const said = await promisify(execFile)(process.execPath, arguments_);
  assert.deepEqual(said, { stdout: "true\n", stderr: "" });
});

/* An app that bundles the library. In a worker, it would do the same as in a
 * page. */
const BUNDLED = `import { connect } from "@baton/client";
fetch(globalThis.document ? "/ran" : "/ran-in-a-worker");
globalThis.warnings = [];
console.warn = (text) => warnings.push(text);
const query = new URLSearchParams(location.search);
const worker = query.get("worker") ?? undefined;
const device = query.get("device");
globalThis.baton = await connect("/", { worker, device, token: device });
baton.lead("user", () => void fetch(globalThis.document ? "/led" : "/led-in-a-worker"));
globalThis.sendEncrypted = async () => {
  const sender = await connect("/", { device, token: device, encrypt: new Uint8Array(32) });
  await sender.send({ device: "other" }, "secret").finally(() => sender.close());
};
`;

test(
  "with esbuild: a worker only if it's named, else one warning; no tab without a page",
  withBrowser,
  async () => {
    writeFileSync(join(app, "app.js"), BUNDLED);
    const flags = ["--bundle", "--format=esm", "--target=es2022"];
    const bundler = tool(".bin/esbuild");
    const script = execFileSync(bundler, ["app.js", ...flags], {
      cwd: app,
      encoding: "utf8",
    });
    relay.files["/"] = `<script type="module" src="/app.js"></script>`;
    relay.files["/app.js"] = script;
    relay.files["/myclient.js"] = script;
    const ways = {
      "": "tab",
      "/baton/client.js": "worker",
      "/myclient.js": "worker", // the app itself: works, but is useless
    };
    for (const [worker, transport] of Object.entries(ways)) {
      const device = `by-${worker || "itself"}`;
      const query = new URLSearchParams({ device, ...(worker && { worker }) });
      for (let tabs = 1; tabs <= 2; tabs++) {
        const page = await browser.open(`${url}/?${query}`);
        await page.until("!!globalThis.baton?.debug.snapshot().session");
        const by = "baton.debug.snapshot().status.transport";
        assert.equal(await page.evaluate(by), transport);
        const warnings = await page.evaluate<string[]>("warnings");
        assert.equal(warnings.length, worker ? 0 : 1, String(warnings));
        const seats = relay.seats.filter((seat) => seat.device == device);
        assert.equal(seats.length, tabs);
      }
    }
    assert.ok(relay.asked.has("/led"));
    assert.ok(!relay.asked.has("/led-in-a-worker"));
  },
);

const VITE = `import { build } from "vite";
await build({ base: "/vite/", logLevel: "warn", build: { outDir: "vite" } });`;
const WEBPACK = `import webpack from "webpack";
const output = { path: process.cwd() + "/webpack", publicPath: "/webpack/" };
const performance = false; // the library has no size bound, so webpack's is off too
webpack({ mode: "production", entry: "./app.js", output, performance }, (error, stats) =>
  console.error(error ?? stats.toString("errors-warnings")));`;

test("Vite and webpack bring the worker along", withBrowser, async () => {
  const page = (script: string) =>
    `<script type="module" src="${script}"></script>`;
  writeFileSync(join(app, "index.html"), page("/app.js"));
  writeFileSync(join(app, "app.js"), BUNDLED);
  relay.files["/webpack/index.html"] = page("/webpack/main.js");
  const tries = Object.entries({ vite: VITE, webpack: WEBPACK }).map(
    async ([name, script]) => {
      writeFileSync(join(app, `${name}.mjs`), script);
      const { stderr } = await run(app, process.execPath, `${name}.mjs`);
      assert.match(stderr.trim(), /^(webpack compiled successfully)?$/);
      for (const file of filesIn(join(app, name))) {
        relay.files[`/${name}/${file}`] = read(app, name, file);
        assert.ok(
          !read(app, name, file).includes(temporary),
          `${file} names this machine`,
        );
      }
      const tab = await browser.open(
        `${url}/${name}/index.html?device=${name}`,
      );
      await tab.until("!!globalThis.baton?.debug.snapshot().session");
      assert.equal(
        await tab.evaluate("baton.debug.snapshot().status.transport"),
        "worker",
      );
      assert.deepEqual(await tab.evaluate("warnings"), []);
      const loads = 'baton.state("prefs").ready.catch((error) => error.status)';
      assert.equal(await tab.evaluate(loads), "UNSUPPORTED");
      await tab.evaluate("sendEncrypted()");
      assert.match(relay.relayed.at(-1)!, /^\ufffd(?!.*secret)/s);
      await tab.close();
    },
  );
  await Promise.all(tries);
});

/* The second relay is away, so its state changes only in the device's tabs. */
const REACT = `import { createElement as h, StrictMode } from "react";
import { createRoot } from "react-dom/client";
import { useBaton, useLeader, useSharedState } from "@baton/client/react";
const options = { device: "react", token: "react", worker: "/baton/client.js" };
Object.assign(globalThis, { terms: [], clients: new Set() });
function Leader() {
  const { baton } = useBaton("/", options);
  if (baton) clients.add(baton);
  return useLeader(baton, "device", (term) => void terms.push(term)) ? "leads" : "follows";
}
function Counter() {
  const { baton } = useBaton(location.hash.slice(1), options);
  const [n, set, { pending }] = useSharedState(baton, "counter", "n", 0);
  globalThis.add = () => void set((n) => n + 1);
  return \` \${n} \${pending}\`;
}
const root = createRoot(document.body.appendChild(document.createElement("p")));
globalThis.show = (key) => root.render(key && h(StrictMode, { key }, h(Leader), h(Leader), h(Counter)));
show("first");
`;

test(
  "React in StrictMode: one client, a leader, and shared state",
  withBrowser,
  async (t) => {
    writeFileSync(join(app, "react.js"), REACT);
    const flags = ["--bundle", "--format=esm", "--minify-whitespace"];
    const { stdout } = await run(
      app,
      tool(".bin/esbuild"),
      "react.js",
      ...flags,
    );
    relay.files["/react.js"] = stdout;
    relay.files["/react"] =
      '<body><script type="module" src="/react.js"></script>';
    const away = new FakeRelay("");
    t.after(() => away.stop());
    const page = `${url}/react#${await away.start()}`;
    away.leave();
    const shows = (text: string) =>
      `document.querySelector("p")?.textContent == "${text}"`;
    const seats = () => relay.seats.filter(({ device }) => device == "react");
    const first = await browser.open(page);
    await first.until(shows("leadsleads 0 0"));
    await first.evaluate('show("mounted again")');
    await first.until(
      "terms.length >= 4 && terms.filter((term) => !term.signal.aborted).length == 2",
    );
    assert.deepEqual(
      [await first.evaluate("clients.size"), seats().length],
      [1, 1],
    );
    const second = await browser.open(page);
    await second.until(
      `globalThis.clients?.size && ${shows("followsfollows 0 0")}`,
    );
    await second.evaluate("add(), add()");
    await second.until(shows("followsfollows 2 2"));
    await first.until(shows("leadsleads 2 2"));
    await first.evaluate("show(null)");
    await second.until(shows("leadsleads 2 2"));
    await first.until("![...clients][0].debug.snapshot().session");
  },
);
