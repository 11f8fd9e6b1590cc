// The page, which is also the extension's popup.
import { open } from "./notes.js";

const $ = (selector, parent = document) => parent.querySelector(selector);
const copy = (selector) => $(selector).content.children[0].cloneNode(true);
const complain = (error) => ($("#error").textContent = error.message);
const worker = location.protocol.startsWith("http") && navigator.serviceWorker;
if (worker) worker.register("worker.js", { type: "module" });
const { baton, notes, add } = await open();

function save(write) {
  write.catch(complain);
  // Finishes the work if this page is closed by then.
  if (worker) worker.ready.then(({ sync }) => sync?.register("notes"));
}

const shown = (card) => [...card.children].map((row) => row.children[0].value);

function show(id, texts = []) {
  const card = document.getElementById(id) ?? copy("#note");
  if (!texts.length) return card.remove();
  if (!card.id) $("#notes").prepend(Object.assign(card, { id }));
  // The user's own typing: leave the cursor alone.
  if (JSON.stringify(shown(card)) === JSON.stringify(texts)) return;
  card.replaceChildren(...texts.map(() => copy("#version")));
  card.oninput = () => save(notes.set(id, shown(card)));
  for (const [n, row] of [...card.children].entries()) {
    $("textarea", row).value = texts[n];
    $(".keep", row).onclick = () => save(notes.set(id, [shown(card)[n]]));
    $(".delete", row).onclick = () => save(notes.delete(id));
  }
}
notes.subscribe((all, ids) =>
  ids.toSorted().forEach((id) => show(id, all[id])),
);

$("form").onsubmit = (event) => {
  event.preventDefault();
  save(add($("input").value));
  event.target.reset();
};
$("form").inert = false;
baton.on("status", ({ state }) => ($("#state").textContent = state));
baton.on("leader", ({ role, isMe }) => {
  if (role === "sync") $("#leads").hidden = !isMe;
});
