import { followManual } from "../manual.mjs";

export default {
  title: "the first steps of the manual: the next tab leads",
  run: async (stage) => {
    await followManual(stage.lab, "docs/build/web.md", async (url) => {
      const leads = `/leads/.test(document.querySelector("h1")?.textContent)`;
      const first = await stage.browser.open(url);
      await first.until(leads);
      const second = await stage.browser.open(url);
      await second.until(`document.querySelector("h1")`);
      await first.close();
      await second.until(leads);
    });
    return {};
  },
};
