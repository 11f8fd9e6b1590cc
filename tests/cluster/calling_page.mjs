// A page without a browser that calls send(), request() and lead(). It takes
// each call as a line of JSON from a file, and prints the outcome as another.
//
//   node calling_page.mjs RELAY TOKEN DEVICE FILE [ROLE]
import { readFileSync } from "node:fs";

import { connect } from "../../build/web/node.js";

const LOOK_MS = 10;

const [relay, token, device, file, firstRole = "user"] = process.argv.slice(2);
const say = (line) => console.log(JSON.stringify(line));
const baton = await connect(relay, { token, device, tab: "one" });
let term;

/** Resolves with the epoch of the role's first term. */
async function lead(role, { room, per }) {
  const group = room ? await baton.join(room) : baton;
  return new Promise((resolve) => {
    const run = (given) => {
      term = given;
      say({ inherited: term.state });
      term.state = { from: "page" };
      term.respond((data) => [role, data]);
      resolve(term.epoch);
    };
    group.lead(role, run, per && { per });
  });
}

async function call({ number, verb, to, data, bytes, as_leader, ...options }) {
  try {
    if (verb == "lead") {
      return say({ number, answer: await lead(to, options) });
    }
    const answer = await baton[verb](
      to,
      bytes ? Uint8Array.from(bytes) : data,
      {
        ...options,
        term: as_leader ? term : undefined,
      },
    );
    say(
      answer instanceof Uint8Array
        ? { number, bytes: [...answer] }
        : { number, answer },
    );
  } catch (error) {
    say({ number, ...error, message: error.message });
  }
}

baton.on("message", ({ data }) => say({ heard: data }));
baton.lead(firstRole, (given) => {
  term = given;
  if (firstRole != "user") {
    term.respond((data) => [firstRole, data]);
  }
  say({ epoch: term.epoch });
});
await baton.update({ activity: "calling" });
say({ ready: true });

let taken = 0;
setInterval(() => {
  const lines = readFileSync(file, "utf8").split("\n").slice(taken, -1);
  taken += lines.length;
  lines.forEach((line) => void call(JSON.parse(line)));
}, LOOK_MS);
