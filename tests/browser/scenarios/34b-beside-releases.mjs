// A tab of an earlier release beside one of today, in one browser. Each has its
// own worker and connection, but they are one device.
import { STORED } from "../app.mjs";
import { eventually } from "../lab.mjs";
import { forAll, PREFS, SESSION, startReleases, TODAY } from "../releases.mjs";

const CLOSED = 'baton.debug.snapshot().status.state == "closed"';
const LEAD = `void (globalThis.stopLeading = baton.lead("device", (term) => void (globalThis.term = term)))`;
const LEADS = "globalThis.term?.signal.aborted === false";

/** The first tab names the device, leads first, and signs out if both can. */
const PAIRS = [
  [TODAY, "0.1.0"],
  [TODAY, "0.3.0"],
  [TODAY, "0.4.0"],
  ["0.4.0", TODAY],
  [TODAY, "0.5.0"],
  ["0.5.0", TODAY],
];

/**
 * @typedef {import("../driver.mjs").Page} Page
 * @typedef {(what: string, got: unknown, wanted: unknown) => void} Same
 */

/** @type {(same: Same, pages: Page[]) => Promise<void>} */
async function leadInTurn(same, [first, second]) {
  await second.evaluate(LEAD);
  await second.evaluate("baton.debug.ping()");
  const epochs = () =>
    Promise.all(
      [first, second].map((page) => page.evaluate(`${LEADS} && term.epoch`)),
    );
  // The baton may pass between the two looks, so only a lasting pair counts.
  const held = await eventually("exactly one tab leads", async () => {
    const seen = await epochs();
    return seen.filter(Boolean).length == 1 && seen;
  });
  const [leader, other] = held[0] ? [first, second] : [second, first];
  await leader.evaluate("void stopLeading()");
  await other.until(`${LEADS} && term.epoch > ${held[0] || held[1]}`);
  same("the former leader", await leader.evaluate(LEADS), false);
}

/** @type {(same: Same, from: Page, to: Page, hasState: boolean) => Promise<void>} */
async function share(same, from, to, hasState) {
  const tab = await from.evaluate("baton.tab");
  await from.evaluate(
    'Promise.all([1, 2, 3].map((n) => baton.send("all", n)))',
  );
  await to.until("heard.includes(3)");
  if (hasState) {
    await from.evaluate(`${PREFS}.set("private", baton.tab)`);
    await to.until(`${PREFS}.get("private") == "${tab}"`);
  }
  same("messages", await to.evaluate("heard"), [1, 2, 3]);
}

export default {
  title: "tabs of earlier releases work beside today's",
  /** @param {import("../stage.mjs").Stage} stage */
  run: async (stage) => {
    const app = await startReleases(stage);
    const cases = PAIRS.map((pair) => ({ name: pair.join("-"), pair }));
    await forAll(cases, async ({ name, pair }) => {
      const same = (what, ...values) => app.same(`${name}: ${what}`, ...values);
      const user = `${stage.user}-${name}`;
      const context = await stage.browser.newContext();
      const open = async (folder) => {
        const page = await app.load(folder, { context });
        await page.evaluate(`${app.start(user)}.then(listen)`);
        await page.until(SESSION);
        return page;
      };
      const first = await open(pair[0]);
      await first.evaluate(LEAD);
      await first.until(LEADS);
      const second = await open(pair[1]);
      const both = (code) =>
        Promise.all([first, second].map((page) => page.evaluate(code)));
      same("the device", ...(await both("baton.device")));
      await leadInTurn(same, [first, second]);
      await share(same, first, second, !pair.includes("0.1.0"));
      await share(same, second, first, !pair.includes("0.1.0"));
      same("errors", await both("errors"), [[], []]);
      if (pair.includes("0.4.0") || pair.includes("0.5.0")) {
        await first.evaluate("baton.signOut()");
        await second.until(CLOSED);
        let left;
        await eventually(
          () => `the user's data are gone from ${left}`,
          async () =>
            !(left = await first.evaluate(STORED)).includes("private") &&
            !left.includes(user),
        );
      }
    });
    return {};
  },
};
