// Other ways to elect a tab, in the same browser with the same page, events and
// counter. They have no epochs, so the time replaces them.
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";

import { succession } from "./succession.mjs";

const GIVE_UP_MS = 10000;
export const BROADCAST_CHANNEL = createRequire(import.meta.url)
  .resolve("broadcast-channel")
  .replace(/dist\/.*/, "dist/lib/browser.min.js");

/* The leading page does the same work as with Baton, but no signal ever ends
 * it. */
const LEAD = `demo.leadUser({
  epoch: Date.now(),
  signal: new AbortController().signal,
})`;

const ELECTIONS = {
  "broadcast-channel": (name) => `${readFileSync(BROADCAST_CHANNEL, "utf8")};
    const channel = new BroadcastChannel2("${name}");
    void createLeaderElection(channel).awaitLeadership().then(() => ${LEAD});`,
  "Web Locks": (name) =>
    `void navigator.locks.request("${name}", () => ${LEAD});`,
};

const EVENTS = [
  { title: "closed", leave: (page) => page.close() },
  {
    title: "killed",
    leave: (page) => page.kill(),
    after: (page) => void page.close(),
  },
  {
    title: "frozen",
    needs: "freeze",
    before: (_leader, another) => another.activate(),
    leave: (page) => page.freeze(),
    after: (page) => void page.close(),
    times: 1,
  },
];

/** @param {string} name of ELECTIONS */
export async function rival(stage, name, { times }) {
  const more = [];
  for (const event of EVENTS.filter(({ needs }) => !stage.lacks(needs))) {
    const there = stage.as(`${stage.user}-${event.title}`);
    const row = { title: `${name}: the leading tab is ${event.title}` };
    let frozen;
    try {
      const { samples } = await succession(there, {
        times,
        ms: GIVE_UP_MS,
        next: () => true,
        open: async (tab) => {
          const page = await there.open({ tab, relays: "" });
          await page.until("globalThis.demo");
          await page.evaluate(`${ELECTIONS[name](there.user)} 0`);
          return page;
        },
        ...event,
        leave: async (page) => {
          await event.leave(page);
          frozen = event.title === "frozen" && page;
        },
      });
      more.push({ ...row, samples });
    } catch (error) {
      if (!frozen) {
        throw error;
      }
      // The other tabs were ready to lead.
      const { epoch } = (await there.count()).terms.at(-1);
      await frozen.close();
      await there.nextTerm(epoch);
      more.push({ ...row, samples: [], note: "no other tab led within 10 s" });
    }
  }
  return { more };
}
