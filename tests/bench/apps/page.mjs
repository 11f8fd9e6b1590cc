// A page in Chromium, in the room that the load generator has filled.
import { createHash, X509Certificate } from "node:crypto";
import { readFileSync } from "node:fs";
import path from "node:path";
import { setTimeout as pause } from "node:timers/promises";

import { Chromium } from "../../browser/chromium.mjs";
import {
  cpuClock,
  each,
  given,
  join,
  paced,
  Tally,
  tokenOf,
  until,
} from "./rig.mjs";

const ROOM = "g0"; // the first of load_group.c
/** All members get each message, and share the cores with the browser. */
const PER_SECOND = 40;
/** Between two questions to the page, whose answers count as its work. */
const POLL_MS = 150;

/** Starts a browser that trusts the relay's key. */
function startBrowser() {
  const { publicKey } = new X509Certificate(readFileSync(given.certificate));
  const hash = createHash("sha256")
    .update(publicKey.export({ type: "spki", format: "der" }))
    .digest("base64");
  const flags = [`--ignore-certificate-errors-spki-list=${hash}`];
  return new Chromium({ flags }, path.dirname(given.certificate));
}

/** Returns the processes of pages and of the SharedWorker. */
async function renderers(browser) {
  const { processInfo } = await browser.send("SystemInfo.getProcessInfo");
  return processInfo
    .filter(({ type }) => type == "renderer")
    .map(({ id }) => id);
}

async function measure(browser) {
  const { address, count, members, senders } = given;
  const rooms = await each(senders, (n) => join(ROOM, `sender${n}`));
  const tab = await browser.open(`https://${address}/demo/index.html`);
  const call = (name, ...values) =>
    tab.evaluate(`app.${name}(...${JSON.stringify(values)})`);
  await until("the page loads", () =>
    tab.evaluate("!!globalThis.app").catch(() => false),
  );
  await until("the browser has started", async () => {
    const used = cpuClock(await renderers(browser));
    await pause(200);
    return used() < 10_000;
  });
  const join_ms = await call("join", tokenOf("reader"), ROOM, members);

  const tally = new Tally();
  const hear = tally.listener();
  const activities = {};
  async function hasAll() {
    await pause(POLL_MS);
    const seen = await call("take");
    seen.messages.forEach(hear);
    return (
      tally.isComplete() &&
      Object.entries(activities).every(
        ([user, last]) => seen.activities[user] == last,
      )
    );
  }
  async function cost(act) {
    async function talk(times) {
      await Promise.all(
        await paced(times, PER_SECOND, (n) => act(n % senders)),
      );
      await until("the page has everything", hasAll);
    }
    await talk(senders); // loads the code
    const used = cpuClock(await renderers(browser));
    await talk(count);
    return used() / count;
  }
  let changes = 0;
  return {
    browser: await browser.version(),
    join_ms,
    direct_us: await cost((n) =>
      rooms[n].send("all", tally.next(n), { keep: false }),
    ),
    kept_us: await cost((n) => rooms[n].send("all", tally.next(n))),
    activity_us: await cost((n) => {
      const activity = `line ${++changes}`;
      activities[rooms[n].user] = activity;
      return rooms[n].update({ activity });
    }),
  };
}

export async function page() {
  const browser = startBrowser();
  try {
    return await measure(browser);
  } finally {
    await browser.close();
  }
}
