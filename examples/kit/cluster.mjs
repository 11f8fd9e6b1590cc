// A cluster with two relays and the demo's routes: ./dev up, with ports and data
// of its own. The examples and the browser's scenarios run on it.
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

import { freeOffset, freePort } from "./ports.mjs";
import { eventually } from "./wait.mjs";

export const ROOT = fileURLToPath(new URL("../..", import.meta.url));
const run = promisify(execFile);

/** An additional relay with its own settings. */
class Relay {
  #log;
  #logFile;
  #pidFile;
  #command;
  #process;

  constructor(name, url, folder, { program, file }) {
    this.name = name;
    this.url = url;
    this.#logFile = path.join(folder, "log");
    this.#log = openSync(this.#logFile, "a");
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
    const log = () =>
      readFileSync(this.#logFile, "utf8").split("\n").slice(-3).join(" ");
    await eventually(() => `relay ${this.name} is ready: ${log()}`, ready);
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
 * if this process was killed. Then it removes the cluster's folder, $1. */
const KEEPER = `
  ./dev up --detach && echo "$0" && cat >/dev/null
  for file in "$DEV_DATA"/x*/pid; do
    [ -f "$file" ] && pid=$(cat "$file") &&
      grep -qs "$DEV_DATA" "/proc/$pid/cmdline" && kill -KILL "$pid"
  done
  ./dev down >"$1/down" || cat "$1/down" >&2
  rm -rf "$1"`;
const UP = "all of it is up";

export class Cluster {
  #folder = mkdtempSync(path.join(tmpdir(), "baton-cluster-"));
  #keeper;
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
    const ended = new Promise((done) => this.#keeper.on("exit", done));
    this.#keeper.stdin.end();
    await ended;
  }

  /** Returns a new folder, which lasts as long as the cluster. */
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
        this.settings("r1").endpoints,
        ...["policy", "set", namespace, file],
      ],
      { cwd: ROOT },
    );
  }

  /** Returns the pid of a server: n1, r2 ... */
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
      ...this.settings("r1"),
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

  /** Returns the settings of a relay that ./dev up started. */
  settings(relay) {
    const file = path.join(this.env.DEV_DATA, relay, "baton-relay.conf");
    return Object.fromEntries(
      readFileSync(file, "utf8")
        .trim()
        .split("\n")
        .map((line) => line.split(" = ")),
    );
  }
}
