import { eventually } from "../lab.mjs";
import { ANSWERED, SETTLED } from "../stage.mjs";

const WINDOW_MS = 3000;
const DEVICES_OF_A_USER = 50;
const OPENING = 50;

/** Returns how many events fall into the busiest second. */
function peak(times) {
  const sorted = [...times].sort((a, b) => a - b);
  let first = 0;
  return Math.max(
    ...sorted.map((time, at) => {
      while (sorted[first] <= time - 1000) {
        first++;
      }
      return at - first + 1;
    }),
  );
}

/** Opens tabs in two browser profiles. */
async function openPages(stage, relays, number) {
  const pages = [];
  for (const device of ["browser-1", "browser-2"]) {
    const context = await stage.browser.newContext();
    for (let tab = 0; tab < number / 2; tab++) {
      const page = await stage.open({
        device,
        tab: `tab-${tab}`,
        context,
        relays: relays.map(({ url }) => url).join(),
        every: 1e9,
      });
      pages.push(page);
    }
  }
  return pages;
}

/**
 * Connects devices without a browser, half of them to each relay, as many as
 * one process can run. ./dev bench relay runs 10,000 of them.
 */
async function openClients({ lab, user }, relays, number) {
  const clients = [];
  while (clients.length < number) {
    const opened = Array.from({ length: OPENING }, (_, at) => {
      const device = clients.length + at;
      let tries = device;
      return lab.client({
        user: `${user}-${Math.floor(device / DEVICES_OF_A_USER)}`,
        device: `d${device}`,
        route: () => relays[tries++ % relays.length].url,
      });
    });
    clients.push(...(await Promise.all(opened)));
  }
  return clients;
}

/**
 * Restarts the relay. Returns the ms until each of its clients has reconnected
 * to either relay.
 */
async function restart(relay, clients) {
  const away = new Set(
    clients.filter(({ debug }) => debug.snapshot().status.relay === relay.name),
  );
  const back = [];
  const from = Date.now();
  const ends = [...away].map((client) => {
    let left = false;
    return client.on("status", ({ state }) => {
      left ||= state !== "online";
      if (left && state === "online" && away.delete(client)) {
        back.push(Date.now() - from);
      }
    });
  });
  await relay.restart();
  await eventually(
    () =>
      `all are back; of ${ends.length} are away: ${[...away].map(({ device, debug }) => `${device} ${JSON.stringify(debug.snapshot().status)}`)}`,
    () => away.size === 0,
    60000,
  );
  ends.forEach((end) => end());
  return back;
}

/** Expects the page to be connected with its old session. */
async function goesOn(page, expect) {
  expect(await page.evaluate(ANSWERED), `no relay answers ${page.lane}`);
  const session = await page.evaluate(SETTLED);
  expect(
    session === page.session,
    `${page.lane} has session ${session}, and had ${page.session}`,
  );
}

export default {
  title: `each relay restarts, with a window of ${WINDOW_MS / 1000} s: a device reconnects`,
  bound: WINDOW_MS + 2000,
  run: async (stage, { full }) => {
    const { lab, expect } = stage;
    const settings = { "drain-ms": WINDOW_MS, "connects-per-second": 0 };
    const relays = [await lab.relay(settings), await lab.relay(settings)];
    stage.use("awake");
    const pages = await openPages(stage, relays, full ? 100 : 6);
    for (const page of pages) {
      await page.until(SETTLED);
      page.session = await page.evaluate(SETTLED);
    }
    const clients = await openClients(stage, relays, full ? 400 : 100);
    const term = await lab.raftTerm();
    const samples = [];
    for (const relay of relays) {
      const back = await restart(relay, clients);
      const crowd = (peak(back) / back.length) * (WINDOW_MS / 1000);
      expect(
        !full || crowd <= 1.5,
        `${crowd.toFixed(1)} times the average connected in the busiest second`,
      );
      samples.push(...back);
      await Promise.all(pages.map((page) => goesOn(page, expect)));
    }
    expect((await lab.raftTerm()) === term, "the cluster had an election");
    await Promise.all(clients.map((client) => client.close()));
    return { samples };
  },
};
