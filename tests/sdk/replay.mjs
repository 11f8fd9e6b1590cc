// Replays the shared traces through the state machines of @baton/server.
// docs/internals/server-libraries.md describes their format. With --update, it
// writes the machines' output into the traces, for you to review.
import assert from "node:assert/strict";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";

import { LockMachine } from "../../sdk/node/dist/machine/lock.js";
import { PartitionsMachine } from "../../sdk/node/dist/machine/partitions.js";
import { RenewalsMachine } from "../../sdk/node/dist/machine/renewals.js";
import { RunMachine } from "../../sdk/node/dist/machine/run.js";

const MACHINES = {
  lock: LockMachine,
  partitions: PartitionsMachine,
  renewals: RenewalsMachine,
  run: RunMachine,
};
const TRACES = new URL("traces/", import.meta.url);

const camel = (name) => name.replace(/_(.)/g, (_, c) => c.toUpperCase());
const snake = (name) => name.replace(/[A-Z]/g, (c) => `_${c.toLowerCase()}`);
const isObject = (value) => value?.constructor == Object;
const isEmpty = (value) =>
  !value || value == Infinity || JSON.stringify(value) == "{}";

function renamed(value, rename, keeps = () => true) {
  if (!isObject(value)) {
    return value;
  }
  const fields = Object.entries(value).filter(([, field]) => keeps(field));
  return Object.fromEntries(fields.map(([name, one]) => [rename(name), one]));
}

const parse = (words) =>
  JSON.parse(words.join(" ") || "{}", (_, value) => renamed(value, camel));

function outputLine(name, fields) {
  const json = JSON.stringify(fields, (_, value) =>
    renamed(value, snake, (field) => !isEmpty(field)),
  );
  return json == "{}" ? `    ${name}` : `    ${name} ${json}`;
}

/** Returns the trace with the machines' output in place of the expected one. */
function replay(trace) {
  const lines = [];
  let machine;
  for (const line of trace.split("\n").filter((one) => !one.startsWith(" "))) {
    const [first, name, ...json] = line.split(" ");
    lines.push(line);
    if (first == "new") {
      machine = new MACHINES[name](parse(json));
    } else if (/^\d/.test(first)) {
      const event = { type: name, ...parse(json) };
      for (const { type, ...fields } of machine.step(Number(first), event)) {
        lines.push(outputLine(type, fields));
      }
      const { state, wakeAt } = machine;
      lines.push(`    -> ${state}${wakeAt < Infinity ? ` ${wakeAt}` : ""}`);
    }
  }
  return lines.join("\n");
}

for (const name of readdirSync(TRACES)) {
  const file = new URL(name, TRACES);
  const traces = readFileSync(file, "utf8").split("\n\n");
  if (process.argv.includes("--update")) {
    writeFileSync(file, traces.map(replay).join("\n\n"));
  } else {
    traces.forEach((trace) => assert.equal(replay(trace), trace));
  }
  console.log(`${name}: ${traces.length} traces`);
}
