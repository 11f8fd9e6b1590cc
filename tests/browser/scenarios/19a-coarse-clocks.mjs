import { SETTLED } from "../stage.mjs";

const PINGS = 4;
const STEP_MIN_MS = 16;

/* Reads the library's clock in every task until the relay has pinged a few
 * times. Returns the smallest step of the page's clock. */
const BUSY = `new Promise((done) => {
  const pings = () => demo.baton.debug.snapshot().pings;
  const end = pings() + ${PINGS};
  let last = performance.now();
  let step = Infinity;
  const timer = setInterval(() => {
    const now = performance.now();
    step = now > last ? Math.min(step, now - last) : step;
    last = now;
    if (pings() >= end) {
      clearInterval(timer);
      done(step);
    }
  });
})`;

export default {
  waits: true,
  needs: "coarseClocks",
  title: "with resistFingerprinting, a term lasts",
  run: async (stage) => {
    stage.use("coarseClocks");
    const page = await stage.open({ tab: "only", every: 1e9 });
    await page.until(SETTLED);
    await stage.nextTerm(0);
    const step = await page.evaluate(BUSY);
    stage.expect(step >= STEP_MIN_MS, `the clock has steps of ${step} ms`);
    const over = await page.evaluate(
      'demo.seen.filter(({ what }) => what === "over").length',
    );
    stage.expect(over === 0, `it stopped leading ${over} times`);
    return {};
  },
};
