/* A busy leader isn't a dead one. All times are simulated. */
import assert from "node:assert/strict";

import type { BatonError, RoleTerm } from "../../src/types.js";
import { staged, type Page, type Stage } from "./stage.js";

const TASKS_MS = [1500, 1750, 2000, 3000, 8000, 25_000];

const compute = ({ tab }: Page, ms: number) =>
  new Promise<void>((done) => tab.post(() => tab.block(ms, done)));

/** Each term computes for so long. It's finished if it still has its right then. */
function contend(stage: Stage, page: Page, ms: number, finished: RoleTerm[]) {
  stage.lead(page, "sync", {}, async (term) => {
    await compute(page, ms);
    if (term.right()) {
      finished.push(term);
    }
  });
}

/** Returns how long the role is without a running holder. */
async function timeToReplace(stage: Stage): Promise<number> {
  const { page } = stage.last;
  const began = stage.scheduler.now;
  page.tab.pause();
  await stage.pass(130_000);
  assert.ok(stage.last.page != page);
  return stage.last.at - began;
}

for (const ms of TASKS_MS) {
  staged(
    `a lone leader sends and answers after ${ms} ms of work`,
    async (stage) => {
      const [page, other] = [stage.open(), stage.open()];
      stage.lead(page, "sync", {}, async (term) => {
        term.respond(() => "answer");
        await compute(page, ms);
        await page.tabs.send("all", "result", term);
      });
      await stage.pass(200);
      const timeout = 30_000;
      assert.equal(
        await other.tabs.request({ role: "sync" }, 0, { timeout }),
        "answer",
      );
      await stage.pass(1000);
      assert.deepEqual(
        other.messages.map(({ data }) => data),
        ["result"],
      );
      assert.equal(stage.terms.length, 1);
    },
  );

  for (const tabs of [1, 2, 4]) {
    staged(
      `one of ${tabs} tabs finishes a start of ${ms} ms`,
      async (stage) => {
        const finished: RoleTerm[] = [];
        for (let n = 0; n < tabs; n++) {
          contend(stage, stage.open({ hidden: n > 0 }), ms, finished);
        }
        await stage.pass(12 * ms);
        assert.ok(finished.length > 0);
        // The visible tab may still take over, once.
        await stage.pass(12 * ms + 15_000);
        const { length } = stage.terms;
        await stage.pass(60_000);
        assert.equal(stage.terms.length, length);
        assert.ok(finished.at(-1)!.right());
      },
    );
  }
}

staged("a lone leader's second attempt has the longer lease", async (stage) => {
  const finished: RoleTerm[] = [];
  contend(stage, stage.open(), 2000, finished);
  await stage.pass(10_000);
  assert.deepEqual([stage.terms.length, finished.length], [2, 1]);
});

staged("work beyond the longest lease is reported", async (stage) => {
  const page = stage.open();
  contend(stage, page, 40_000, []);
  await stage.pass(200_000);
  assert.match((page.errors[0] as BatonError).message, /blocks for longer/);
});

for (const failover of [5000, 60_000]) {
  staged(
    `a leader with a failover of ${failover} ms has that long`,
    async (stage) => {
      const [page] = await stage.candidates({ failover }, { hidden: true });
      await compute(page, failover - 2000);
      await stage.pass(1000);
      assert.ok(stage.terms[0].term.right());
      assert.ok((await timeToReplace(stage)) <= failover);
    },
  );
}

const HARMLESS: Record<string, (stage: Stage, page: Page) => Promise<void>> = {
  "one dialog": (_, page) => compute(page, 20_000),
  "freezes without an event": async (stage, { tab }) => {
    for (let n = 0; n < 3; n++) {
      tab.setHidden(true);
      tab.block(20_000, () => tab.setHidden(false));
      await stage.pass(35_000);
    }
  },
  "evictions an hour ago": async (stage, page) => {
    for (let n = 0; n < 2; n++) {
      await compute(page, 5000);
      await stage.pass(15_000);
    }
    await stage.pass(3_600_000);
  },
};
for (const [name, past] of Object.entries(HARMLESS)) {
  staged(
    `a frozen leader is replaced within 3 s after ${name}`,
    async (stage) => {
      const [page] = await stage.candidates({}, { hidden: true });
      await past(stage, page);
      await stage.pass(15_000);
      assert.ok(stage.last.page == page);
      assert.ok((await timeToReplace(stage)) <= 3000);
    },
    1,
  );
}

staged(
  "a lone leader's longer lease ends when a rival comes",
  async (stage) => {
    const [page] = await stage.candidates({});
    await compute(page, 5000);
    await stage.pass(1000);
    assert.ok(page.tabs.rights().sync > 3000);
    await stage.candidates({ hidden: true });
    assert.ok((await timeToReplace(stage)) <= 3000);
  },
);

for (const ms of [0, 300, 1200]) {
  staged(
    `a shrinking lease keeps the promises of right(), with tasks of ${ms} ms`,
    async (stage) => {
      const [page] = await stage.candidates({});
      await compute(page, 5000);
      await stage.pass(1000);
      const { term } = stage.last;
      let promised = 0;
      const keepsPromise = () => {
        const until = stage.scheduler.now + term.right();
        assert.ok(term.signal.aborted || until >= promised - 1);
        promised = until;
      };
      // The task begins between the write of the shorter lease and its reading.
      let hasTask = ms > 0;
      stage.lead(stage.open({ hidden: true }));
      for (let n = 0; n < 2000; n++) {
        keepsPromise();
        if (hasTask && page.tabs.entry()!.rightMs == 1700) {
          hasTask = false;
          await compute(page, ms);
        } else {
          await stage.pass(0.1);
        }
      }
      assert.ok(term.right() && page.tabs.rights().sync <= 1700);
    },
    10,
  );
}
