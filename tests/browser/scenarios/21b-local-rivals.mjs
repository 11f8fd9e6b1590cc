// Baton without a URL, a bare Web Lock and broadcast-channel take turns, so that
// the machine's load affects all alike. Each sample has two new tabs.
import { readFileSync } from "node:fs";

import { pause, quantile } from "../lab.mjs";
import { BROADCAST_CHANNEL } from "../rivals.mjs";

const BATON = "Baton without a URL";
/* A leader stays blocked or frozen for so long. */
const STUCK_MS = 5000;
/* When figures count, page loads and polls must not compete for the cores. */
const REST_MS = 300;

/** Each defines elect(name, lead). The time to load a library doesn't count. */
const ELECTIONS = {
  [BATON]: `import { connect } from "/baton/client.js";
    const elect = async (name, lead) => (await connect()).lead(name, lead);`,
  "a bare Web Lock": `const elect = (name, lead) => navigator.locks.request(name, lead);`,
  "broadcast-channel": `import "/broadcast-channel.js";
    const elect = (name, lead) =>
      createLeaderElection(new BroadcastChannel2(name)).awaitLeadership().then(lead);`,
};

const pageOf = (query) => `<!doctype html><script type="module">
  ${ELECTIONS[query.get("election")]}
  for (const type of ["freeze", "visibilitychange"]) {
    addEventListener(type, (event) => globalThis.deaf && event.stopImmediatePropagation(), true);
  }
  globalThis.contend = (name) => new Promise((resolve) => {
    const began = performance.now();
    elect(name, (term) => {
      resolve(performance.now() - began);
      globalThis.first ??= { at: Date.now(), term };
      return new Promise(() => {});
    });
  });
</script>`;

/** Each returns when it began, and when the leader ran again. */
const EVENTS = {
  async closed(leader, next, rest) {
    const from = Date.now();
    await leader.close();
    await rest();
    await next.until("globalThis.first");
    return { from, until: Infinity };
  },
  blocked: (leader) =>
    leader.evaluate(`(() => {
      const from = Date.now();
      while (Date.now() < from + ${STUCK_MS});
      return { from, until: Date.now(), right: first.term?.right?.() };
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
      right: await leader.evaluate("first.term?.right?.()"),
    };
  },
};

let names = 0;

/** Returns the ms to the first lead, and to the next one if that came. */
async function sample(stage, site, election, event) {
  const rest = () => pause(stage.lab.measures ? REST_MS : 0);
  const open = async () => {
    const query = new URLSearchParams({ election });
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
  await next.evaluate(`${contend}, 0`);
  await rest();
  const { from, until, right } = await EVENTS[event](leader, next, rest);
  const at = await next.evaluate("globalThis.first?.at ?? 0");
  const replaced = at > 0 && at < until;
  stage.expect(
    election !== BATON || !replaced || (at >= from && !right),
    `two tabs led while one was ${event}`,
  );
  await next.close();
  if (event !== "closed") {
    await leader.close();
  }
  return {
    firstMs: Math.round(firstMs),
    nextMs: replaced ? at - from : undefined,
  };
}

export default {
  title: "for comparison: three elections inside one browser",
  async run(stage, { full }) {
    const site = await stage.site({
      files: {
        "/elect.html": pageOf,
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
    // The others never replace a stuck leader, which one sample shows.
    const stuck = full ? [...all, BATON, BATON] : [BATON];
    const turns = {
      closed: Array(full ? 15 : 1)
        .fill(all)
        .flat(),
      blocked: stuck,
      "frozen without an event": stage.lacks("freeze") ? [] : stuck,
    };
    for (const [event, elections] of Object.entries(turns)) {
      for (const election of elections) {
        const { firstMs, nextMs } = await sample(stage, site, election, event);
        add(`in one browser, ${election}: the first lead`, firstMs);
        add(`in one browser, ${election}: the leader is ${event}`, nextMs);
      }
    }
    for (const { title, samples, note } of rows.values()) {
      const times =
        samples.length &&
        `p50 ${quantile(samples, 0.5)} ms, max ${Math.max(...samples)} ms, n ${samples.length}`;
      console.log(`# ${title}: ${[times, note].filter(Boolean).join("; ")}`);
    }
    return { more: [...rows.values()] };
  },
};
