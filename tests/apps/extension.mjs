// docs/build/extensions.md: the browser stops the service worker, and starts it
// again.
import assert from "node:assert/strict";
import { cpSync } from "node:fs";
import path from "node:path";
import { test } from "node:test";

import { Chromium } from "../browser/chromium.mjs";
import { eventually } from "../browser/driver.mjs";
import { blockOf } from "../browser/manual.mjs";
import { filesOf, makeProject, withRelay } from "./project.mjs";

const PAGE = "docs/build/extensions.md";
const LEADER = `baton.debug.snapshot().leaders.find(({ scope }) => scope == "notes")`;

/** `given` are the arguments of connect(). */
function makeExtension(given) {
  const background = filesOf(PAGE)["background.js"];
  const root = makeProject({
    "extension/manifest.json": blockOf(PAGE, "json"),
    "extension/background.js": `${background.replace("connect()", `connect(${given})`)}
      connected.then((baton) => (globalThis.baton = baton));`,
    "extension/page.html": `<script type="module" src="page.js"></script>`,
    "extension/page.js": `import { connect } from "./whole.js";
      globalThis.start = async () => void (globalThis.baton = await connect(${given}));`,
  });
  const library = path.join(root, "node_modules/@baton/client/dist/whole.js");
  cpSync(library, path.join(root, "extension/whole.js"));
  return path.join(root, "extension");
}

async function stopAndRestart(t, given) {
  const browser = new Chromium(Chromium.modes.extension);
  t.after(() => browser.close());
  const origin = await browser.install(makeExtension(given));
  const page = await browser.open(`${origin}/page.html`);
  await page.until("start");

  const notes = [];
  const save = async (note) => {
    const answer = await page.evaluate(`chrome.runtime.sendMessage("${note}")`);
    notes.push(note);
    assert.deepEqual(answer, { all: notes });
  };
  let epoch = 0;
  const leadsAnew = async (context) => {
    await context.until(`${LEADER}.isMe && ${LEADER}.epoch > ${epoch}`);
    epoch = await context.evaluate(`${LEADER}.epoch`);
  };
  const stopLeadingWorker = async (before) => {
    const worker = await browser.serviceWorker(origin);
    await leadsAnew(worker);
    await before?.();
    await worker.close();
    await eventually("the worker stops", async () => {
      const { targetInfos } = await browser.send("Target.getTargets");
      return !targetInfos.some(({ targetId }) => targetId == worker.target);
    });
  };

  await t.test("a message starts the worker, which has all notes", async () => {
    await save("first");
    await stopLeadingWorker();
    await save("alone");
  });
  await t.test("a connected page outlasts the worker", async () => {
    await page.evaluate("start()");
    await stopLeadingWorker();
    await save("beside a page");
    await page.until(`baton.state("notes").get("all").length == 3`);
  });
  await t.test("the alarm starts the worker", async () => {
    assert.ok(await page.evaluate(`chrome.alarms.get("wake")`));
    await stopLeadingWorker();
    await page.evaluate(`chrome.alarms.create("wake", { when: Date.now() })`);
    await page.until(`${LEADER}.holder && ${LEADER}.epoch > ${epoch}`);
  });
  await t.test("a page takes over, and answers the next worker", async () => {
    const lead = `void baton.lead("notes", (term) => term.respond(() => "page"))`;
    await stopLeadingWorker(() => page.evaluate(lead));
    await leadsAnew(page);
    const answer = await page.evaluate(`chrome.runtime.sendMessage("last")`);
    assert.deepEqual(answer, { all: "page" });
  });
}

test("an extension's worker stops and restarts", (t) => stopAndRestart(t, ""));

test("an extension's worker stops and restarts, with a relay", (t) =>
  withRelay(({ url, token }) =>
    stopAndRestart(t, `"${url}", { token: "${token}", queue: "indexeddb" }`),
  ));
