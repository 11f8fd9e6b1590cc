// A proxy of another origin refuses WebSockets, and may buffer answers. The page
// leads and exchanges messages all the same.
import { startApp } from "../app.mjs";
import { eventually } from "../lab.mjs";
import { startProxy } from "../proxy.mjs";

const MESSAGES = 20;
const ALL = Array.from({ length: MESSAGES }, (_, at) => at);
const START = `globalThis.terms = [];
  baton.on("quality", ({ via }) => (globalThis.via = via));
  void baton.lead("user", (term) => {
    term.state = "half done";
    terms.push(term);
  })`;

async function behind(stage, buffers, transports) {
  const { relay, open, same, client } = await startApp(stage);
  const proxy = await startProxy(relay, buffers);
  const page = await open({ device: stage.user, relay: proxy.url, transports });
  await page.evaluate(START);
  await page.until('terms.length && globalThis.via == "http"');
  const phone = await client("phone");
  try {
    const heard = [];
    let term;
    phone.on("message", ({ data }) => heard.push(data));
    phone.lead("user", (got) => void (term = got));
    await page.until("baton.debug.snapshot().devices.length == 2");
    await page.evaluate(
      `Promise.all([${ALL}].map((n) => baton.send("all", n)))`,
    );
    await Promise.all(ALL.map((n) => phone.send("all", n)));
    await page.until(`heard.length >= ${MESSAGES}`);
    await eventually("the phone has all", () => heard.length >= MESSAGES);
    same("the page's messages", await page.evaluate("heard"), ALL);
    same("the phone's messages", heard, ALL);
    if (buffers) {
      stage.expect(proxy.polls > 0, "the page doesn't poll");
    } else {
      proxy.upgrades = true;
      await page.until('via == "websocket"');
    }
    const aborted = "terms.map(({ signal }) => signal.aborted)";
    same("its terms have ended", await page.evaluate(aborted), [false]);
    await page.close();
    await eventually("the phone leads", () => term);
    same("the state", term.state, "half done");
  } finally {
    await phone.close();
    proxy.stop();
    relay.kill("SIGKILL");
  }
}

export default {
  everywhere: true,
  waits: true,
  title: "a proxy refuses WebSockets, or also buffers answers",
  run: async (stage) => {
    await behind(stage.as(`${stage.user}-streams`), false, ["worker"]);
    await behind(stage.as(`${stage.user}-buffers`), true, ["tab"]);
    return {};
  },
};
