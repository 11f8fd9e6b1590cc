// Sets up the browser's scenarios: a cluster with two relays and the demo's
// server (./dev up with separate ports and data), a browser, and statistics.
// The fenced counter decides which tab leads, because all tabs write to it. A
// tab's own claims don't count.
import { execFile, spawn } from "node:child_process";
import {
  mkdirSync,
  mkdtempSync,
  openSync,
  readFileSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

import { startBrowser } from "./browsers.mjs";
import { eventually, freePort, pause } from "./driver.mjs";

export { eventually, pause };

const ROOT = fileURLToPath(new URL("../..", import.meta.url));
const run = promisify(execFile);

/** Returns the quantile as one of the measured values. */
export function quantile(values, share) {
  const sorted = [...values].sort((a, b) => a - b);
  return sorted[Math.max(Math.ceil(share * sorted.length) - 1, 0)];
}

/** Returns DEV_PORT_OFFSET if its ports are free, else a random offset. */
async function freeOffset() {
  const given = Number(process.env.DEV_PORT_OFFSET ?? 0);
  for (let tries = 0; tries < 200; tries++) {
    const offset =
      given && tries === 0 ? given : 3000 + Math.floor(Math.random() * 21000);
    const ports = [7100, 7200, 7300, 7400, 7500, 7600].flatMap((base) => [
      base + 1,
      base + 2,
      base + 3,
    ]);
    const free = await Promise.all(
      ports.map((port) => freePort(port + offset)),
    );
    if (free.every(Boolean)) {
      return offset;
    }
  }
  throw new Error("no free ports");
}

/** An additional relay with its own settings. */
class Relay {
  #log;
  #pidFile;
  #command;
  #process;

  constructor(name, url, folder, { program, file }) {
    this.name = name;
    this.url = url;
    this.#log = openSync(path.join(folder, "log"), "a");
    this.#pidFile = path.join(folder, "pid");
    this.#command = [program, ["--config", file]];
  }

  async start() {
    this.#process = spawn(...this.#command, {
      cwd: ROOT,
      stdio: ["ignore", this.#log, this.#log],
    });
    writeFileSync(this.#pidFile, String(this.#process.pid));
    const url = `${this.url.replace("ws", "http")}/readyz`;
    const ready = () =>
      fetch(url).then(
        (answer) => answer.ok,
        () => false,
      );
    await eventually(`relay ${this.name} is ready`, ready);
  }

  async connections() {
    const answer = await fetch(`${this.url.replace("ws", "http")}/metrics`);
    return Number(
      /^baton_relay_connections (\d+)/m.exec(await answer.text())[1],
    );
  }

  kill(signal) {
    this.#process.kill(signal);
  }

  /**
   * Restarts as in an update: the relay drains and exits before the new one
   * starts. `between` runs while there is none.
   */
  async restart(between) {
    const ended = new Promise((done) => this.#process.on("exit", done));
    this.kill("SIGTERM");
    await ended;
    await between?.();
    await this.start();
  }
}

/* Starts the servers, and stops them when the other end of stdin closes, even
 * if this process was killed. Then it removes the lab's folder, $1. */
const KEEPER = `
  ./dev up --detach && echo "$0" && cat >/dev/null
  for file in "$DEV_DATA"/x*/pid; do
    [ -f "$file" ] && pid=$(cat "$file") &&
      grep -qs "$DEV_DATA" "/proc/$pid/cmdline" && kill -KILL "$pid"
  done
  ./dev down >"$1/down" || cat "$1/down" >&2
  rm -rf "$1"`;
const UP = "all of it is up";

export class Lab {
  /** The times of this run are published. */
  measures = false;
  #folder = mkdtempSync(path.join(tmpdir(), "baton-browser-"));
  #keeper;
  #browsers = [];
  #relays = [];
  offset = 0;
  env = {};

  async start() {
    this.offset = await freeOffset();
    this.env = {
      ...process.env,
      DEV_PORT_OFFSET: String(this.offset),
      DEV_DATA: path.join(this.#folder, "data"),
      DEV_BIN: process.env.BATON_BIN ?? "build/bin",
    };
    // Its own session, so that only this process gets Ctrl-C.
    this.#keeper = spawn("sh", ["-c", KEEPER, UP, this.#folder], {
      cwd: ROOT,
      env: this.env,
      detached: true,
      stdio: ["pipe", "pipe", "inherit"],
    });
    let said = "";
    for await (const text of this.#keeper.stdout.setEncoding("utf8")) {
      said += text;
      if (said.includes(UP)) {
        return;
      }
    }
    throw new Error(`the servers don't start: ${said}`);
  }

  async stop() {
    await Promise.all(this.#browsers.map((browser) => browser.close()));
    const ended = new Promise((done) => this.#keeper.on("exit", done));
    this.#keeper.stdin.end();
    await ended;
  }

  /** Returns a new folder, which lasts as long as the lab. */
  folder() {
    return mkdtempSync(path.join(this.#folder, "files-"));
  }

  /** Sets a namespace's policy. */
  async policy(namespace, policy) {
    const file = path.join(this.#folder, `${namespace}.json`);
    writeFileSync(file, JSON.stringify(policy));
    await run(
      path.join(this.env.DEV_BIN, "baton"),
      [
        "--endpoints",
        this.#settings("r1").endpoints,
        ...["policy", "set", namespace, file],
      ],
      { cwd: ROOT },
    );
  }

  /** Returns the pid of a server: n1, r2, demo ... */
  pid(part) {
    const file = path.join(this.env.DEV_DATA, part, "pid");
    return Number(readFileSync(file, "ascii"));
  }

  /**
   * Starts another relay with the settings of r1, except those given.
   * @returns {Promise<Relay>}
   */
  async relay(settings = {}) {
    const port = await freePort();
    const name = `x${this.#relays.length + 1}`;
    const folder = path.join(this.env.DEV_DATA, name);
    const file = path.join(folder, "baton-relay.conf");
    const all = {
      ...this.#settings("r1"),
      listen: `127.0.0.1:${port}`,
      label: name,
      "mesh-listen": "127.0.0.1:0",
      ...settings,
    };
    mkdirSync(folder);
    const lines = Object.entries(all).map(
      ([key, value]) => `${key} = ${value}`,
    );
    writeFileSync(file, `${lines.join("\n")}\n`);
    const made = new Relay(name, `ws://127.0.0.1:${port}`, folder, {
      program: path.join(this.env.DEV_BIN, "baton-relay"),
      file,
    });
    this.#relays.push(made);
    await made.start();
    return made;
  }

  /**
   * Connects a device in this process through the browser client.
   * @param {{user: string, device: string, route: () => string, claims?: string}} who
   *   `route` returns the URL of the relay for each connection; `claims`: more
   *   parameters for tokens; the rest are options of connect()
   */
  async client({ user, device, route, claims = "", ...options }) {
    const { connect, NodeWebSocket } = await import(
      path.join(ROOT, "build/web/node.js")
    );
    class Routed extends NodeWebSocket {
      constructor(_url, protocols) {
        super(route(), protocols);
      }
    }
    return connect("ws://relay", {
      device,
      webSocket: Routed,
      token: () => this.token(user, claims),
      ...options,
    });
  }

  async token(user, claims = "") {
    return (await fetch(`${this.server}/token?user=${user}&${claims}`)).text();
  }

  /** Returns the settings of a relay that ./dev up started. */
  #settings(relay) {
    const file = path.join(this.env.DEV_DATA, relay, "baton-relay.conf");
    return Object.fromEntries(
      readFileSync(file, "utf8")
        .trim()
        .split("\n")
        .map((line) => line.split(" = ")),
    );
  }

  /** See startBrowser(). */
  browser(name, mode) {
    const made = startBrowser(name, mode, this.#folder);
    this.#browsers.push(made);
    return made;
  }

  get server() {
    return `http://127.0.0.1:${7601 + this.offset}`;
  }

  /**
   * Returns the URL of a demo tab, which leads on request and then writes to
   * the counter.
   * @param {object} page `wired`: connects through links that can be counted
   *   and cut; `site`: serves the page instead of r1; the rest are parameters of tab.js
   */
  pageUrl({ device, tab, user, options, wired, site, ...more }) {
    const links = `ws://127.0.0.1:${7602 + this.offset}`;
    const query = new URLSearchParams({
      device,
      tab,
      user,
      server: site ? "/server" : this.server,
      relays: ["r1", "r2"]
        .map((relay) => (wired ? `${links}/${relay}` : this.relayUrl(relay)))
        .join(),
      ...(site && { relays: site.relay.url }),
      options: JSON.stringify(options),
      // The counter detects leaders that overlap for longer than this.
      every: 50,
      ...more,
    });
    const origin = site?.origin ?? `http://127.0.0.1:${7401 + this.offset}`;
    return `${origin}/demo/tab.html?${query}`;
  }

  /** Returns the direct URL of r1 or r2, without links that can be cut. */
  relayUrl(name) {
    return `ws://${this.#settings(name).listen}`;
  }

  /** The URL of a page without Baton on the same origin. */
  get elsewhere() {
    return `http://127.0.0.1:${7401 + this.offset}/healthz`;
  }

  async ask(target, body) {
    const answer = await fetch(
      `${this.server}/${target}`,
      body && { method: "POST", body: JSON.stringify(body) },
    );
    return answer.json();
  }

  /**
   * Returns the state of a user's counter: value, epoch, writer, fenced,
   * overlaps, terms.
   */
  count(user = "alice") {
    return this.ask(`count?user=${user}`);
  }

  /** True if every node and relay of ./dev up answers. */
  async allUp() {
    const machines = await this.ask("machines");
    return machines.every(({ state }) => state === "up");
  }

  /** Returns the Raft term, which grows with each election. */
  async raftTerm() {
    const machines = await this.ask("machines");
    return Math.max(...machines.map(({ term = 0 }) => term));
  }

  /**
   * Waits for the first term with an epoch above `epoch`, which starts with its
   * first write.
   */
  async nextTerm(epoch, { user = "alice", ms = 20000 } = {}) {
    return eventually(
      `a tab writes under a higher epoch than ${epoch}`,
      async () => {
        // Rare polls, because the measured tabs need the counter, too.
        await pause(15);
        const { terms } = await this.count(user);
        return terms.find((one) => one.epoch > epoch);
      },
      ms,
    );
  }
}
