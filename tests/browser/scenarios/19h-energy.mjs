import { eventually, pause } from "../lab.mjs";
import { SETTLED } from "../stage.mjs";

/* A hidden follower gives its locks up within this time. */
const DOZE_MS = 60000;
/* The page records it, because a frozen page still evaluates for the driver. */
const WATCH = `document.addEventListener("freeze", () => (demo.frozen = true))`;

/** Opens a leader, a backup and a tab without a role. */
async function openTabs(stage, transport) {
  const pages = [];
  for (const tab of ["one", "two", "three"]) {
    const options = { transports: [transport] };
    const page = await stage.open({ device: transport, tab, options });
    await page.until(SETTLED);
    await page.evaluate(WATCH);
    await stage.nextTerm(0);
    pages.push(page);
  }
  return pages;
}

/** The follower freezes, and returns after the leader's process has died. */
async function freezes(stage, pages) {
  const { epoch, terms } = await stage.count();
  const frozen = await eventually(
    `a tab of ${pages[0].lane} is frozen`,
    async () => {
      await pause(200);
      for (const page of pages) {
        if (await page.evaluate("demo.frozen")) {
          return page;
        }
      }
    },
    DOZE_MS,
  );
  stage.expect((await stage.count()).epoch === epoch, "the leader changed");
  pages.find(({ lane }) => lane === terms.at(-1).writer).kill();
  await stage.nextTerm(epoch);
  await frozen.activate();
  await frozen.until(SETTLED);
}

/* Chromium's own policy decides here. It spares every page that holds a Web
 * Lock or waits for one. */
export default {
  waits: true,
  needs: "freezesSoon",
  title: "the browser may freeze hidden tabs that have no role",
  run: async (stage) => {
    stage.use("freezesSoon");
    const devices = [];
    for (const transport of ["worker", "tab"]) {
      const there = stage.as(`${stage.user}-${transport}`);
      devices.push([there, await openTabs(there, transport)]);
    }
    await (await stage.browser.open("about:blank")).activate();
    await Promise.all(devices.map((device) => freezes(...device)));
    return {};
  },
};
