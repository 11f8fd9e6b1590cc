// Pages of earlier releases stay open while their library is replaced. Only then
// do they load its parts, and start its worker.
import { ONLINE } from "../app.mjs";
import { forAll, PREFS, SESSION, startReleases } from "../releases.mjs";
import { join } from "../rooms.mjs";

/** The releases with rooms, device keys and encryption. */
const SINCE_ROOMS = ["0.4.0", "0.5.0"];
const QUEUE = { queue: "indexeddb" };
const TRANSPORT = "baton.debug.snapshot().status.transport";
/** @type {(scope: string, options?: object) => string} */
const lead = (scope, options = {}) =>
  `void baton.lead("${scope}", () => void (globalThis["leads_${scope}"] = true), ${JSON.stringify(options)})`;

/**
 * @typedef {Awaited<ReturnType<typeof startReleases>>} App
 * @typedef {import("../driver.mjs").Page} Page
 * @typedef {{name: string, user: string, early: Page, late: Page}} Release
 *   `early` connects before the upgrade, and `late` after it
 */

/** @type {(app: App, release: Release) => Promise<void>} */
async function connectLate({ start, same }, { name, user, early, late }) {
  const own = SINCE_ROOMS.includes(name) && {
    deviceKey: true,
    encrypt: Array(32).fill(7),
  };
  for (const [transport, options] of [
    ["tab", own],
    ["worker", QUEUE],
  ]) {
    await late.evaluate("globalThis.baton?.close()");
    await late.evaluate(
      start(user, { ...options, device: transport, transports: [transport] }),
    );
    await late.until(SESSION);
    same(`${name}: transport`, await late.evaluate(TRANSPORT), transport);
  }
  await early.until(ONLINE);
  await early.evaluate("listen()");
  await late.evaluate("listen()");
}

/** @type {(app: App, release: Release) => Promise<void>} */
async function firstCalls({ same }, { name, user, early, late }) {
  await early.until(
    "baton.debug.snapshot().devices.some(({ device }) => device == 'worker')",
  );
  await early.evaluate('baton.send("all", "first")');
  await late.until('heard.includes("first")');
  await late.evaluate(`import("/${name}/panel.js").then(() => {
    globalThis.panel = document.body.appendChild(document.createElement("baton-panel"));
    panel.baton = baton;
  })`);
  await late.until("panel.shadowRoot.querySelector('summary').textContent");
  if (name == "0.1.0") {
    return;
  }
  await early.evaluate(`${PREFS}.set("theme", "dark")`);
  await late.until(`${PREFS}.get("theme") == "dark"`);
  await late.evaluate("void baton.respond((n) => n + 1)");
  await late.evaluate(lead("device", { local: true }));
  await early.evaluate(lead("uploads", { slots: 2 }));
  await late.until("leads_device");
  await early.until("leads_uploads");
  const request = 'baton.request({ device: "worker" }, 1)';
  same(`${name}: an answer`, await early.evaluate(request), 2);
  if (SINCE_ROOMS.includes(name)) {
    await early.evaluate(join(user));
    await late.evaluate(join(user));
    await early.evaluate('room.state("board").set("colour", "red")');
    await late.until('room.state("board").get("colour") == "red"');
  }
}

export default {
  title: "open pages of earlier releases outlive an upgrade",
  /** @param {import("../stage.mjs").Stage} stage */
  run: async (stage) => {
    const app = await startReleases(stage);
    const releases = ["0.1.0", "0.3.0", ...SINCE_ROOMS].map((name) => ({
      name,
      user: `${stage.user}-${name}`,
    }));
    await forAll(releases, async (one) => {
      one.early = await app.load(one.name);
      one.late = await app.load(one.name);
      await one.early.evaluate(app.start(one.user, { device: "early" }));
      await one.early.until(SESSION);
    });
    app.upgrade();
    await forAll(releases, async (one) => {
      await connectLate(app, one);
      await firstCalls(app, one);
    });
    await app.relay.restart(() =>
      forAll(releases, async ({ late }) => {
        await late.until(`!(${ONLINE})`);
        await late.evaluate('baton.send({ tab: baton.tab }, "queued")');
      }),
    );
    await forAll(releases, async ({ name, early, late }) => {
      await late.until('heard.includes("queued")');
      for (const page of [early, late]) {
        app.same(`${name}: errors`, await page.evaluate("errors"), []);
      }
    });
    return {};
  },
};
