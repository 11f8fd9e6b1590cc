/* The local election with Chromium's own locks and life cycle. */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";

import { Chromium, chromium, type Browser, type Page } from "../chromium.js";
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
let browser: Browser;
let url: string;

before(async () => {
  if (chromium) {
    server = new FakeRelay(PAGE);
    url = await server.start();
    browser = new Chromium({
      disabled: ["ProcessPerSiteUpToMainFrameThreshold"],
    });
  }
});
after(async () => {
  server?.stop();
  await browser?.close();
});

async function open(): Promise<Page> {
  const page = await browser.open(`${url}/`);
  await page.until("!!globalThis.lead");
  return page;
}

const ENDS: [string, number | undefined, (page: Page) => unknown][] = [
  ["closes", 1, (page) => page.close()],
  ["freezes", 1, (page) => page.freeze()],
  ["navigates", 1, (page) => page.navigate(`${url}/?next`)],
  ["crashes", undefined, (page) => page.kill()],
  [
    "freezes without an event",
    undefined,
    async (page) => {
      await page.evaluate(
        `addEventListener("freeze", (event) => event.stopImmediatePropagation(), true)`,
      );
      await page.freeze();
    },
  ],
];
for (const [name, state, end] of ENDS) {
  test(`a tab succeeds a leader that ${name}`, options, async () => {
    const [first, second] = [await open(), await open()];
    await first.until("document.hidden");
    await first.evaluate(`lead("${name}")`);
    await first.until("globalThis.term");
    const epoch = await first.evaluate<number>("term.epoch");
    await second.evaluate(`lead("${name}")`);
    await end(first);
    await second.until(LEADS);
    assert.deepEqual(
      await second.evaluate(`[term.state, term.epoch > ${epoch}]`),
      [state ?? null, true],
    );
    if (name.startsWith("freezes")) {
      await first.resume();
      assert.equal(await first.evaluate("term.right()"), 0);
      await second.close();
      await first.until(LEADS);
    }
  });
}

test("a worker succeeds a tab", options, async () => {
  const [first, second] = [await open(), await open()];
  await first.evaluate(`lead("worker")`);
  await first.until(LEADS);
  await second.evaluate(`{
    const start = ';lead("worker", postMessage).then(() => postMessage("waits"))';
    const script = new Blob([document.scripts[0].text, start]);
    new Worker(URL.createObjectURL(script)).onmessage = ({ data }) => (globalThis.said = data);
  }`);
  await second.until("globalThis.said");
  await first.close();
  await second.until("said == 1");
});
