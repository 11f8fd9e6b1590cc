import { eventually, pause } from "../lab.mjs";
import { SETTLED } from "../stage.mjs";

const TICKS_MAX = 5;
/* A one-second timer that is this late is throttled. */
const HELD_BACK_MS = 4000;

/** Waits until the browser throttles the page's timers. */
async function slowed(page) {
  let ticks = 0;
  let since = Date.now();
  await eventually(
    "the hidden page is throttled",
    async () => {
      const now = await page.evaluate("ticks");
      since = now === ticks ? since : Date.now();
      ticks = now;
      await pause(200);
      return Date.now() - since > HELD_BACK_MS;
    },
    120000,
  );
}

/* Chromium throttles a hidden page's timers to one a minute. By default it
 * starts after a minute or more, here after ten seconds. */
export default {
  waits: true,
  long: true,
  needs: "throttled",
  title: "a leading tab that is hidden for long: round trip to the relay",
  bound: 50,
  run: async (stage, { full }) => {
    const hiddenFor = full ? 180000 : 8000;
    stage.use("throttled");
    // Frequent network traffic would prevent throttling, so the page writes
    // only once.
    const page = await stage.open({
      tab: "only",
      device: "hidden",
      wired: true,
      every: 1e9,
    });
    await page.until(SETTLED);
    const { epoch } = await stage.nextTerm(0);
    await page.evaluate(
      "globalThis.ticks = 0; setInterval(() => ticks++, 1000)",
    );
    const other = await stage.browser.open("about:blank");
    await other.activate();
    await page.until("document.hidden");
    await slowed(page);
    const before = await page.evaluate("ticks");
    const samples = [];
    const end = Date.now() + hiddenFor;
    while (Date.now() < end) {
      samples.push(Math.round(await page.evaluate("demo.baton.debug.ping()")));
      await pause(full ? 1000 : 400);
    }
    const ticks = (await page.evaluate("ticks")) - before;
    stage.expect(
      ticks <= TICKS_MAX,
      `${ticks} ticks: the page isn't throttled`,
    );
    const { made } = await stage.lab.ask("wires?device=hidden");
    stage.expect(made === 1, `it connected ${made} times`);
    const over = await page.evaluate(
      'demo.seen.filter(({ what }) => what === "over").length',
    );
    stage.expect(over === 0, `it stopped leading ${over} times`);
    const { terms } = await stage.count();
    stage.expect(
      terms.length === 1 && terms[0].epoch === epoch,
      `${terms.length} epochs instead of one`,
    );
    return { samples };
  },
};
