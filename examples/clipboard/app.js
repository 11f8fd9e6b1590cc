// Text that is encrypted end to end. Relays and nodes see only the time and size
// of each text. They could withhold a text or repeat an old one.
import { connect } from "/baton/client.js";

const $ = (selector) => document.querySelector(selector);
const say = (text) => ($("#note").textContent = text);

async function token() {
  const answer = await fetch("/token");
  if (!answer.ok) throw new Error(`/token: ${answer.status}`);
  return answer.text();
}
// The user's name makes equal passphrases different keys.
const claims = (await token()).split(".")[1];
const { sub } = JSON.parse(atob(claims.replace(/-/g, "+").replace(/_/g, "/")));
let baton;

$("#unlock").onsubmit = async (event) => {
  event.preventDefault();
  const encrypt = { passphrase: $("#phrase").value, salt: `clipboard ${sub}` };
  await baton?.close();
  baton = await connect("/", { token, encrypt });
  $("#unlock").reset();
  [$("#unlock").hidden, $("#share").hidden] = [true, false];
  say("");
  baton.on("error", ({ status, message }) => {
    if (status !== "UNREADABLE") return say(message);
    $("#unlock").hidden = false;
    say("The text was shared with another passphrase.");
  });
  baton.state("clipboard").subscribe("text", (text = "") => {
    $("#text").value = text;
  });
};

$("#share").onsubmit = (event) => {
  event.preventDefault();
  baton
    .state("clipboard")
    .set("text", $("#text").value, { ttl: 600_000 })
    .then(
      () => say("Shared"),
      (error) => say(error.message),
    );
};
$("#copy").onclick = () => navigator.clipboard.writeText($("#text").value);
