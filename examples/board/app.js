// A board that several users share. Its notes are the room's state, and its
// cursors are messages of which only the newest counts.
import { connect } from "/baton/client.js";

const HUES = [85, 265, 25, 155, 330, 215];

const $ = (selector, parent = document) => parent.querySelector(selector);
const report = (error) => ($("#line").textContent = error.message);
const hueOf = (user) => HUES[user.codePointAt(0) % HUES.length];
const within = (share) => Math.min(Math.max(share, 0), 1);

function paint(element, user, { x, y } = {}) {
  element.style.cssText = `--hue: ${hueOf(user)}; --x: ${+x}; --y: ${+y}`;
  return element;
}
function badge(tag, className, user) {
  const made = document.createElement(tag);
  return paint(Object.assign(made, { className, textContent: user }), user);
}

async function token() {
  const answer = await fetch("/token");
  if (!answer.ok) throw new Error(`/token: ${answer.status}`);
  return answer.text();
}
const baton = await connect("/", { token });
const room = await baton.join(`board-${location.hash.slice(1) || "main"}`);
const board = $("#board");

// --- notes: a key for each, and one for its place, so that both can change ---

const [notes, places] = [room.state("notes"), room.state("places")];
const cards = new Map();

function add(text, x, y, id = crypto.randomUUID()) {
  places.set(id, { x, y }).catch(report);
  notes.set(id, { text, by: room.user }).catch(report);
}
$("#add").onclick = () => add("", Math.random(), Math.random());

function drag(id, card, down) {
  const { x = 0, y = 0 } = places.get(id) ?? {};
  const width = board.clientWidth - card.offsetWidth;
  const height = board.clientHeight - card.offsetHeight;
  down.target.setPointerCapture(down.pointerId);
  card.onlostpointercapture = () => (card.onpointermove = null);
  card.onpointermove = ({ clientX, clientY }) => {
    const to = {
      x: within(x + (clientX - down.clientX) / width),
      y: within(y + (clientY - down.clientY) / height),
    };
    places.set(id, to).catch(report); // replaces a move that still waits
  };
}

function cardOf(id) {
  const card = $("#note").content.firstElementChild.cloneNode(true);
  $("span", card).onpointerdown = (down) => drag(id, card, down);
  $("button", card).onclick = () =>
    Promise.all([notes.delete(id), places.delete(id)]).catch(report);
  $("textarea", card).oninput = ({ target }) =>
    notes.set(id, { ...notes.get(id), text: target.value }).catch(report);
  cards.set(id, board.appendChild(card));
  return card;
}

function draw() {
  const all = notes.all();
  cards.forEach((card, id) => id in all || (card.remove(), cards.delete(id)));
  for (const [id, { text, by }] of Object.entries(all)) {
    const card = paint(cards.get(id) ?? cardOf(id), by, places.get(id));
    $("span", card).textContent = by;
    if ($("textarea", card).value != text) $("textarea", card).value = text;
  }
}
notes.subscribe(draw);
places.subscribe(draw);
room.on("conflict", () => {}); // the later change wins

// One tab of one member prepares a new board.
room.lead(async (term) => {
  const about = room.state("about");
  await about.ready;
  if (about.get("prepared")) return;
  add("Drag a note by its top. Everyone sees it move.", 0.1, 0.12, "first");
  add("Go offline and keep writing. It catches up.", 0.85, 0.6, "second");
  await about.set("prepared", true, { term });
});

// --- members and their cursors ---

const cursors = new Map();
let [members, leader] = [[], ""];

function drawMembers() {
  const kindOf = ({ user, presence }) => (user == leader ? "leads" : presence);
  const badges = members.map((one) => badge("li", kindOf(one), one.user));
  $("#members").replaceChildren(...badges);
  const devices = members.flatMap((one) => one.devices.map((d) => d.device));
  cursors.forEach((one, device) => (one.hidden = !devices.includes(device)));
}
room.on("presence", (event) => drawMembers((members = event.members)));
room.on("leader", ({ user }) => drawMembers((leader = user)));

// The relay has verified `user`, so nobody can move another's cursor.
room.on("message", ({ user, device, data }) => {
  if (device == room.device) return;
  const cursor = cursors.get(device) ?? badge("div", "cursor", user);
  if (!cursors.has(device)) cursors.set(device, board.appendChild(cursor));
  paint(cursor, user, data).hidden = false;
});

board.onpointermove = board.onpointerdown = ({ clientX, clientY }) => {
  const { left, top, width, height } = board.getBoundingClientRect();
  const at = { x: (clientX - left) / width, y: (clientY - top) / height };
  room.send("all", at, { latest: true }).catch(() => {});
};

room.on("status", ({ state, reason }) => {
  const texts = { online: `You are ${room.user}.`, closed: reason };
  $("#line").textContent = texts[state] ?? "Offline. Your changes wait here.";
});
