// Baton without a URL, a bare Web Lock and broadcast-channel take turns, so that
// the machine's load affects all alike. Each sample has two new tabs.
//
// A succession counts from the command to close the tab. broadcast-channel resigns
// at `beforeunload`, although the page may yet stay. Baton resigns at `pagehide`,
// and a bare lock passes on when the browser has destroyed the page.
import { readFileSync } from "node:fs";

import { pause, quantile } from "../lab.mjs";
import { BROADCAST_CHANNEL } from "../rivals.mjs";

const BATON = "Baton without a URL";
/* A leader stays blocked or frozen for so long. */
const STUCK_MS = 3500;
const GIVE_UP_MS = 20000;
/* With --full, no further round of closes begins after this time. */
const ROUNDS_MS = 40000;
/* When figures count, page loads and polls must not compete for the cores. */
const REST_MS = 300;

/** Each `elect` takes a name and a function. The time to load a library doesn't count. */
const ELECTIONS = {
  [BATON]: {
    load: `import { connect } from "/baton/client.js";`,
    elect: `async (name, lead) => (await connect()).lead(name, lead)`,
  },
  "a bare Web Lock": {
    elect: `(name, lead) => navigator.locks.request(name, lead)`,
  },
  "broadcast-channel": {
    load: `import "/broadcast-channel.js";`,
    elect: `(name, lead) =>
      createLeaderElection(new BroadcastChannel2(name)).awaitLeadership().then(lead)`,
  },
};

const pageOf = (elections) => `<!doctype html><script type="module">
  ${elections.map((one) => ELECTIONS[one].load).join("")}
  const elects = [${elections.map((one) => ELECTIONS[one].elect)}];
  for (const type of ["freeze", "visibilitychange"]) {
    addEventListener(type, (event) => globalThis.deaf && event.stopImmediatePropagation(), true);
  }
  const terms = [];
  globalThis.ledAt = elects.map(() => 0);
  globalThis.hasRight = () => terms.some((term) => term?.right?.());
  globalThis.contend = (name) => Promise.all(elects.map((elect, i) => new Promise((resolve) => {
    const began = performance.now();
    elect(name, (term) => {
      resolve(performance.now() - began);
      ledAt[i] ||= Date.now();
      terms[i] ??= term;
      return new Promise(() => {});
    });
  })));
</script>`;

/** Each returns when it began, and when the leader ran again. */
const EVENTS = {
  async closed(leader, next) {
    const from = Date.now();
    await leader.close();
    await next.evaluate(`new Promise((resolve, reject) => {
      leads.then(resolve);
      setTimeout(reject, ${GIVE_UP_MS}, new Error("no tab led after a close"));
    })`);
    return { from, until: Infinity };
  },
  blocked: (leader) =>
    leader.evaluate(`(() => {
      const from = Date.now();
      while (Date.now() < from + ${STUCK_MS});
      return { from, until: Date.now(), right: hasRight() };
    })()`),
  async "frozen without an event"(leader) {
    await leader.evaluate("globalThis.deaf = true");
    const from = Date.now();
    await leader.freeze();
    await pause(STUCK_MS);
    const until = Date.now();
    await leader.resume();
    return {
      from,
      until,
      right: await leader.evaluate("hasRight()"),
    };
  },
};

let names = 0;

/** Returns for each election the ms to the first lead, and to the next one if that came. */
async function sample(stage, site, elections, event) {
  const rest = () => pause(stage.lab.measures ? REST_MS : 0);
  const open = async () => {
    const query = new URLSearchParams({ elections });
    const page = await stage.browser.open(`${site.origin}/elect.html?${query}`);
    await page.until("globalThis.contend");
    return page;
  };
  const contend = `contend("role-${++names}")`;
  // The leader opens last, because Baton prefers the visible tab.
  const next = await open();
  const leader = await open();
  await rest();
  const firstMs = await leader.evaluate(contend);
  await next.evaluate(`globalThis.leads = ${contend}, 0`);
  await rest();
  const { from, until, right } = await EVENTS[event](leader, next);
  const ledAt = await next.evaluate("ledAt");
  await next.close();
  if (event !== "closed") {
    await leader.close();
  }
  return elections.map((election, i) => {
    const at = ledAt[i];
    const replaced = at > 0 && at < until;
    stage.expect(
      election !== BATON || !replaced || (at >= from && !right),
      `two tabs led while one was ${event}`,
    );
    return {
      election,
      firstMs: Math.round(firstMs[i]),
      nextMs: replaced ? at - from : undefined,
    };
  });
}

export default {
  title: "for comparison: three elections inside one browser",
  async run(stage, { full }) {
    const site = await stage.site({
      files: {
        "/elect.html": (query) => pageOf(query.get("elections").split(",")),
        "/broadcast-channel.js": readFileSync(BROADCAST_CHANNEL),
      },
    });
    const rows = new Map();
    const add = (title, ms) => {
      const row = rows.get(title) ?? { title, samples: [] };
      rows.set(title, row);
      if (ms === undefined) {
        row.note = `no other tab led within ${STUCK_MS / 1000} s`;
      } else {
        row.samples.push(ms);
      }
    };
    const all = Object.keys(ELECTIONS);
    const measure = async (elections, event) => {
      for (const one of await sample(stage, site, elections, event)) {
        const title = `in one browser, ${one.election}`;
        if (elections.length === 1) {
          add(`${title}: the first lead`, one.firstMs);
        }
        add(`${title}: the leader is ${event}`, one.nextMs);
      }
    };
    // These take seconds, so the elections share their tabs. They come first, so
    // that no election pays for the browser's start.
    for (let i = 0; i < (full ? 2 : 1); i++) {
      await measure(all, "blocked");
      if (!stage.lacks("freeze")) {
        await measure(all, "frozen without an event");
      }
    }
    const end = Date.now() + ROUNDS_MS;
    do {
      for (const election of all) {
        await measure([election], "closed");
      }
      all.reverse(); // a sample may pay for the end of the one before
    } while (full && Date.now() < end);
    for (const { title, samples, note } of rows.values()) {
      const times =
        samples.length &&
        `p50 ${quantile(samples, 0.5)} ms, max ${Math.max(...samples)} ms, n ${samples.length}`;
      console.log(`# ${title}: ${[times, note].filter(Boolean).join("; ")}`);
    }
    return { more: [...rows.values()] };
  },
};
