/* The local election with Chromium's own locks and life cycle. */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";

import { Chromium, chromium, type Page } from "../chromium.js";
import { FakeRelay } from "../server.js";
import { SCRIPT } from "./stage.js";

/* Each term passes on how many have run. */
const PAGE = `<!doctype html><title>tab</title><script>${SCRIPT}
function lead(scope, started) {
  const { tabs } = library.elector("tab", { scope, capabilities: { visible: null } });
  tabs.lead("sync", (term) => {
    globalThis.term = term;
    term.signal.onabort = () => (term.state = (term.state ?? 0) + 1);
    started?.(term.state);
  });
  return tabs.ready;
}</script>`;
const LEADS = "globalThis.term?.right() > 0";

const options = { skip: chromium ? false : "needs Chromium" };
let server: FakeRelay;
let browser: Chromium;
let url: string;

before(async () => {
  if (chromium) {
    server = new FakeRelay(PAGE);
    url = await server.start();
    browser = new Chromium(
      "--disable-features=ProcessPerSiteUpToMainFrameThreshold",
    );
  }
});
after(async () => {
  server?.stop();
  await browser?.end();
});

async function open(): Promise<Page> {
  const page = await browser.open(`${url}/`);
  await page.until("!!globalThis.lead");
  return page;
}

const ENDS: [string, number | undefined, (page: Page) => unknown][] = [
  ["closes", 1, (page) => page.close()],
  ["freezes", 1, (page) => page.life("frozen")],
  [
    "navigates",
    1,
    (page) => page.ask("Page.navigate", { url: `${url}/?next` }),
  ],
  ["crashes", undefined, (page) => page.crash()],
  [
    "freezes without an event",
    undefined,
    async (page) => {
      await page.run(
        `addEventListener("freeze", (event) => event.stopImmediatePropagation(), true)`,
      );
      await page.life("frozen");
    },
  ],
];
for (const [name, state, end] of ENDS) {
  test(`a tab succeeds a leader that ${name}`, options, async () => {
    const [first, second] = [await open(), await open()];
    await first.until("document.hidden");
    await first.run(`lead("${name}")`);
    const epoch = await first.until<number>("globalThis.term?.epoch");
    await second.run(`lead("${name}")`);
    await end(first);
    await second.until(LEADS);
    assert.deepEqual(await second.run(`[term.state, term.epoch > ${epoch}]`), [
      state ?? null,
      true,
    ]);
    if (name.startsWith("freezes")) {
      await first.life("active");
      assert.equal(await first.run("term.right()"), 0);
      await second.close();
      await first.until(LEADS);
    }
  });
}

test("a worker succeeds a tab", options, async () => {
  const [first, second] = [await open(), await open()];
  await first.run(`lead("worker")`);
  await first.until(LEADS);
  await second.run(`{
    const start = ';lead("worker", postMessage).then(() => postMessage("waits"))';
    const script = new Blob([document.scripts[0].text, start]);
    new Worker(URL.createObjectURL(script)).onmessage = ({ data }) => (globalThis.said = data);
  }`);
  await second.until("globalThis.said");
  await first.close();
  await second.until("said == 1");
});
