// A Yjs document. Edits travel as Baton's messages, and the user's leader tab
// stores the document at the backend.
import { connect } from "/baton/client.js";
import * as Y from "/npm/yjs.js";

const area = document.querySelector("#area");
const say = (text) => (document.querySelector("#saving").textContent = text);
const doc = new Y.Doc();
const text = doc.getText();

async function token() {
  const answer = await fetch("/token");
  if (!answer.ok) throw new Error(`/token: ${answer.status}`);
  return answer.text();
}
const baton = await connect("/", { token });

// A message has at most 64 KiB, so a long edit travels in parts.
const PART = 32_000;
function sendEdit(update) {
  const count = Math.ceil(update.length / PART);
  const sendPart = (_, n) => {
    const part = update.slice(n * PART, (n + 1) * PART);
    return baton.send("all", part, { kind: `edit-${n}-${count}` });
  };
  return Promise.all(Array.from({ length: count }, sendPart));
}

// A tab's parts come in order. After a lost one, "stored" causes a catchUp().
const arriving = new Map();
function receivePart(sender, n, count, bytes) {
  const parts = n === 0 ? [] : arriving.get(sender);
  arriving.delete(sender);
  if (parts?.length !== n) return;
  if (parts.push([...bytes]) < count) arriving.set(sender, parts);
  else Y.applyUpdate(doc, Uint8Array.from(parts.flat()));
}

// Offline, messages wait. If one fails, catchUp() sends the edit again.
doc.on("update", (update, origin) => {
  if (origin === area) sendEdit(update).catch(catchUp);
});
baton.on("message", ({ kind, bytes, device, tab }) => {
  const [name, n, count] = kind.split("-");
  if (name === "edit") receivePart(`${device}/${tab}`, +n, +count, bytes);
  if (kind === "stored" && lacksPartOf(bytes)) catchUp();
});
baton.on("gap", () => arriving.clear());
baton.on("gap", catchUp);
baton.on("status", ({ state }) =>
  state === "online" ? catchUp() : say("Offline"),
);

function lacksPartOf(vector) {
  const mine = Y.decodeStateVector(Y.encodeStateVector(doc));
  return [...Y.decodeStateVector(vector)].some(
    ([id, n]) => (mine.get(id) ?? 0) < n,
  );
}

/** Merges the backend's document, and returns it. */
async function load(signal, epoch = 0) {
  const answer = await fetch(`/api/doc?epoch=${epoch}`, { signal });
  if (!answer.ok) throw new Error(`/api/doc: ${answer.status}`);
  const stored = new Uint8Array(await answer.arrayBuffer());
  Y.applyUpdate(doc, stored);
  return stored;
}

// Yjs ignores what it has already, so it's harmless to send too much.
async function catchUp() {
  try {
    const vector = Y.encodeStateVectorFromUpdate(await load());
    area.disabled = false;
    say("Online");
    await sendEdit(Y.encodeStateAsUpdate(doc, vector));
  } catch (error) {
    say(`${error.message}. Trying again…`);
    setTimeout(catchUp, 2000);
  }
}

// If this throws, Baton runs it again after a pause.
baton.lead("save", async ({ epoch, signal }) => {
  await load(signal, epoch);
  while (!signal.aborted) {
    const changed = new Promise((done) => {
      doc.once("update", done);
      signal.onabort = done;
    });
    const vector = Y.encodeStateVector(doc);
    const body = Y.encodeStateAsUpdate(doc);
    const answer = await fetch(`/api/doc?epoch=${epoch}`, {
      method: "PUT",
      body,
      signal,
    });
    if (!answer.ok) throw new Error(`/api/doc: ${answer.status}`);
    await baton.send("all", vector, { kind: "stored", keep: false });
    await changed;
  }
});

// The rest binds a textarea. Real editors have y-codemirror, y-monaco and others.
area.oninput = () => {
  const [old, now] = [text.toString(), area.value];
  let [from, rest] = [0, 0];
  const most = Math.min(old.length, now.length);
  while (from < most && old[from] === now[from]) from++;
  while (from + rest < most && old.at(-1 - rest) === now.at(-1 - rest)) rest++;
  doc.transact(() => {
    text.delete(from, old.length - from - rest);
    text.insert(from, now.slice(from, now.length - rest));
  }, area);
};
text.observe(({ delta }, { origin }) => {
  if (origin === area) return;
  let at = 0;
  for (const { retain = 0, insert = "", delete: n = 0 } of delta) {
    at += retain;
    area.setRangeText(insert, at, at + n); // keeps the caret in its place
    at += insert.length;
  }
});
