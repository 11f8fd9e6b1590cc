// Shared state with real relays and IndexedDB: two tabs of a laptop, whose
// relay goes away, and a device in Node.js.
import { isDeepStrictEqual } from "node:util";

import { eventually } from "../lab.mjs";
import { SETTLED } from "../stage.mjs";

const LOCAL_MS = 10;
const VALUE_BYTES = 65536;

const OPEN = `(async () => {
  globalThis.prefs = demo.baton.state("prefs");
  globalThis.conflicts = [];
  prefs.on("conflict", ({ key, mine, theirs }) => conflicts.push([key, mine, theirs]));
  await prefs.ready;
})()`;
const OFFLINE = 'demo.baton.debug.snapshot().status.state != "online"';

/** Returns half of each round trip in ms, which needs only one clock. */
const times = (page, key, number) =>
  page.evaluate(`(async () => {
    const times = [];
    let back;
    prefs.subscribe("${key}/back", () => back?.(performance.now()));
    for (let n = 0; n < ${number}; n++) {
      await new Promise((done) => setTimeout(done, 20));
      const from = performance.now();
      const answered = new Promise((done) => (back = done));
      await prefs.set("${key}", n);
      times.push(Math.round(((await answered) - from) * 5) / 10);
    }
    return times;
  })()`);

const echo = (state, key) =>
  state.subscribe(key, (n) => n >= 0 && state.set(`${key}/back`, n));

async function online(same, page, server) {
  const add = (n = 0) => n + 1;
  await Promise.all([
    page.evaluate(
      `Promise.all([1, 2, 3, 4, 5].map(() => prefs.update("n", ${add})))`,
    ),
    ...[1, 2, 3, 4, 5].map(() => server.update("n", add)),
  ]);
  await page.until('prefs.get("n") == 10');

  // Together, the versions need several frames.
  for (const letter of "abc") {
    await server.set("large", letter.repeat(VALUE_BYTES - 2));
  }
  const letters = `prefs.history("large").then(async (all) => {
    await prefs.restore("large", all[2].revision);
    return all.map(({ value, writer }) => writer + " " + value[0]);
  })`;
  same(await page.evaluate(letters), ["server c", "server b", "server a"]);
  await eventually("the restored value", () => server.get("large")[0] === "a");

  await page.evaluate('prefs.set("typing", true, { ttl: 300 })');
  await eventually("the key expires", async () => {
    const [newest] = await server.history("typing");
    return newest.value === undefined;
  });

  // The page leads, because the server has no function.
  await page.evaluate(`new Promise((done, fail) => demo.baton.lead("user", (term) =>
    prefs.set("cursor", 1, { term, leaderOnly: true }).then(done, fail)))`);
  same(
    await server.set("cursor", 2).catch(({ status }) => status),
    "NOT_ALLOWED",
  );
}

/** Returns a page that was opened offline, after the writing ones have closed. */
async function offline(same, open, pages, server) {
  const [one, two] = pages;
  await one.until(OFFLINE);
  await server.set("font", "mono");
  same(
    await one.evaluate(`prefs.set("font", "serif").catch(() => {}),
    prefs.update("visits", (n = 0) => n + 1).catch(() => {}), prefs.saved()`),
    true,
  );
  await two.until('prefs.get("font") == "serif"');
  await server.set("theme", "light");
  await Promise.all(pages.map((page) => page.close()));
  const later = await open("three");
  same(await later.evaluate('["font", "theme", "visits"].map(prefs.get)'), [
    "serif",
    "dark",
    1,
  ]);
  return later;
}

export default {
  title: "a write of shared state shows on another device",
  bound: 100,
  everywhere: true,
  run: async (stage, { full }) => {
    stage.use("awake");
    const { lab, user } = stage;
    const same = (got, wanted) =>
      stage.expect(
        isDeepStrictEqual(got, wanted),
        `${JSON.stringify(got)} isn't ${JSON.stringify(wanted)}`,
      );
    const relay = await lab.relay();
    const open = async (tab) => {
      const page = await stage.open({ tab, relays: relay.url, every: 1e9 });
      await page.until("globalThis.demo?.baton");
      await page.evaluate(OPEN);
      return page;
    };
    const route = () => lab.relayUrl("r2");
    const baton = await lab.client({ user, device: "server", route });
    try {
      const server = baton.state("prefs");
      const conflicts = [];
      server.on("conflict", ({ key, mine, theirs }) =>
        conflicts.push([key, mine, theirs]),
      );
      const pages = [await open("one")];
      await pages[0].until(SETTLED);
      await online(same, pages[0], server);
      pages.unshift(await open("two"));
      echo(server, "far");
      await pages[1].evaluate(`void (${echo})(prefs, "near")`);
      const number = full ? 500 : 20;
      const samples = await times(pages[0], "far", number);
      const near = await times(pages[0], "near", number);

      await pages[0].evaluate('prefs.set("theme", "dark")');
      await eventually("the theme", () => server.get("theme") === "dark");
      let later;
      await relay.restart(
        async () => (later = await offline(same, open, pages, server)),
      );
      await later.until('prefs.get("theme") == "light"');
      await eventually(
        "the stored writes",
        () => conflicts.length && server.get("visits"),
      );
      same(conflicts, [["font", "mono", "serif"]]);
      same(await later.evaluate("conflicts"), []);
      const title = "a write of shared state shows in another tab";
      return { samples, more: [{ title, samples: near, bound: LOCAL_MS }] };
    } finally {
      await baton.close();
      relay.kill("SIGKILL");
    }
  },
};
