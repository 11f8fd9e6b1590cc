import { connect } from "/baton.js";
import { io } from "/socket.io/socket.io.esm.min.js";

const $ = (id) => document.getElementById(id);
const query = new URLSearchParams(location.search);
const user = query.get("user") ?? "alice";
const socket = io({ auth: { user }, upgrade: !query.has("polling") });

$("me").textContent = user;
$("to").value = user === "bob" ? "alice" : "bob";
$("form").onsubmit = (event) => {
  event.preventDefault();
  socket.emit("chat", $("to").value, $("text").value);
  $("text").value = "";
};
socket.on("chat", ({ id, from, to, text }) => {
  const card = $("item").content.firstElementChild.cloneNode(true);
  card.id = id;
  card.querySelector("small").textContent = `${from} to ${to}`;
  card.querySelector("span").textContent = text;
  $("list").prepend(card);
});
const mark = (id, text) => $(id)?.querySelector("b").append(text);
socket.on("rang", (id) => mark(id, "Delivered"));

let term;
socket.on("ring", ({ id, from }) => {
  // The event may have waited while this tab was frozen.
  if (term?.right()) {
    mark(id, "Ring!");
    socket.emit("rang", term.epoch, id, from);
  }
});

const baton = await connect(socket);
const quiet = () => ($("role").textContent = "This tab is quiet.");
quiet();
baton.lead("ring", (mine) => {
  term = mine;
  $("role").textContent = "This tab rings.";
  term.signal.onabort = quiet;
});
