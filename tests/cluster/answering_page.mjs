// A page without a browser that answers requests. Prints a line of JSON for
// each message and request that it gets.
//
//   node answering_page.mjs RELAY TOKEN DEVICE
import { connect } from "../../build/web/node.js";

const [relay, token, device] = process.argv.slice(2);
const say = (line) => console.log(JSON.stringify(line));
const baton = await connect(relay, {
  token,
  device,
  tab: "one",
  transports: ["own"],
  capabilities: { kind: "laptop", visible: true, network: "wifi", battery: 50 },
  features: ["print"],
});
baton.on("message", ({ data }) => say({ event: "message", data }));
baton.on("presence", ({ devices }) => say({ event: "presence", devices }));
baton.respond((data, from) => {
  say({ event: "request", data, device: from.device });
  if (data == "throw") {
    throw new Error("out of paper");
  }
  return data == "hang" ? new Promise(() => {}) : data;
});
baton.lead("user", () => {});
await baton.update({ activity: `reading on the ${device}` });
say({ event: "ready" });
