// A phone with the option `failover`, and a laptop at another relay. Both
// contend for the user, a role and a room. Prints a line for each step.
//
//   node long_right_pages.mjs RELAY RELAY TOKEN FAILOVER close|stay
import { setTimeout } from "node:timers/promises";

import { connect } from "../../build/web/node.js";

const [one, two, token, failover, end] = process.argv.slice(2);

async function contend(url, options, begins) {
  const baton = await connect(url, { token, ...options });
  const room = await baton.join("board");
  baton.lead("user", (term) => void begins("user", term));
  baton.lead("sync", (term) => void begins("sync", term));
  room.lead((term) => void begins("room", term));
  return baton;
}

const terms = new Map();
const phone = await contend(
  one,
  { device: "phone", failover: Number(failover) },
  (name, term) => terms.set(name, term),
);

async function untilRightsAreLong() {
  const isLong = (term) => term.right() > failover / 3;
  while ([...terms.values()].filter(isLong).length < 3) {
    await setTimeout(10);
  }
}

await untilRightsAreLong();
await contend(two, { device: "laptop" }, (name) =>
  console.log(terms.get(name).right() > 0 ? "overlaps" : "follows", name),
);
await untilRightsAreLong();
console.log("ready");
if (end == "close") {
  await phone.close();
}
