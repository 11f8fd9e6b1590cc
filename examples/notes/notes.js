// What the page, its service worker and the extension have in common.
//
// Each note is a key of shared state, so Baton keeps offline edits and brings
// them to the other devices. Its value is a list of texts: one, or several that
// are in conflict. The policy limits the keys of a user, by default to 256.
import { connect } from "./baton/whole.js"; // the build for service workers

const manifest = globalThis.chrome?.runtime?.getManifest?.();
export const APP = manifest?.homepage_url ?? `${location.origin}/`;

export async function ask(path, options) {
  const answer = await fetch(APP + path, options);
  if (!answer.ok) throw new Error(`${path}: ${answer.status}`);
  return answer.text();
}

// Keeps the texts that either side has written, and those that both have kept.
function merge(base = [], mine = [], theirs = []) {
  const kept = (text) => mine.includes(text) && theirs.includes(text);
  const all = [...new Set([...theirs, ...mine])];
  const texts = all.filter((text) => kept(text) || !base.includes(text));
  return texts.length ? texts : undefined;
}

export async function open() {
  const token = () => ask("token");
  // With the user's name as `scope`, even the first start may be offline.
  const baton = await connect(APP, { token, scope: "me" });
  const notes = baton.state("notes", { merge });
  const json = () => JSON.stringify(Object.entries(notes.all()).sort());
  let settled, wake;
  let number = 0;
  notes.subscribe(() => wake?.());
  notes.on("status", ({ source, pending }) => {
    settled = source === "live" && !pending;
    wake?.();
  });

  // One tab of one device writes to the backend. If this throws, Baton chooses
  // a leader again.
  baton.lead("sync", async ({ epoch, signal }) => {
    signal.onabort = () => wake?.();
    for (let stored; !signal.aborted;) {
      if (settled && json() !== stored) {
        const path = `api/notes?epoch=${epoch}&number=${++number}`;
        await ask(path, { method: "PUT", body: (stored = json()), signal });
      } else await new Promise((done) => (wake = done));
    }
  });

  const add = (text) => notes.set(`${Date.now()}-${Math.random()}`, [text]);
  const isStored = async () => settled && (await ask("api/notes")) === json();
  return { baton, notes, add, isStored };
}
