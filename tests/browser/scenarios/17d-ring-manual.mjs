import { followManual, runShell } from "../manual.mjs";

const PAGE = "docs/build/ring.md";
const shows = (text) => `document.title == "${text}"`;

export default {
  title: "the manual's call rings one device, and then the next",
  run: async ({ lab, browser }) => {
    await followManual(lab, PAGE, async ({ said, file }) => {
      const laptop = await browser.open(`file://${file}`);
      await laptop.until(shows("Silent"));
      const phone = await browser.open(`file://${file}?phone`);
      await runShell(lab, PAGE, said);
      await phone.until(shows("Bob rings the phone"), 60_000);
      await laptop.until(shows("Silent"));
      await phone.close();
      await laptop.until(shows("Bob rings the laptop"), 60_000);
      await laptop.evaluate(`document.querySelector("button").click()`);
      await laptop.until(shows("Silent"));
      await laptop.close();
    });
    return {};
  },
};
