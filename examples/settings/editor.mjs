// The editor's side: node editor.mjs FOLDER. Each window of the editor runs
// this, and the machine's leader keeps FOLDER/profiles.json in step.
import * as fs from "node:fs";
import { hostname } from "node:os";
import { isDeepStrictEqual as same } from "node:util";

import { connect } from "@baton/client";

const [folder, { BATON_URL, BATON_TOKEN }] = [process.argv[2], process.env];
const baton = await connect(BATON_URL, {
  token: BATON_TOKEN,
  device: hostname(),
});
const profiles = baton.state("profiles");
// SYNCED is the file as it last matched the cluster. So a new leader finds the
// edits that its predecessor never sent.
const [FILE, SYNCED] = [`${folder}/profiles.json`, `${folder}/.synced.json`];

const read = (file) => fs.existsSync(file) && fs.readFileSync(file, "utf8");
function write(file, text) {
  fs.writeFileSync(`${file}.${process.pid}`, text);
  fs.renameSync(`${file}.${process.pid}`, file);
}

// The file's text when a profile was refused. Only another text tries it again.
const refusedIn = new Map();

async function sync(term) {
  const text = read(FILE);
  if (text === "") return; // it's being saved
  // A missing file deletes nothing. A half-typed one throws.
  const synced = JSON.parse(read(SYNCED) || "{}");
  const edited = text ? JSON.parse(text) : synced;
  // A profile that the cluster refuses stays in the file, and stops no other.
  const [refused, former] = [{}, {}];
  for (const name in { ...synced, ...edited }) {
    if (same(synced[name], edited[name])) continue;
    // Writing undefined deletes the key.
    if (refusedIn.get(name) !== text)
      await profiles.set(name, edited[name]).catch((error) => {
        if (!["LIMIT", "INVALID"].includes(error.status)) throw error;
        console.error(error.message);
        refusedIn.set(name, text);
      });
    if (refusedIn.get(name) === text)
      [refused[name], former[name]] = [edited[name], synced[name]];
  }
  if (!term.right()) return;
  // If the user has saved again meanwhile, the next round sends that.
  const next = read(FILE) === text ? { ...profiles.all(), ...refused } : edited;
  if (next !== edited && !(text && same(next, edited)))
    write(FILE, `${JSON.stringify(next, null, 2)}\n`);
  if (!same(next, synced))
    write(SYNCED, JSON.stringify({ ...next, ...former }));
}

baton.lead("device", async (term) => {
  await profiles.ready;
  console.log(`${process.pid} keeps ${FILE} in step`);
  let last = Promise.resolve();
  const again = () =>
    (last = last
      .then(() => sync(term))
      .catch((error) => console.error(error.message)));
  fs.watch(
    folder,
    { signal: term.signal },
    (_, name) => name === "profiles.json" && again(),
  );
  term.signal.onabort = profiles.subscribe(again);
});
