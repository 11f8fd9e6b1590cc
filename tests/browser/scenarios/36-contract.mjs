// One app gets the same results with a relay, without one, and without Web Locks.
import { eventually } from "../lab.mjs";
import { SESSION, startReleases, TODAY } from "../releases.mjs";

/* compute() blocks the page. contend() keeps the newest term of a role. */
const HELPERS = `{
  globalThis.terms = {};
  globalThis.compute = (ms) => {
    for (const end = performance.now() + ms; performance.now() < end; );
  };
  globalThis.stops = {};
  globalThis.contend = (name, work) => {
    stops[name] = baton.lead(name, (term) => {
      terms[name] = term;
      return work?.(term);
    });
  };
  globalThis.shared = baton.state("contract");
  shared.ready.then(() => true);
}`;
const CONNECT = `import("/baton/local-client.js").then(async ({ connect }) => {
  globalThis.baton = await connect({ scope: location.hash });
  baton.on("error", (error) => errors.push(String(error)));
})`;
const NO_LOCKS = "delete Object.getPrototypeOf(navigator).locks";
/* A busy machine can stall a page for longer than its lease, and the page must then
 * be told. web/test/lead/blocked.test.ts checks that report with a fake clock. */
const ERRORS = 'errors.filter((text) => !text.includes("keeps losing"))';
const MESSAGES = 50;
/* A relay allows a device 256 contenders. Here two tabs contend for each role. */
const ROLES = 125;

const leads = (name) => `terms.${name}?.signal.aborted === false`;

const RULES = {
  async "a lone leader stores the result of a long task"({ first, second }) {
    await first.evaluate(`contend("index", async (term) => {
      await fetch("/empty.html");
      compute(2000);
      await shared.set("result", 1, { term });
    })`);
    await second.until('shared.get("result") == 1');
  },

  async "a request reaches the holder"({ first, second, same }) {
    await first.evaluate(
      'contend("echo", (term) => term.respond((n) => n + 1))',
    );
    const ask = 'baton.request({ role: "echo" }, 1, { timeout: 60000 })';
    same(await second.evaluate(ask), 2);
  },

  async "slow listeners get all messages, and let other tasks run"(app) {
    const { first, second, same } = app;
    await second.evaluate(`{
      globalThis.got = [];
      const { port1, port2 } = new MessageChannel();
      port1.onmessage = () => (globalThis.pausedAt ??= got.length);
      globalThis.off = baton.on("message", ({ data }) => {
        port2.postMessage(0);
        got.push(data);
        compute(20);
      });
      0;
    }`);
    await first.evaluate(
      `for (let n = 0; n < ${MESSAGES}; n++) void baton.send("all", n)`,
    );
    await second.until(`got.length >= ${MESSAGES}`);
    same(await second.evaluate("off(), got"), [...Array(MESSAGES).keys()]);
    same(await second.evaluate(`pausedAt < ${MESSAGES}`), true);
  },

  async "each update counts once, and one tab wins a claim"(app) {
    const { first, second, both, same } = app;
    await both(`Promise.all([1, 2, 3].map(() =>
      shared.update("count", (n = 0) => n + 1)))`);
    await first.until('shared.get("count") == 6');
    await second.until('shared.get("count") == 6');
    const won = await both('baton.claim("mail", { ttl: 120000 })');
    same(won.filter(Boolean).length, 1);
    same(await both('baton.claim("mail", null)'), won);
  },

  async "a message for a tab that isn't open is kept or refused"(app) {
    const { first, same, mode } = app;
    const outcome = (options) =>
      first.evaluate(`baton
        .send({ device: baton.device, tab: "gone" }, 1, ${options})
        .then(() => "kept", ({ status }) => status)`);
    same(await outcome("null"), mode == "relay" ? "kept" : "NOT_FOUND");
    same(await outcome("{ keep: false }"), "NOT_FOUND");
  },

  async "many roles pass to another tab"({ first, second, same }) {
    const names = `Array.from({ length: ${ROLES} }, (_, n) => "doc" + n)`;
    const leadsAll = `${names}.every((name) => terms[name]?.signal.aborted === false)`;
    await first.evaluate(`${names}.forEach((name) => contend(name))`);
    await first.until(leadsAll);
    await second.evaluate(`${names}.forEach((name) => contend(name))`);
    await first.evaluate(`${names}.forEach((name) => stops[name]())`);
    await second.until(leadsAll);
    await second.evaluate(`${names}.forEach((name) => stops[name]())`);
    same(await second.evaluate(ERRORS), []);
  },

  async "a page that leaves passes its state on, and can still send"(app) {
    const { first, second, origin, same, mode } = app;
    await first.evaluate('contend("sync", (term) => void (term.state = 7))');
    await first.until(leads("sync"));
    await second.evaluate('listen(); contend("sync")');
    await second.until('baton.debug.snapshot().roles.sync == "backup"');
    await first.until('baton.debug.snapshot().roles.sync == "leader"');
    const epoch = await first.evaluate("terms.sync.epoch");
    await first.evaluate(`{
      globalThis.sayBye = () => baton.send("all", "bye").catch(() => {});
      addEventListener("pagehide", () => shared.set("draft", 1).catch(() => {}));
      if (${mode != "relay"}) addEventListener("pagehide", sayBye);
    }`);
    same(await first.evaluate(ERRORS), []);
    await first.navigate(`${origin}/empty.html`);
    await second.until(leads("sync"));
    same(
      await second.evaluate(`[terms.sync.state, terms.sync.epoch > ${epoch}]`),
      [7, true],
    );
    await second.until('heard.includes("bye")');
    await second.evaluate('shared.set("after", 1)');
    same(await second.evaluate(ERRORS), []);
  },
};

/* These have their own tabs, because their pauses cause errors and end other terms. */
const BLOCKING_RULES = {
  async "one of two tabs finishes a slow start"(app) {
    const { first, second, both, mode } = app;
    await both(`contend("slow", async (term) => {
      if (!shared.get("started")) {
        await new Promise((done) => setTimeout(done, 200));
        compute(3000);
        if (term.right()) await shared.set("started", true, { term });
      }
    })`);
    if (mode == "relay") {
      // A relay's lease doesn't grow, so the app is told instead.
      const ends = '/keeps losing/.test(errors) || !!shared.get("started")';
      await eventually(
        "the start finishes, or a tab is told",
        async () => (await both(ends)).includes(true),
        120_000,
      );
      return;
    }
    await first.until('shared.get("started")', 120_000);
    await second.until('shared.get("started")');
  },
};

export default {
  title: "one contract holds with a relay, without one, and without Web Locks",
  everywhere: true,
  long: true,
  /** @param {import("../stage.mjs").Stage} stage */
  run: async (stage) => {
    const { load, start, same, origin } = await startReleases(stage);
    const modes = {
      relay: async (page, user) => {
        // With a relay, only a listener from before connect() can still send.
        await page.evaluate(
          'addEventListener("pagehide", () => globalThis.sayBye?.())',
        );
        await page.evaluate(start(user));
        await page.until(SESSION);
      },
      "relay with failover": async (page, user) => {
        await page.evaluate(start(user, { failover: 15_000 }));
        await page.until(SESSION);
      },
      local: (page) => page.evaluate(CONNECT),
      "without Web Locks": async (page) => {
        await page.evaluate(`${NO_LOCKS}; location.hash = "plain"`);
        await page.evaluate(CONNECT);
      },
    };
    const runs = Object.keys(modes).flatMap((mode) => [
      ...(mode == "relay with failover" ? [] : [{ mode, rules: RULES }]),
      { mode, rules: BLOCKING_RULES },
    ]);
    for (const [n, { mode, rules }] of runs.entries()) {
      // The last page is the visible one, so no rule makes a role move.
      const [second, first] = [await load(TODAY), await load(TODAY)];
      for (const page of [first, second]) {
        await modes[mode](page, `${stage.user}-${n}`);
        await page.evaluate(HELPERS);
      }
      const both = (code) =>
        Promise.all([first, second].map((page) => page.evaluate(code)));
      for (const [rule, check] of Object.entries(rules)) {
        const name = `${mode}: ${rule}`;
        await check({
          first,
          second,
          both,
          origin,
          mode,
          same: (got, wanted) => same(name, got, wanted),
        }).catch((error) => stage.expect(false, `${name}: ${error.message}`));
      }
      await first.close();
      await second.close();
    }
    return {};
  },
};
