import { followManual } from "../manual.mjs";

const shows = (tag, text) =>
  `document.querySelector("${tag}")?.textContent.trim() == "${text}"`;

export default {
  title: "the manual's room of two users",
  run: async ({ lab, browser }) => {
    await followManual(lab, "docs/build/rooms.md", async ({ url }) => {
      const alice = await browser.open(`${url}/?alice`);
      const bob = await browser.open(`${url}/?bob`);
      await alice.until(shows("h1", "alice and bob"));
      await bob.until(shows("h1", "alice and bob"));
      await bob.evaluate(`{
        const input = document.querySelector("input");
        input.value = "hello";
        input.dispatchEvent(new Event("change"));
      }`);
      await alice.until(shows("pre", "bob: hello"));
    });
    return {};
  },
};
