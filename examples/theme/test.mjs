import { quantile } from "../kit/site.mjs";

const shows = (page, colour) => page.until(`sample.value == "${colour}"`);
const click = (page, title) =>
  page.evaluate(`document.querySelector("[title=${title}]").click()`);

/* Notes when each colour appears. The pages' own clocks start apart by up to a
 * few ms, so this finds the moment at which the machine's clock ticks. */
const WATCH = `{
  const before = Date.now();
  while (Date.now() == before);
  const start = Date.now() - performance.now();
  globalThis.now = () => start + performance.now();
  globalThis.seen = {};
  new MutationObserver(() => (seen[sample.value] ??= now()))
    .observe(sample, { childList: true });
}`;

/** In a page: chooses n colours, and returns each with its time. */
const choose = (from, n) => `(async () => {
  const chosen = [];
  const rest = () => new Promise((done) => setTimeout(done, 60));
  for (let n = ${from}; n < ${from + n}; n++) {
    await rest();
    picker.value = "#" + (0x108060 + n).toString(16);
    chosen.push([picker.value, now()]);
    picker.dispatchEvent(new Event("input"));
  }
  await rest();
  return chosen;
})()`;

async function open({ laptop, phone }) {
  const pages = [await laptop.open(), await laptop.open(), await phone.open()];
  await Promise.all(pages.map((page) => shows(page, "#4f46e5")));
  return pages;
}

export default {
  "each colour appears in the other tab and device": async (site) => {
    const pages = await open(site);
    for (const page of pages) {
      await page.evaluate(WATCH);
    }
    // The page chooses by itself, because commands to the browser and their
    // answers would compete with what is measured.
    const chosen = [];
    for (let from = 0; from < (site.full ? 200 : 20); from += 20) {
      chosen.push(...(await pages[0].evaluate(choose(from, 20))));
      await Promise.all(pages.map((page) => shows(page, chosen.at(-1)[0])));
    }
    await site.shot(pages[2], "page");
    const median = async (page) => {
      const seen = await page.evaluate("seen");
      // A slow page may skip a colour.
      const times = chosen.map(
        ([colour, at]) => (seen[colour] ?? Infinity) - at,
      );
      return `${quantile(times, 0.5).toFixed(1)} ms`;
    };
    return `median ${await median(pages[1])} to a tab, ${await median(pages[2])} to a device`;
  },

  "a colour that was chosen offline arrives later": async (site) => {
    const [one, two, phone] = await open(site);
    site.laptop.offline();
    await click(one, "Rose");
    await shows(two, "#e11d48");
    await two.until('saving.textContent == "Saving…"');
    site.laptop.online();
    await shows(phone, "#e11d48");
    await one.until('saving.textContent == "Saved"');
    await shows(await (await site.device()).open(), "#e11d48");
  },
};
