/* The election with missing, refused or split Web Locks. All times are simulated. */
import assert from "node:assert/strict";

import type { BatonError } from "../../src/types.js";
import { staged, type Page, type Stage } from "./stage.js";

const HIDDEN = { hidden: true };

const leaders = ({ terms }: Stage): Page[] =>
  terms.flatMap(({ page, term }) =>
    page.tab.state == "running" && term.right() ? page : [],
  );
const statuses = ({ errors }: Page) =>
  errors.map((error) => (error as BatonError).status);

const ENDS: Record<string, [(page: Page) => unknown, number, unknown]> = {
  closes: [({ tab }) => tab.close(), 300, 1],
  freezes: [({ tab }) => tab.freeze(Infinity, false), 300, 1],
  crashes: [({ tab }) => tab.crash(), 3000, undefined],
  hangs: [({ tab }) => tab.pause(), 3000, undefined],
};
for (const [name, [end, ms, state]] of Object.entries(ENDS)) {
  staged(
    `without Web Locks, a tab succeeds one that ${name}`,
    async (stage) => {
      stage.hasLocks = false;
      const [first, second] = await stage.candidates(HIDDEN, HIDDEN);
      await stage.pass(stage.scheduler.random.between(500, 3000));
      assert.deepEqual(leaders(stage), [first]);
      stage.last.term.state = 1;
      end(first);
      await stage.pass(ms);
      assert.deepEqual(leaders(stage), [second]);
      assert.equal(stage.last.state, state);
    },
  );
}

staged(
  "without Web Locks, a crowd on a slow disk replaces a closed leader in time",
  async (stage) => {
    stage.hasLocks = false;
    Object.assign(stage.browser.disk, { commitMs: 25 });
    await stage.candidates(...Array.from({ length: 12 }, () => HIDDEN));
    await stage.pass(10_000);
    for (let i = 0; i < 3; i++) {
      leaders(stage)[0].tab.close();
      await stage.pass(3000);
      assert.equal(leaders(stage).length, 1);
    }
  },
  5,
);

staged(
  "without Web Locks, only a crashed tab's locks expire",
  async (stage) => {
    stage.hasLocks = false;
    const [leader] = await stage.candidates({});
    const [idle, crashed] = [stage.open(HIDDEN), stage.open(HIDDEN)];
    await stage.pass(500);
    crashed.tab.crash();
    await stage.pass(250_000);
    assert.deepEqual(
      leader.tabs
        .tabs()
        .map(({ tab }) => tab)
        .sort(),
      [leader.tab.name, idle.tab.name],
    );
    assert.equal(stage.terms.length, 1);
  },
  1,
);

staged(
  "without Web Locks, the tabs elect again after a stall",
  async (stage) => {
    stage.hasLocks = false;
    const pages = await stage.candidates({}, HIDDEN);
    stage.browser.disk.busyUntil = stage.scheduler.now + 20_000;
    await stage.pass(15_000);
    assert.deepEqual(leaders(stage), []);
    assert.ok(pages.every(({ tabs }) => /doesn't answer/.test(tabs.trouble)));
    await stage.pass(15_000);
    assert.equal(leaders(stage).length, 1);
    assert.ok(pages.every(({ tabs, gaps }) => !tabs.trouble && gaps.length));
  },
);

staged(
  "a page that can't elect says so once, and never leads",
  async (stage) => {
    const refuse = () => Promise.reject(new DOMException("", "SecurityError"));
    for (const globals of [
      { navigator: {}, BroadcastChannel: undefined },
      { navigator: { locks: { request: refuse, query: refuse } } },
    ]) {
      const [page] = await stage.candidates({ globals });
      await stage.pass(10_000);
      assert.deepEqual(statuses(page), ["UNSUPPORTED"]);
      assert.ok(page.tabs.trouble);
    }
    assert.equal(stage.terms.length, 0);
  },
);

for (const ms of [100, 1500]) {
  staged(
    `a tab that opens ${ms} ms after the site's data is cleared joins the others`,
    async (stage) => {
      const pages = await stage.candidates(HIDDEN, HIDDEN, HIDDEN);
      stage.last.term.state = 1;
      stage.browser.replaceLockManager();
      await stage.pass(ms);
      pages.push(...(await stage.candidates(HIDDEN)));
      await stage.pass(5000);
      assert.equal(leaders(stage).length, 1);
      assert.equal(stage.last.state, 1);
      assert.ok(pages.every(({ tabs }) => tabs.tabs().length == 4));
    },
    5,
  );
}

for (const [failover, busyMs] of [
  [undefined, 1200],
  [20_000, 10_000],
  [20_000, 60_000],
]) {
  staged(
    `an open tab respects the right of a leader that is busy for ${busyMs} ms while the data is cleared`,
    async (stage) => {
      const setting = { ...HIDDEN, failover };
      const [busy] = await stage.candidates(setting, setting);
      await stage.pass(stage.scheduler.random.between(500, 1500));
      busy.tab.block(busyMs!, () => undefined);
      stage.browser.replaceLockManager();
      await stage.pass(Math.min(busyMs!, 18_000) + 3000);
      assert.equal(leaders(stage).length, 1);
    },
    5,
  );
}

/** Nothing can exclude the first moments of these terms, so only the rest is judged. */
async function assertOneLeaderRemains(stage: Stage): Promise<Page> {
  await stage.pass(5000);
  stage.violations.length = 0;
  const { length } = stage.terms;
  await stage.pass(20_000);
  assert.deepEqual([leaders(stage).length, stage.terms.length], [1, length]);
  return leaders(stage)[0];
}

staged(
  "a page that has missed the clearing moves when it hears a tab",
  async (stage) => {
    const [old] = await stage.candidates(HIDDEN);
    old.tab.fire = () => undefined;
    stage.browser.replaceLockManager();
    const [fresh] = await stage.candidates(HIDDEN);
    await assertOneLeaderRemains(stage);
    assert.deepEqual(
      [old.tabs.tabs().length, fresh.tabs.tabs().length],
      [2, 2],
    );
  },
);

staged("a client that can't move gives way, and says so", async (stage) => {
  const [old] = await stage.candidates(HIDDEN);
  old.tab.document.createElement = () => assert.fail("a worker has no frames");
  stage.browser.replaceLockManager();
  const [fresh] = await stage.candidates(HIDDEN);
  assert.ok((await assertOneLeaderRemains(stage)) == fresh);
  assert.deepEqual([statuses(old), statuses(fresh)], [["UNAVAILABLE"], []]);
  fresh.tab.close();
  await stage.pass(5000);
  assert.deepEqual([leaders(stage), old.tabs.trouble], [[old], ""]);
});
