import { followManual } from "../manual.mjs";

const shows = (text) => `document.body?.textContent.startsWith("${text}")`;

async function handOver({ browser }, url) {
  const first = await browser.open(url);
  await first.until(shows("This tab leads"));
  const second = await browser.open(url);
  await second.until(shows("This tab follows"));
  await first.close();
  await second.until(shows("This tab leads"));
  await second.close();
}

export default {
  title: "the first steps of the manual: the next tab leads",
  run: async (stage) => {
    const page = "docs/build/web.md";
    await followManual(stage.lab, page, async ({ said, file, html }) => {
      stage.expect(said.includes(html), `baton dev prints other lines`);
      const site = await stage.site({ files: { "/hello.html": html } });
      await handOver(stage, `file://${file}`);
      await handOver(stage, `${site.otherOrigin}/hello.html`);
    });
    return {};
  },
};
