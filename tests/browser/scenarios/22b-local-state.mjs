// State and claims without a relay rest on the browser's IndexedDB.
import { startApp, STORED } from "../app.mjs";

const PAGE = `<!doctype html><script type="module">
import { connect } from "/baton/local-client.js";
globalThis.errors = [];
addEventListener("error", ({ message }) => errors.push(message));
globalThis.baton = await connect();
baton.on("error", (error) => errors.push(String(error)));
const doc = baton.state("doc");
await doc.ready;
const start = new BroadcastChannel("start");
start.onmessage = async () => {
  const won = [];
  for (let round = 0; round < 20; round++) {
    if (await baton.claim("mail:" + round)) won.push(round);
    await doc.update("n", (n = 0) => n + 1);
  }
  globalThis.won = won;
};
globalThis.doc = doc;
</script>`;

export default {
  title: "tabs share state and claims without a relay",
  everywhere: true,
  run: async (stage) => {
    const { origin, same } = await startApp(stage, { "/local.html": PAGE });
    const open = async () => {
      const page = await stage.browser.open(`${origin}/local.html`);
      await page.until("!!globalThis.doc");
      return page;
    };
    const pages = [await open(), await open(), await open()];
    const [first, second] = pages;
    await first.evaluate('new BroadcastChannel("start").postMessage(0)');
    const won = [];
    for (const page of pages) {
      await page.until('globalThis.won && doc.get("n") == 60');
      won.push(...(await page.evaluate("won")));
      same("errors", await page.evaluate("errors"), []);
    }
    same("one winner each", [won.length, new Set(won).size], [20, 20]);

    const freezes = stage.engine == "chromium";
    if (freezes) {
      await first.evaluate(`void (async () => {
        for (;;) await doc.update("secret", (n = 0) => n + 1);
      })().catch(() => {})`);
      await second.evaluate('doc.set("beside a busy tab", 1)');
      await first.freeze();
    }
    await second.evaluate('doc.set("secret", -1)');
    await second.close();
    const last = await open();
    same("stored", await last.evaluate('doc.get("secret")'), -1);
    await last.evaluate("baton.signOut()");
    if (freezes) {
      await first.resume();
    }
    await first.until('baton.debug.snapshot().status.state == "closed"');
    await last.until(`${STORED}.then((all) => !/secret|mail:/.test(all))`);
    return {};
  },
};
