/* The election among a browser's tabs. All times are simulated. */
import assert from "node:assert/strict";
import { test } from "node:test";

import { STATES_MAX } from "../../src/local/last-terms.js";
import type { BatonError, RoleTerm } from "../../src/types.js";
import { elector } from "./elector.js";
import { staged, type Page } from "./stage.js";

const HIDDEN = { hidden: true };

staged(
  "tabs that open at once elect one leader, and all see it",
  async (stage) => {
    const pages = Array.from({ length: 12 }, () => stage.open(HIDDEN));
    pages.forEach((page) => stage.lead(page));
    pages.push(stage.open());
    await stage.pass(200);
    const { page, term } = stage.last;
    assert.ok(term.local && term.epoch > 0 && term.epoch < 1);
    await stage.pass(6000);
    assert.equal(stage.terms.length, 1);
    for (const other of pages) {
      assert.deepEqual(
        other.leaders.map(({ tab, epoch, isMe }) => [tab, epoch, isMe]),
        [[page.tab.name, term.epoch, other == page]],
      );
      assert.equal(other.tabs.tabs().length, 13);
    }
    pages
      .splice(
        pages.findIndex((other) => other != page),
        1,
      )[0]
      .tab.crash();
    await stage.pass(100);
    assert.ok(pages.every(({ tabs }) => tabs.tabs().length == 12));
  },
);

const ENDS: Record<string, (page: Page) => unknown> = {
  "the tab's close": ({ tab }) => tab.close(),
  "close()": (page) => page.close(),
  "a freeze": ({ tab }) => tab.freeze(Infinity, false),
  "a navigation": ({ tab }) => tab.freeze(Infinity, true),
  "resign()": ({ tabs }) => tabs.resign("sync"),
};
for (const [name, end] of Object.entries(ENDS)) {
  for (const channelMs of [0, 800]) {
    staged(
      `the state passes at ${name}, with messages of ${channelMs} ms`,
      async (stage) => {
        Object.assign(stage, { channelMs, hasStorage: false });
        const [first, second] = await stage.candidates(HIDDEN, HIDDEN);
        const { term } = stage.last;
        term.signal.addEventListener("abort", () => (term.state = "last"));
        end(first);
        await stage.pass(50 + channelMs);
        assert.ok(stage.last.page == second);
        assert.equal(stage.last.state, "last");
      },
    );
  }
}

staged("a state outlives a reload, and is taken once", async (stage) => {
  const [first] = await stage.candidates({});
  stage.last.term.state = 7;
  first.tab.close();
  await stage.pass(100);
  stage.browser.clockErrorMs -= 3_600_000;
  const [second] = await stage.candidates({}, {});
  second.tab.crash();
  await stage.pass(50);
  assert.deepEqual(
    stage.terms.map(({ state }) => state),
    [undefined, 7, undefined],
  );
});

staged(
  "no state is stored with `encrypt`, or after forget()",
  async (stage) => {
    for (const encrypt of [new Uint8Array(16), false, false] as const) {
      const [page] = await stage.candidates({ encrypt });
      assert.equal(stage.last.state, undefined);
      stage.last.term.state = "secret";
      if (!encrypt) {
        page.tabs.forget();
      }
      page.close();
      await stage.pass(100);
    }
  },
);

staged(
  "a blocked leader is replaced within 3 s, past a frozen candidate",
  async (stage) => {
    const pages = await stage.candidates({}, {}, HIDDEN, HIDDEN);
    await stage.pass(stage.scheduler.random.between(0, 2000));
    const { term } = stage.last;
    pages.slice(0, 2).forEach(({ tab }) => tab.pause());
    await stage.pass(3000);
    assert.equal(stage.terms.length, 2);
    pages.slice(1).forEach(({ tab }) => tab.crash());
    pages[0].tab.resume();
    await stage.pass(100);
    assert.ok(term.signal.aborted && stage.last.page == pages[0]);
  },
);

staged(
  "a lone tab keeps its term through a dialog and a sleep",
  async (stage) => {
    const [{ tab }] = await stage.candidates({});
    tab.block(10_000, () => undefined);
    await stage.pass(11_000);
    stage.browser.clockErrorMs += 3_600_000;
    await stage.pass(1000);
    assert.ok(stage.terms[0].term.right());
  },
);

staged(
  "the visible tab takes over with the state, but not at a brief switch",
  async (stage) => {
    const pages = await stage.candidates({}, HIDDEN);
    const switchTabs = (ms: number) => {
      pages.forEach(({ tab }) => tab.setHidden(!tab.document.hidden));
      return stage.pass(ms);
    };
    stage.last.term.state = 1;
    for (const ms of [100, 500, 3000, 9000]) {
      await switchTabs(ms);
      await switchTabs(200);
    }
    assert.equal(stage.terms.length, 1);
    await switchTabs(11_000);
    assert.deepEqual(
      [stage.last.page == pages[1], stage.last.state],
      [true, 1],
    );
  },
);

staged(
  "a hand-off waits for a running request, but not forever",
  async (stage) => {
    for (const [workMs, outcome] of [
      [15_000, "rows"],
      [60_000, "UNKNOWN"],
    ] as const) {
      const pages = [stage.open(HIDDEN), stage.open()];
      for (const page of pages) {
        stage.lead(page, `${workMs}`, {}, (term) =>
          term.respond(() => stage.pass(workMs).then(() => "rows")),
        );
        await stage.pass(100);
      }
      const ended = pages[1].tabs
        .request({ role: `${workMs}` }, 0, { timeout: 35_000 })
        .catch(({ status }: BatonError) => status);
      assert.equal(await ended, outcome);
      await stage.pass(1500);
      assert.ok(stage.last.page == pages[1]);
    }
  },
);

staged(
  "the holder leads until warm code is ready, and may clean up",
  async (stage) => {
    stage.lead(stage.open(HIDDEN), "sync", {}, async (term) => {
      await new Promise((done) => term.signal.addEventListener("abort", done));
      await stage.pass(500);
      term.state = "clean";
    });
    await stage.pass(100);
    let warm!: RoleTerm;
    stage.open().tabs.lead("sync", (term) => (warm = term), { warm: true });
    await stage.pass(20_000);
    assert.ok(warm.epoch == 0 && stage.last.term.right());
    await warm.ready();
    assert.deepEqual([warm.state, stage.last.term.right()], ["clean", 0]);
  },
);

staged("priority, feature and eligible choose the tab", async (stage) => {
  const [, plain] = await stage.candidates({ eligible: { tab: false } }, {});
  const phone = stage.open(HIDDEN);
  stage.lead(phone, "sync", { feature: "ring", priority: 50 });
  for (const features of [[], ["ring"], []]) {
    phone.tabs.update({ features });
    await stage.pass(5000);
    assert.ok(stage.last.page == (features.length ? phone : plain));
  }
  assert.equal(stage.terms.length, 3);
});

staged(
  "ten roles with long names cost the heartbeats of one",
  async (stage) => {
    const [page] = await stage.candidates({}, {});
    const count = async () => {
      await stage.pass(1000);
      stage.posts = 0;
      await stage.pass(10_000);
      return stage.posts;
    };
    const one = await count();
    for (let n = 0; n < 9; n++) {
      stage.lead(page, `${n} ${"😀".repeat(30)}`);
    }
    assert.ok((await count()) <= one + 1);
    assert.equal(stage.terms.length, 10);
    assert.ok(
      stage.browser.locks
        .snapshot()
        .held!.every(({ name }) => name!.length <= 1024),
    );
  },
);

for (const hasLocks of [true, false])
  staged(
    `terms never overlap under random faults, with${hasLocks ? "" : "out"} Web Locks`,
    async (stage) => {
      const { random } = stage.scheduler;
      stage.hasLocks = hasLocks;
      stage.channelMs = random.pick([0, 100, 5000]);
      stage.hasStorage = random.chance(0.5);
      const open = () => {
        const page = stage.open({ hidden: random.chance(0.5) });
        stage.lead(page, "sync");
        stage.lead(page, "database", { per: "device", warm: true });
        return page;
      };
      const pages = [open(), open(), open(), open()];
      // Without storage, only an open tab remembers an epoch, once it has heard of it.
      stage.open();
      const replace = async (at: number) => {
        await stage.pass(stage.hasStorage ? 0 : stage.channelMs + 20);
        pages[at] = open();
      };
      for (let step = 0; step < 60; step++) {
        await (random.chance(0.5)
          ? stage.pass(random.between(0, 2500))
          : stage.scheduler.skipTasks(random.below(40)));
        const at = random.below(pages.length);
        const { tab, tabs } = pages[at];
        const ms = random.between(0, 5000);
        if (tab.responsive && !tab.leaving) {
          await random.pick<() => unknown>([
            () => tab.block(ms, () => undefined),
            () => tab.block(1900, () => undefined),
            () => tab.freeze(ms, random.chance(0.5)),
            () => tab.setHidden(!tab.document.hidden),
            () => void tabs.resign("sync"),
            () => (tab.crash(), replace(at)),
            () => (tab.close(), replace(at)),
            () => (stage.browser.clockErrorMs += random.between(-1e6, 1e6)),
          ])();
        }
      }
      await stage.pass(45_000);
      assert.equal(
        stage.terms.filter(
          ({ page, term }) => pages.includes(page) && term.right(),
        ).length,
        2,
      );
      assert.deepEqual(
        pages.flatMap(({ errors }) => errors),
        [],
      );
    },
    3,
  );

staged(
  "a request waits for a holder and its handler, and runs once",
  async (stage) => {
    const { tabs } = stage.open();
    const ask = (n: number) => tabs.request({ role: "database" }, n);
    const early = ask(1);
    const served: number[] = [];
    const pages = [stage.open(), stage.open(), stage.open()];
    for (const page of pages) {
      await stage.pass(100);
      stage.lead(page, "database", { per: "device" }, async (term) => {
        await stage.pass(500);
        term.respond(
          (n: number) => (served.push(n), n || new Promise(() => {})),
        );
      });
    }
    assert.equal(await early, 1);
    pages[0].close();
    assert.equal(await ask(2), 2);
    const lost = ask(0);
    await stage.pass(100);
    pages[1].tab.crash();
    await assert.rejects(lost, { status: "UNKNOWN", maybeDone: true });
    assert.deepEqual(served, [1, 2, 0]);
    await assert.rejects(tabs.request({ role: "other" }, 0), {
      status: "NOT_FOUND",
      maybeDone: false,
    });
  },
);

staged("messages keep their order, and a term fences them", async (stage) => {
  const [first, second] = [stage.open(), stage.open()];
  stage.lead(first);
  await Promise.all([1, 2].map((n) => first.tabs.send({ role: "sync" }, n)));
  await stage.pass(50);
  const { term } = stage.last;
  await first.tabs.send("all", 3, term);
  await first.tabs.resign("sync");
  await assert.rejects(first.tabs.send("all", 4, term), {
    status: "STALE_EPOCH",
  });
  await assert.rejects(first.tabs.send({ tab: "none" }, 5), {
    status: "NOT_FOUND",
  });
  await stage.pass(50);
  assert.deepEqual(
    first.messages.map(({ data }) => data),
    [1, 2],
  );
  assert.deepEqual(
    second.messages.map(({ data, role, epoch }) => [data, role, epoch]),
    [[3, "sync", term.epoch]],
  );
});

test("the clients of a Node.js process elect, and leave no timer", async (t) => {
  const timers = () =>
    process.getActiveResourcesInfo().filter((kind) => kind == "Timeout");
  const before = timers();
  const clients = [elector("a"), elector("b", {}, "connected")];
  t.after(() => clients.forEach(({ close }) => close()));
  const lead = (at: number) =>
    new Promise<RoleTerm>((run) =>
      clients[at].tabs.lead("sync", run, { per: "device" }),
    );
  const first = await lead(0);
  const next = lead(1);
  first.respond((n: number) => (first.state = n + 1));
  assert.equal(await clients[1].tabs.request({ role: "sync" }, 1), 2);
  clients[0].close();
  const second = await next;
  assert.ok(second.state == 2 && second.epoch > first.epoch);
  clients[1].close();
  assert.deepEqual(timers(), before);
});

staged(
  "forget() also erases the states that other tabs know",
  async (stage) => {
    const [first, second] = [stage.open(), stage.open()];
    const off = stage.lead(
      first,
      "sync",
      {},
      (term) => (term.state = "secret"),
    );
    await stage.pass(100);
    off();
    await stage.pass(100);
    first.tabs.forget();
    first.close();
    await stage.pass(100);
    stage.lead(second);
    await stage.pass(100);
    assert.deepEqual(
      [stage.last.page == second, stage.last.state],
      [true, undefined],
    );
  },
);

staged(
  "a closed tab's states outlast the loss of its goodbye",
  async (stage) => {
    const names = Array.from({ length: 2 * STATES_MAX }, (_, n) => `doc ${n}`);
    const page = stage.open();
    names.forEach((name) =>
      stage.lead(page, name, {}, (term) => (term.state = name)),
    );
    await stage.pass(100);
    page.close();
    await stage.pass(100);
    const next = stage.open();
    names.forEach((name) => stage.lead(next, name));
    await stage.pass(100);
    const states = stage.terms.slice(names.length).map(({ state }) => state);
    assert.deepEqual(states, names);
  },
);

staged(
  "ended roles fill neither a row nor storage",
  async (stage) => {
    const page = stage.open();
    for (let n = 0; n <= STATES_MAX; n++) {
      const off = stage.lead(page, `doc ${n}`, {}, (term) => (term.state = n));
      await stage.pass(50);
      off();
    }
    await stage.pass(100);
    assert.equal(Object.keys(page.tabs.entry()!.roles).length, STATES_MAX);
    page.close();
    await stage.pass(100);
    const next = stage.open();
    for (const [n, state] of [undefined, 1].entries()) {
      stage.lead(next, `doc ${n}`);
      await stage.pass(100);
      assert.equal(stage.last.state, state);
    }
  },
  1,
);

staged("a request ends soon after its holder's eviction", async (stage) => {
  const [holder] = await stage.candidates({}, {});
  const { tabs } = stage.open();
  holder.tab.block(20_000, () => undefined);
  await stage.pass(100);
  await assert.rejects(tabs.request({ role: "sync" }, 0, { timeout: 4000 }), {
    message: /lost the role/,
    maybeDone: true,
  });
});

staged("a state passes to `encrypt`, but not back", async (stage) => {
  const encrypt = "key" as never;
  const pages = await stage.candidates({}, { encrypt }, { encrypt }, {});
  for (const [n, page] of pages.entries()) {
    stage.last.term.state = n;
    page.close();
    await stage.pass(500);
  }
  assert.deepEqual(
    stage.terms.map(({ state }) => state),
    [undefined, 0, 1, undefined],
  );
});

staged("a request passes over another user's silent holder", async (stage) => {
  const pages = { alice: stage.open(), bob: stage.open() };
  for (const [user, { tabs }] of Object.entries(pages)) {
    tabs.logIn(user);
    tabs.lead("database", (term) => void term.respond(() => user), {
      per: "device",
    });
    await stage.pass(200);
  }
  const guest = stage.open();
  const ask = () => guest.tabs.request({ role: "database" }, 0);
  const first = (await ask()) as keyof typeof pages;
  pages[first].tab.pause();
  await stage.pass(1000);
  assert.equal(await ask(), first == "alice" ? "bob" : "alice");
});

staged("a stored state waits for its user's next term", async (stage) => {
  const users = ["alice", "bob", "alice", "bob", "", "alice"];
  for (const [n, user] of users.entries()) {
    const page = stage.open();
    page.tabs.logIn(user);
    stage.lead(page, "database", { per: "device" }, (term) => (term.state = n));
    await stage.pass(200);
    if (n == 2) {
      page.tabs.forget();
    }
    page.close();
    await stage.pass(200);
  }
  assert.deepEqual(
    stage.terms.map(({ state }) => state ?? "none"),
    ["none", "none", 0, 1, "none", "none"],
  );
});

staged(
  "a page that returns from the cache learns of the gap",
  async (stage) => {
    const [cached, other] = [stage.open(), stage.open()];
    await stage.pass(100);
    cached.tab.freeze(2000, true);
    await stage.pass(3000);
    assert.deepEqual([cached.gaps.length, other.gaps.length], [1, 0]);
  },
);

staged(
  "a closing page's messages reach all tabs, and a role",
  async (stage) => {
    const [leader] = await stage.candidates({});
    const { tab, tabs } = stage.open();
    await stage.pass(100);
    tab.events.addEventListener("pagehide", () => void tabs.send("all", 1));
    tab.document.addEventListener(
      "visibilitychange",
      () => void tabs.send({ role: "sync" }, 2),
    );
    tab.close();
    await stage.pass(100);
    assert.deepEqual(
      leader.messages.map(({ data }) => data),
      [1, 2],
    );
  },
);
