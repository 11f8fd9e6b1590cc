import { eventually } from "../lab.mjs";
import { SETTLED } from "../stage.mjs";

const NAMESPACE = "weights";
/* The time to prepare. A tab that starts only after the grant would leave a
 * gap of this length. */
const WARM_MS = 500;
const FULL = { battery: 100, charging: true };
const EMPTY = { battery: 5, charging: false };
const DEVICES = {
  phone: { kind: "phone", network: "3g", ...FULL },
  // Missing values neither help nor hurt.
  silent: { kind: "laptop", network: null, battery: null, charging: null },
  laptop: { kind: "laptop", network: "4g", ...FULL },
  desktop: { kind: "desktop", network: "ethernet", ...FULL },
};

async function leads(stage, page) {
  return eventually(`${page.lane} leads`, async () => {
    const { terms } = await stage.count();
    const last = terms.at(-1);
    return last?.writer === page.lane && last;
  });
}

const last = (page, what) =>
  page.evaluate(`demo.seen.findLast((one) => one.what === "${what}")?.at ?? 0`);

/**
 * Returns the ms between two leaders. Warm code must be ready before the old
 * leader stops.
 */
async function gap(stage, before, after) {
  const over = await last(before, "over");
  const ready = await last(after, "ready");
  stage.expect(
    ready <= over,
    `${after.lane} wasn't ready when the old leader stopped`,
  );
  return (await last(after, "leads")) - over;
}

const tell = (page, capabilities) =>
  page.evaluate(`demo.baton.update(${JSON.stringify(capabilities)})`);

async function openAll(stage, more) {
  const pages = {};
  for (const [device, capabilities] of Object.entries(DEVICES)) {
    pages[device] = await stage.open({
      device,
      tab: "only",
      context: await stage.browser.newContext(),
      token: `ns=${NAMESPACE}`,
      options: { capabilities },
      ...more,
    });
    await pages[device].until(SETTLED);
  }
  await leads(stage, pages.desktop);
  return pages;
}

/**
 * Measures the ms without a leader, whenever the desktop's battery gets empty
 * or full.
 */
async function handOver(stage, { desktop, laptop }, times) {
  const samples = [];
  for (let time = 0; time < times; time++) {
    await tell(desktop, EMPTY);
    await leads(stage, laptop);
    samples.push(await gap(stage, desktop, laptop));
    await tell(desktop, FULL);
    await leads(stage, desktop);
    samples.push(await gap(stage, laptop, desktop));
  }
  return samples;
}

export default {
  title: "hand-off to a better device: time without a leader",
  bound: 100,
  run: async (stage, { full }) => {
    // The baton follows the weights at once.
    await stage.lab.policy(NAMESPACE, { min_tenure_ms: 100, breaker_moves: 0 });
    stage.use("awake");
    const pages = await openAll(stage);
    const samples = await handOver(stage, pages, full ? 50 : 3);
    await tell(pages.laptop, EMPTY);
    await tell(pages.desktop, { network: "3g", ...EMPTY });
    await leads(stage, pages.silent);

    const there = stage.as(`${stage.user}-warm`);
    const warm = await openAll(there, { warm: WARM_MS });
    const title = `the same, if the next tab prepares for ${WARM_MS} ms (warm)`;
    return {
      samples,
      more: [
        {
          title,
          samples: await handOver(there, warm, full ? 25 : 2),
          bound: 100,
        },
      ],
    };
  },
};
