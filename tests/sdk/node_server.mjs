// A web server with an elector, as a worker of node_rules.mjs's cluster.
import { spawn } from "node:child_process";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { Agent } from "node:https";

import { Baton } from "../../sdk/node/dist/index.js";

const { GROUP, BATON_RELAYS, SECURE, CA_FILE } = process.env;
const ttlMs = 240_000;
const ca = BATON_RELAYS == SECURE && readFileSync(CA_FILE);
const baton = new Baton({ agent: ca ? new Agent({ ca }) : undefined });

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

const orders = {
  share: () => baton.leadPartitions(`${GROUP}-parts`, 1, work, { ttlMs }),
  spawn: () => spawn("cat").on("spawn", () => process.send("spawned")),
};
process.on("message", (order) => orders[order]());
process.on("SIGTERM", () => process.exit());
process.on("disconnect", () => elector.stop());
