import { SETTLED } from "../stage.mjs";

/* A hidden follower gives its lock back within this time. */
const DOZE_MS = 90000;
/* The page records it, because a frozen page still evaluates for the driver. */
const WATCH = `document.addEventListener("freeze", () => (demo.frozen = true))`;

/* Chromium's own policy decides here, which spares every page that holds a Web
 * Lock. */
export default {
  waits: true,
  needs: "freezesSoon",
  title: "the browser may freeze hidden tabs that have no role",
  run: async (stage) => {
    stage.use("freezesSoon");
    const pages = [];
    for (const tab of ["one", "two", "three", "four"]) {
      const page = await stage.open({ tab });
      await page.until(SETTLED);
      await page.evaluate(WATCH);
      await stage.nextTerm(0);
      pages.push(page);
    }
    const { epoch } = await stage.count();
    await (await stage.browser.open("about:blank")).activate();
    await pages[2].until("demo.frozen", DOZE_MS);
    stage.expect((await stage.count()).epoch === epoch, "the leader changed");
    await pages[2].activate();
    await pages[2].until(SETTLED);
    return {};
  },
};
