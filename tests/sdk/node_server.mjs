// A web server with an elector, as a worker of node_rules.mjs's cluster.
import { spawn } from "node:child_process";
import { readFileSync, stat } from "node:fs";
import { createServer } from "node:http";
import { Agent } from "node:https";
import { Worker } from "node:worker_threads";

import { Baton } from "../../sdk/node/dist/index.js";
import { Route } from "../../sdk/node/dist/route.js";

const { GROUP, BATON_RELAYS, SECURE, CA_FILE, IMPATIENT } = process.env;
const ttlMs = 240_000;
const ca = BATON_RELAYS == SECURE && readFileSync(CA_FILE);
const baton = new Baton({
  agent: ca ? new Agent({ ca }) : undefined,
  timeoutMs: IMPATIENT ? undefined : 120_000,
});

const elector = baton.elector(GROUP, {
  ttlMs,
  value: process.pid,
  onLost(reason, term) {
    term.state = [...(term.state ?? []), reason];
  },
});
elector.start();
createServer((_, response) =>
  response.end(JSON.stringify([process.pid, elector.isLeader])),
).listen(0, "127.0.0.1");

function work(term) {
  term.state = `partition ${term.partition}`;
  process.send(term.partition);
  return new Promise(() => {});
}

/** The exit comes when the library begins its next request. */
function returnAndExit(run) {
  process.on("exit", () => console.error(run.right() > 0));
  Route.prototype.post = () => process.exit();
}

const orders = {
  share: () => baton.leadPartitions(`${GROUP}-parts`, 1, work, { ttlMs }),
  "child process"() {
    spawn("cat").unref();
    process.exit();
  },
  thread() {
    new Worker("setInterval(() => {}, 1000)", { eval: true }).unref();
    process.exit();
  },
  "file operation"() {
    stat(".", () => {});
    process.exit();
  },
  "exit listener": () => process.on("exit", () => {}).exit(),
  exit: () =>
    baton.once(`${GROUP}-job`, async () => process.exit(await 0), {
      key: "k",
      ttlMs,
    }),
  "exit without handlers"() {
    process.removeAllListeners("SIGTERM");
    orders.exit();
  },
  "exit in a lock"() {
    const exit = async (term) => {
      term.state = "last";
      process.exit(await 0);
    };
    return baton.lead(`${GROUP}-lock`, exit, { ttlMs });
  },
  "exit in a lock without handlers"() {
    process.removeAllListeners("SIGTERM");
    orders["exit in a lock"]();
  },
  job: () => baton.once(`${GROUP}-job`, returnAndExit, { key: "k", ttlMs }),
};
process.on("message", (order) => orders[order]());
process.on("SIGTERM", () => process.exit());
process.on("disconnect", () => elector.stop());
