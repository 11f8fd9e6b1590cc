// One value that all of a user's tabs and devices share. It needs no leader.
import { connect } from "/baton/client.js";

const $ = (selector) => document.querySelector(selector);

async function token() {
  const answer = await fetch("/token");
  if (!answer.ok) throw new Error(`/token: ${answer.status}`);
  return answer.text();
}
const baton = await connect("/", { token });
const prefs = baton.state("prefs");

// Runs at the start, and after each change here or elsewhere.
prefs.subscribe("colour", (colour = "#4f46e5") => {
  document.documentElement.style.setProperty("--accent", colour);
  $("#sample").value = $("#picker").value = colour;
});

// This device's tabs show a write at once. Offline, it waits in IndexedDB.
function choose({ target }) {
  prefs.set("colour", target.value).catch((error) => {
    $("#saving").textContent = error.message;
  });
}
$("#picker").oninput = choose;
for (const button of document.querySelectorAll("button")) {
  button.onclick = choose;
}

prefs.on("status", ({ pending }) => {
  $("#saving").textContent = pending ? "Saving…" : "Saved";
});
