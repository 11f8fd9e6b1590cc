// Pages without a browser. Each loses its term in another way, and must get the
// same word as /v1/watch.
//
//   node reasons_pages.mjs RELAY TOKENS_AS_JSON NODE_PID
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";

import { connect } from "../../build/web/node.js";

const [relay, json, node] = process.argv.slice(2);
const tokens = JSON.parse(json);
const headers = { authorization: `Bearer ${tokens.backend}` };

async function post(path, fields) {
  const request = { method: "POST", headers, body: JSON.stringify(fields) };
  const answer = await fetch(`http://${relay}/v1/${path}`, request);
  return answer.json();
}

async function until(condition) {
  while (!(await condition())) {
    await sleep(20);
  }
}

const open = (user, device = "laptop", more = {}) =>
  connect(`ws://${relay}`, { token: tokens[user], device, ...more });

/** Leads, calls `act`, and checks the reason of the term's end. */
async function ends(why, client, name, act) {
  let off;
  const term = await new Promise((begun) => (off = client.lead(name, begun)));
  await act({ epoch: term.epoch, off });
  await until(() => term.signal.aborted);
  assert.equal(term.signal.reason.name, "AbortError");
  assert.equal(term.signal.reason.why, why);
  console.log(name, why);
}

/** Without a rival, a demoted or idle tab keeps its baton. */
async function addRival(user) {
  const rival = await open(user, "phone");
  rival.lead("user", () => {});
  await new Promise((begun) => rival.lead("device", begun));
}

async function handOff(user, role, epoch) {
  (await open(user, "phone")).lead(role ?? "user", () => {});
  const fields = { user, role, epoch };
  await until(async () => !(await post("handoff", fields)).error);
}

/* Each user has the name of the reason. */
const WAYS = {
  closed: (baton) => baton.close(),
  resigned: (baton) => baton.resign("user"),
  idle: (_, { off }) => addRival("idle").then(off),
  handoff: (_, { epoch }) => handOff("handoff", undefined, epoch),
  demoted: async (_, { epoch }) => {
    await addRival("demoted");
    await post("demote", { user: "demoted", epoch, reason: "a test" });
  },
  outranked: async () => {
    const capabilities = { priority: 100 };
    (await open("outranked", "phone", { capabilities })).lead("user", () => {});
  },
  token_revoked: () => post("revoke", { user: "token_revoked" }),
};

await Promise.all(
  Object.entries(WAYS).map(async ([why, act]) => {
    const baton = await open(why);
    await ends(why, baton, "user", (term) => act(baton, term));
  }),
);

const ann = await open("ann");
await ends("handoff", ann, "sync", ({ epoch }) =>
  handOff("ann", "sync", epoch),
);
await ends("idle", ann, "mail", ({ off }) => off());
await ends("removed", await ann.join("board"), "editor", () =>
  post("remove", { room: "board", user: "ann" }),
);

const hall = await ann.join("hall");
await ends("removed", { lead: (_, run) => hall.lead(run) }, "room", () =>
  post("remove", { room: "hall", user: "ann" }),
);

const bob = await open("bob");
await ends("token_revoked", await bob.join("board"), "judge", () =>
  post("revoke", { user: "bob" }),
);

await ends("forgotten", await (await open("dan")).join("yard"), "judge", () =>
  post("forget", { user: "dan" }),
);

// Only this client listens to the document.
const page = (globalThis.document = new EventTarget());
const cat = await open("cat");
delete globalThis.document;
await ends("frozen", cat, "sync", async () =>
  ends("frozen", await cat.join("attic"), "judge", () =>
    page.dispatchEvent(new Event("freeze")),
  ),
);

// A function that keeps throwing loses its term to a rival, if there is one.
const [eve, rival] = [await open("eve"), await open("eve", "phone")];
eve.on("error", () => {});
await Promise.all(
  ["user", "sync", "alone", ..."abcdefghijkl"].map(async (name) => {
    const hasRival = name == "user" || name == "sync";
    let calls = 0;
    eve.lead(name, () => {
      calls++;
      throw new Error("a bug");
    });
    await until(() => calls > (hasRival ? 0 : 3));
    if (hasRival) {
      await new Promise((begun) => rival.lead(name, begun));
    }
  }),
);

const local = await connect();
await ends("resigned", local, "one", () => local.resign("one"));
await ends("closed", local, "two", () => local.close());

// The test reads the stream first, and then sends SIGUSR2.
await new Promise((resume) => {
  process.once("SIGUSR2", resume);
  console.log("ended");
});
await ends("relay_lost", ann, "user", () => process.kill(+node, "SIGSTOP"));
process.kill(+node, "SIGCONT");
process.exit();
