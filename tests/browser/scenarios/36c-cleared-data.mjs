// After Clear-Site-Data, Chromium gives new pages other Web Locks than older pages
// and their worker have. With the option `device`, they still find each other.
import { startApp } from "../app.mjs";
import { eventually } from "../lab.mjs";

const TRANSPORT = "baton.debug.snapshot().status.transport";

export default {
  title: "tabs with a relay work beside those from before Clear-Site-Data",
  needs: "freeze",
  /** @param {import("../stage.mjs").Stage} stage */
  run: async (stage) => {
    const { site, open } = await startApp(stage);
    for (const way of ["worker", "tab"]) {
      const options = { device: way, transports: [way] };
      const old = await open(options);
      site.headers["Clear-Site-Data"] = '"storage"';
      await old.evaluate('fetch("/app.html").then(() => true)');
      delete site.headers["Clear-Site-Data"];
      const pages = [old, await open(options), await open(options)];
      await eventually(`${way}: old and new tabs have parted`, async () => {
        const [first, ...others] = await Promise.all(
          pages.map((page) => page.evaluate(`${TRANSPORT} == "${way}"`)),
        );
        return !first || !others.includes(true);
      });
      for (const [at, page] of pages.entries()) {
        await page.evaluate(`baton.state("doc").set("${way}-${at}", true)`);
      }
      for (const page of pages) {
        await page.until(`baton.state("doc").get("${way}-2")`);
        await page.until(`baton.debug.snapshot().devices.some(
          ({ device, tabs }) => device == "${way}" && tabs == 3)`);
      }
      await Promise.all(pages.map((page) => page.close()));
    }
    return {};
  },
};
