// Connects with @baton/client, and prints each of its states.
//
//   node page.mjs URL TOKEN
import { connect } from "../../build/web/node.js";

const [url, token] = process.argv.slice(2);
const baton = await connect(url, { device: "server", token });
let last;
function print({ state }) {
  if (state != last) {
    console.log(`state=${(last = state)}`);
  }
}
print(baton.debug.snapshot().status);
baton.on("status", print);
