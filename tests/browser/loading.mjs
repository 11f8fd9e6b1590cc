// Measures what a page loads of the library, and how soon it leads at its first
// visit over a slow link. A relay serves each FOLDER to Chromium.
//
//   node tests/browser/loading.mjs [FOLDER...]      the default is build/web
import { statSync } from "node:fs";
import path from "node:path";

import { eventually, Lab, quantile } from "./lab.mjs";
import { startLink } from "./link.mjs";
import { startProxy } from "./proxy.mjs";
import { ALL_RIGHTS, sign } from "./rooms.mjs";

const ROUNDS = 3;
const LINKS = [
  { kbits: 1600, rtt_ms: 150 },
  { kbits: 400, rtt_ms: 400 },
];
const FAST = { kbits: Infinity, rtt_ms: 0 };
/* A page has loaded everything if it asks for no file for so long. */
const QUIET_MS = 3000;

const LEADS = `
  const baton = await connect("/", { token: TOKEN });
  await new Promise((leads) => baton.lead("user", leads));`;
const USES_EVERYTHING = `
  const options = {
    token: async ({ jkt }) => (await fetch("/token?jkt=" + jkt)).text(),
    deviceKey: true, encrypt: new Uint8Array(32).fill(1), queue: "indexeddb",
  };
  const baton = await connect("/", options);
  await new Promise((leads) => baton.lead("user", leads));
  await new Promise((leads) => baton.lead("device", leads, { local: true }));
  await new Promise((leads) => baton.lead("uploads", leads, { slots: 2 }));
  baton.respond(() => 1);
  const other = await connect("/", { ...options, device: "other" });
  await other.request("leader", 1);
  await baton.send("all", 1);
  await baton.claim("once");
  await baton.state("prefs").set("theme", 1);
  await (await baton.join("board")).send("all", 1);
  await new Promise((leads) => other.lead("device", leads));
  other.lead("user", () => {});
  await baton.resign("user").catch(() => {});`;

/** A slow link that notes which files of the library are requested, and when. */
async function startWatchedLink(port, speed) {
  const watched = { files: new Set(), asked: Date.now() };
  const link = await startLink(port, speed, (data) => {
    const [, file] = /^GET \/baton\/([^ ?]+)/.exec(data) ?? [];
    if (file) {
      watched.files.add(file);
      watched.asked = Date.now();
    }
  });
  watched.url = `http://127.0.0.1:${link.port}/`;
  return watched;
}

let visits = 0;

/**
 * Runs the code as a new user, on a new origin, so that nothing is cached.
 * @returns {Promise<{ms: number, files: string[]}>} `ms` from the page's arrival
 */
async function visit(relay, code, speed) {
  const claims = { sub: `u${++visits}`, baton_rooms: { board: ALL_RIGHTS } };
  const proxy = await startProxy(relay, false, {
    "/": () => `<link rel="icon" href="data:,">
      <script>began = performance.now(); onerror = (text) => (document.title = text)</script>
      <script type="module">
        import { connect } from "/baton/client.js";
        ${code.replace("TOKEN", `"${sign(lab, claims)}"`)}
        globalThis.ms = performance.now() - began;
      </script>`,
    "/token": (query) =>
      sign(lab, { ...claims, cnf: { jkt: query.get("jkt") } }),
  });
  proxy.upgrades = true;
  const link = await startWatchedLink(Number(new URL(proxy.url).port), speed);
  const page = await browser.open(link.url);
  await page.until("globalThis.ms", 60000);
  const ms = Math.round(await page.evaluate("ms"));
  if (speed == FAST) {
    link.asked = Date.now();
    await eventually("the last file", () => Date.now() - link.asked > QUIET_MS);
  }
  await page.close();
  proxy.stop();
  return { ms, files: [...link.files].sort() };
}

/** @param {string} title @param {string} code */
async function printSizes(title, code) {
  console.log(`${title}, gzipped:`);
  for (const { folder, relay } of builds) {
    const { files } = await visit(relay, code, FAST);
    const bytes = files
      .map((file) => statSync(path.join(folder, `${file}.gz`)))
      .reduce((sum, { size }) => sum + size, 0);
    console.log(`  ${folder}: ${bytes} bytes in ${files.join(" ")}`);
  }
}

/** @param {{kbits: number, rtt_ms: number}} speed */
async function printTimes(speed) {
  console.log(
    `from the page's arrival to its first lead, at ${speed.kbits} kbit/s and ${speed.rtt_ms} ms a round trip:`,
  );
  const times = builds.map(() => []);
  for (let round = 0; round < ROUNDS; round++) {
    for (const [at, { relay }] of builds.entries()) {
      times[at].push((await visit(relay, LEADS, speed)).ms);
    }
  }
  for (const [at, { folder }] of builds.entries()) {
    const median = quantile(times[at], 0.5);
    console.log(`  ${folder}: ${median} ms, of ${times[at].join(", ")}`);
  }
}

const lab = new Lab();
await lab.start();
const browser = lab.browser("chromium");
const builds = [];
for (const folder of process.argv[2] ? process.argv.slice(2) : ["build/web"]) {
  const settings = { origin: "http://127.0.0.1:*", web: path.resolve(folder) };
  builds.push({ folder, relay: await lab.relay(settings) });
}
await printSizes("a page that only leads", LEADS);
await printSizes("a page that uses everything but the panel", USES_EVERYTHING);
for (const speed of LINKS) {
  await printTimes(speed);
}
await lab.stop();
process.exit(0);
