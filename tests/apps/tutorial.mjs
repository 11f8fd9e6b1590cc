// Follows docs/build/tutorial.md from top to bottom: ./dev test tutorial
//
// The blocks run as printed, in temporary home folders and on free ports. The
// test has no registry, domain or systemd, so these things differ:
//
//   ./dev sdk               packs only the two libraries, and not into build/
//   vite, express           are links to the installed packages
//   app.example             is localhost, with a self-signed certificate
//   sudo sh .../install.sh  runs the folder's server directly, as `baton init`
//                           suggests. first_start_test.py tests the scripts
//   sudo systemctl          starts the nginx in build/proxies
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { createHash, X509Certificate } from "node:crypto";
import * as fs from "node:fs";
import net from "node:net";
import { tmpdir } from "node:os";
import path from "node:path";
import { after, test } from "node:test";

import { freeOffset, freePort } from "../../examples/kit/ports.mjs";
import { Chromium } from "../browser/chromium.mjs";
import { eventually, Processes } from "../browser/driver.mjs";
import { MODULES, tarball } from "./project.mjs";

const PATIENCE_MS = 120_000;
const BIN = path.resolve(process.env.BATON_BIN ?? "build/bin");
const FILE_NAME = /^(?:\/\/|<!--|#) (\S+\.\w+)/;
const NGINX_CONF = `daemon off; master_process off; pid nginx.pid; events {}
http {
  access_log off;
  client_body_temp_path body; proxy_temp_path proxy; fastcgi_temp_path fastcgi;
  uwsgi_temp_path uwsgi; scgi_temp_path scgi;
  include inbox.conf;
}`;

const processes = new Processes(tmpdir(), "tutorial");
const [laptop, server, etc] = ["laptop", "server", "etc"].map((name) =>
  path.join(processes.home, name),
);
const offset = await freeOffset();
const ports = {
  vite: await freePort(),
  backend: await freePort(),
  nginx: await freePort(),
  relay: 7401 + offset,
};
const DEV_URL = `http://localhost:${ports.vite}/`;
const PUBLIC_URL = `https://localhost:${ports.nginx}/`;
const DEV_ENV = {
  DEV_BIN: BIN,
  DEV_DATA: `${laptop}/baton/.baton`,
  DEV_PORT_OFFSET: `${offset}`,
};

// --- The page ----------------------------------------------------------------

const express = path.resolve("examples/chat/node_modules/express");
const REPLACEMENTS = [
  [" vite express", ` ${MODULES}/vite ${express}`],
  [/npx vite$/gm, `$& --port ${ports.vite} --strictPort`],
  [/\b3000\b/g, ports.backend],
  [/\b7401\b/g, ports.relay],
  ["--nodes 127.0.0.1", `$&:${7101 + offset}`],
  ["--relays 127.0.0.1", `$&:${ports.relay}:${7501 + offset}`],
  ["baton probe", `$& --tls-ca ${etc}/fullchain.pem`],
  ["listen 443", `listen 127.0.0.1:${ports.nginx}`],
  ["/etc/letsencrypt/live/app.example", etc],
  ["/etc/nginx/conf.d", etc],
  ["//app.example", `//localhost:${ports.nginx}`],
  ["app.example", "localhost"],
];

const blocks = [
  ...fs
    .readFileSync("docs/build/tutorial.md", "utf8")
    .matchAll(/^```\w*\n(.*?)^```/gms),
].map(([, code]) => code);

/** Takes the page's next block, which must contain `expected`. */
function next(expected) {
  const code = blocks.shift();
  assert.ok(code?.includes(expected), `expected "${expected}" in: ${code}`);
  return REPLACEMENTS.reduce((text, pair) => text.replaceAll(...pair), code);
}

/** Saves the next blocks, each under the name in its first line. */
function save(...names) {
  for (const code of names.map(next)) {
    const file = path.resolve(laptop, "inbox", FILE_NAME.exec(code)[1]);
    assert.ok(file.startsWith(processes.home), file);
    fs.writeFileSync(file, code);
  }
}

// --- Terminals ---------------------------------------------------------------

const terminals = [];

/** A shell that keeps its folder and variables, and ends at the first error. */
class Terminal {
  output = "";
  #shell;
  #commands = 0;

  constructor(home) {
    const env = {
      ...DEV_ENV,
      HOME: home,
      // The laptop gets its programs by the page's own PATH.
      PATH: home === server ? `${BIN}:${process.env.PATH}` : process.env.PATH,
      NO_COLOR: "1",
      npm_config_offline: "true",
      // Debian's npm 9.2 would copy a folder, and download its dependencies.
      npm_config_install_links: "false",
      npm_config_ignore_scripts: "true",
      npm_config_audit: "false",
      npm_config_update_notifier: "false",
    };
    const variables = Object.entries(env).map((pair) => pair.join("="));
    this.#shell = processes.start("env", ["-i", ...variables, "bash", "-e"], {
      stdio: "pipe",
    });
    for (const stream of [this.#shell.stdout, this.#shell.stderr]) {
      stream.setEncoding("utf8").on("data", (text) => (this.output += text));
    }
    // Like an interactive shell, it survives Ctrl-C.
    this.#shell.stdin.write("trap : INT; cd\n");
    terminals.push(this);
  }

  /** Starts commands that keep running. */
  start(code) {
    this.output = "";
    this.#shell.stdin.write(`{\n${code}\n} </dev/null 2>&1 || echo ended\n`);
  }

  /** Runs commands, which must succeed, and returns their output. */
  async run(code) {
    const done = `done ${++this.#commands}\n`;
    this.output = "";
    // -e alone would ignore a failure before the last command of `a && b`.
    this.#shell.stdin.write(
      `{\n${code}\n} </dev/null 2>&1; [ $? = 0 ]; echo ${done}`,
    );
    await this.prints(done);
    return this.output.replace(done, "");
  }

  /** Presses Ctrl-C, and waits for the prompt. */
  interrupt() {
    process.kill(-this.#shell.pid, "SIGINT");
    return this.run(":");
  }

  prints(text) {
    return until(`the output "${text}"`, () => {
      assert.equal(this.#shell.exitCode, null, this.output);
      return this.output.includes(text);
    });
  }
}

const until = (what, ask) =>
  eventually(
    () =>
      [what, ...terminals.map(({ output }) => output.slice(-1500))].join(
        "\n--- a terminal:\n",
      ),
    ask,
    PATIENCE_MS,
  );

const listening = (port) =>
  until(
    `port ${port} is open`,
    () =>
      new Promise((resolve) => {
        const socket = net.connect(port, "127.0.0.1");
        socket.on("error", () => resolve(false));
        socket.on("connect", () => resolve(socket.destroy()));
      }),
  );

/** Makes the reader's clone, which has its own data and packages. */
function makeClone() {
  const clone = `${laptop}/baton`;
  fs.mkdirSync(`${clone}/build/sdk`, { recursive: true });
  fs.symlinkSync(BIN, `${clone}/build/bin`);
  const dev = `#!/bin/sh\nexec "${path.resolve("dev")}" "$@"\n`;
  fs.writeFileSync(`${clone}/dev`, dev, { mode: 0o755 });
}

function packLibraries() {
  const folder = `${laptop}/baton/build/sdk`;
  fs.copyFileSync(tarball, path.join(folder, path.basename(tarball)));
  execFileSync("python3", ["sdk/pack.py", folder, "node"]);
}

/** Makes the site's certificate, and returns the hash of its public key. */
function makeCertificate() {
  fs.mkdirSync(etc);
  const words = `req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes
    -subj /CN=localhost -addext subjectAltName=DNS:localhost
    -keyout privkey.pem -out fullchain.pem`;
  execFileSync("openssl", words.split(/\s+/), { cwd: etc, stdio: "pipe" });
  const pem = fs.readFileSync(`${etc}/fullchain.pem`);
  const { publicKey } = new X509Certificate(pem);
  return createHash("sha256")
    .update(publicKey.export({ type: "spki", format: "der" }))
    .digest("base64");
}

// --- Tabs --------------------------------------------------------------------

const browser = new Chromium({
  ...Chromium.modes.awake,
  flags: [`--ignore-certificate-errors-spki-list=${makeCertificate()}`],
});

after(async () => {
  await browser.close();
  await processes.kill();
  // The cluster of ./dev up isn't in its terminal's process group.
  execFileSync("./dev", ["down"], { env: { ...process.env, ...DEV_ENV } });
  await processes.close();
});

const textOf = (id) => `document.getElementById("${id}").textContent`;

async function submitLogin(tab, user, password) {
  await tab.until(`document.querySelector("form button")`);
  await tab.evaluate(`document.forms[0].user.value = "${user}";
    document.forms[0].password.value = "${password}";
    document.querySelector("form button").click()`);
}

/** Opens the app on a new device, which is sent to the login form. */
async function logIn(url, user, password = "letmein") {
  const tab = await browser.open(url, { context: await browser.newContext() });
  await submitLogin(tab, user, password);
  await tab.until(`/Leading|Following/.test(${textOf("status")})`);
  return tab;
}

/** Waits until one of the tabs leads, and all others follow. */
function election(...tabs) {
  return until("exactly one tab leads", async () => {
    const statuses = await Promise.all(
      tabs.map((tab) => tab.evaluate(textOf("status")).catch(String)),
    );
    const followers = tabs.filter((_, i) => statuses[i] === "Following");
    const at = statuses.findIndex((text) => text.startsWith("Leading"));
    if (at >= 0 && followers.length === tabs.length - 1) {
      const epoch = Number(statuses[at].split(" ").at(-1));
      return { leader: tabs[at], epoch, followers };
    }
  });
}

/** Closes the leader of two tabs. Returns the new election, and `oldEpoch`. */
async function failOver(...tabs) {
  const { leader, followers, epoch: oldEpoch } = await election(...tabs);
  await leader.close();
  const result = await election(...followers);
  assert.ok(result.epoch > oldEpoch, `${result.epoch} after ${oldEpoch}`);
  return { ...result, oldEpoch };
}

/** Changes the inbox, and waits until all tabs show the text. */
async function deliver(folder, text, ...tabs) {
  fs.writeFileSync(`${folder}/inbox.txt`, text);
  for (const tab of tabs) {
    await tab.until(`${textOf("mail")} == "${text}"`);
  }
}

/** Waits until the backend logs the epoch that the tab shows, and returns it. */
const savedReceipt = (terminal, tab) =>
  until("the backend saves the leader's receipt", async () => {
    const { epoch } = await election(tab);
    const line = `Saved a receipt from alice with epoch ${epoch}\n`;
    return terminal.output.includes(line) && epoch;
  });

/** Returns the HTTP status of a request with the tab's cookie. */
const post = (tab, route, body = {}) =>
  tab.evaluate(`fetch("${route}", {
    method: "POST",
    headers: { "Content-Type": "application/json" },
    body: '${JSON.stringify(body)}',
  }).then(({ status }) => status)`);

// --- The steps ---------------------------------------------------------------

const PUBLIC_FOLDER = `${laptop}/inbox/public`;
/* The page's four terminals. */
let cluster, frontend, backend, commands;
/* Alice's remaining tab, and the epoch that the reader writes down. */
let alice, oldEpoch;

async function prepare() {
  makeClone();
  const variables = next("export BATON=");
  const opened = Array.from({ length: 4 }, () => new Terminal(laptop));
  await Promise.all(opened.map((terminal) => terminal.run(variables)));
  [cluster, frontend, backend, commands] = opened;
  cluster.start(next("./dev up"));
  await cluster.prints("Baton is up");
  next("./dev sdk");
  packLibraries();
  await frontend.run(next("npm install"));
}

async function electTab() {
  save("index.html", "baton.js", "sync.js", "main.js");
  frontend.start(next("npx vite"));
  await frontend.prints(DEV_URL);
  const tabs = [await browser.open(DEV_URL), await browser.open(DEV_URL)];
  await tabs[0].until(`${textOf("mail")}.startsWith("Welcome")`);
  await deliver(PUBLIC_FOLDER, "For both tabs", ...tabs);
  const { leader, epoch } = await failOver(...tabs);
  assert.ok(epoch > 0 && epoch < 1, `${epoch} is a fraction`);
  await deliver(PUBLIC_FOLDER, "For the successor", leader);
  await leader.close();
}

async function addLogin() {
  save("auth.js", "server.js");
  backend.start(next("node server.js"));
  await listening(ports.backend);
  save("vite.config.js", "login.html", "baton.js");
  await frontend.interrupt();
  frontend.start(next("npx vite"));
  await frontend.prints(DEV_URL);
  alice = await browser.open(DEV_URL);
  await submitLogin(alice, "alice", "wrong");
  await alice.until(`document.body.textContent == "Unauthorized"`);
  assert.equal(await post(alice, "/token"), 401);
  await alice.navigate(DEV_URL);
  await submitLogin(alice, "alice", "letmein");
  const { epoch } = await election(alice);
  assert.ok(Number.isInteger(epoch) && epoch > 0, `${epoch} is whole`);
  await alice.until(`${textOf("mail")} == "For the successor"`);
}

async function addDevice() {
  const phone = await logIn(DEV_URL, "alice");
  await deliver(PUBLIC_FOLDER, "For both devices", alice, phone);
  const { epoch } = await election(alice, phone);
  const answer = await commands.run(next("baton leader"));
  // On a busy machine, a new term may have begun meanwhile.
  assert.ok(Number(/^epoch +(\d+)$/m.exec(answer)?.[1]) >= epoch, answer);

  ({ leader: alice, oldEpoch } = await failOver(alice, phone));
  const history = await commands.run(next("baton why"));
  assert.match(history, /stopped leading the role sync.*began to lead/s);

  const bob = await logIn(DEV_URL, "bob");
  await election(bob);
  await election(alice);
  await bob.close();
}

async function rejectFormerLeader() {
  save("server.js");
  await backend.interrupt();
  backend.start(next("node server.js"));
  await listening(ports.backend);
  save("sync.js");
  await submitLogin(alice, "alice", "letmein");
  const epoch = await savedReceipt(backend, alice);

  const late = next("curl").replace(/(?<=^OLD_EPOCH=)\d+/, oldEpoch);
  assert.equal(await commands.run(late), next("Not the leader"));
  assert.equal(await post(alice, "/receipt", { epoch: 0.1799 }), 400);
  // The stored epoch is lower, so only `verify` can refuse this one.
  assert.equal(await post(alice, "/receipt", { epoch: epoch + 1e6 }), 409);
  await alice.close();
}

/** Returns the backend's terminal, and the login password. */
async function deploy() {
  next("──> relay ──> node"); // a diagram
  await Promise.all([cluster, frontend, backend].map((one) => one.interrupt()));
  const filter = (name) => path.basename(name) !== "node_modules";
  fs.cpSync(`${laptop}/inbox`, `${server}/inbox`, { recursive: true, filter });

  const [first, second] = [new Terminal(server), new Terminal(server)];
  await first.run(next("baton init"));
  for (const line of next("install.sh").trim().split("\n")) {
    const [, folder] = /^sudo sh (\S+)\/install\.sh --start$/.exec(line);
    assert.ok(fs.existsSync(`${server}/${folder}/install.sh`), line);
    const program = folder.includes("relay") ? "baton-relay" : "batond";
    new Terminal(server).start(`${program} --config ${folder}/${program}.conf`);
  }
  await first.run(next("baton status"));
  const printed = await first.run(next("vite build"));
  first.start(next("server.js"));
  await listening(ports.backend);

  save("inbox.conf");
  next("sudo systemctl reload nginx");
  fs.writeFileSync(`${etc}/nginx.conf`, NGINX_CONF);
  const nginx = path.resolve("build/proxies/usr/sbin/nginx");
  new Terminal(server).start(`${nginx} -e stderr -p ${etc} -c nginx.conf`);
  await listening(ports.nginx);
  await until("the relay is ready", () =>
    fetch(`http://127.0.0.1:${ports.relay}/readyz`).then(
      ({ ok }) => ok,
      () => false,
    ),
  );
  await second.run(next("baton probe"));
  return { app: first, password: /^APP_PASSWORD=(\w+)$/m.exec(printed)[1] };
}

async function useInProduction() {
  const { app, password } = await deploy();
  const tabs = [
    await logIn(PUBLIC_URL, "alice", password),
    await logIn(PUBLIC_URL, "alice", password),
  ];
  await deliver(`${server}/inbox/dist`, "Over TLS", ...tabs);
  const { leader, oldEpoch } = await failOver(...tabs);
  await savedReceipt(app, leader);
  assert.equal(await post(leader, "/receipt", { epoch: oldEpoch }), 409);
  // A relay would answer 401.
  assert.equal(await post(leader, "/v1/leader"), 404);
}

const STEPS = {
  "./dev up runs, and the project installs": prepare,
  "one tab syncs without a server, and another takes over": electTab,
  "after a login, the cluster elects the tab": addLogin,
  "two devices have one leader, and fail over": addDevice,
  "the backend rejects a former leader": rejectFormerLeader,
  "the same app works behind nginx with TLS": useInProduction,
  "no block of the page is left": () => assert.deepEqual(blocks, []),
};

// Each step builds on the previous one, so the first failure skips the rest.
let failed = false;
for (const [title, step] of Object.entries(STEPS)) {
  test(title, async (t) => {
    if (failed) {
      return t.skip("an earlier step has failed");
    }
    failed = true;
    await step();
    failed = false;
  });
}
