// An app that leaves the device's name to the library, where the browser
// restricts storage. It runs as a page or as a frame.
import { eventually } from "./lab.mjs";

/* A frame evaluates expressions for its page, because each driver has another
 * way into frames. */
const APP = `<!doctype html>
<script type="module">
  import { connect } from "/baton/client.js";

  onmessage = async ({ data, ports }) => ports[0].postMessage(await eval(data));
  const query = new URLSearchParams(location.search);
  const token = async () =>
    (await fetch("/server/token?user=" + query.get("user"))).text();
  const app = (globalThis.app = { leads: false, errors: [], got: [] });
  const failed = (error) => app.errors.push(String(error));
  onerror = failed;
  onunhandledrejection = ({ reason }) => failed(reason);
  const baton = await connect(query.get("relay"), { token, queue: "indexeddb" });
  baton.on("error", failed);
  baton.on("message", ({ data }) => app.got.push(data));
  baton.lead("user", ({ signal }) => {
    app.leads = true;
    signal.onabort = () => (app.leads = false);
  });
  globalThis.baton = baton;
</script>`;

const inFrame = (expression) => `new Promise((done) => {
  const { port1, port2 } = new MessageChannel();
  port1.onmessage = ({ data }) => done(data);
  frames[0].postMessage(${JSON.stringify(expression)}, "*", [port2]);
})`;

export class Apps {
  #stage;
  #site;

  /** `admits`: see Site. */
  static async start(stage, admits) {
    const apps = new Apps();
    apps.#stage = stage;
    apps.#site = await stage.site({ files: { "/app.html": APP }, admits });
    return apps;
  }

  /**
   * @param {{frame?: boolean, sandbox?: string}} how `frame`: in another
   *   site's page; `sandbox`: that frame's attribute
   */
  async open({ frame, sandbox } = {}) {
    const { origin, otherOrigin, relay } = this.#site;
    const { browser, user } = this.#stage;
    const url = `${origin}/app.html?user=${user}&relay=${relay.url}`;
    const page = await browser.open(frame ? `${otherOrigin}/empty.html` : url);
    await page.until("location.host && document.readyState === 'complete'");
    if (frame) {
      await page.evaluate(`new Promise((done) => {
        const frame = document.createElement("iframe");
        Object.assign(frame, ${JSON.stringify({ sandbox, src: url })});
        frame.onload = () => done();
        document.body.append(frame);
      })`);
    }
    const where = frame ? inFrame : (expression) => expression;
    const app = {
      evaluate: (expression) => page.evaluate(where(expression)),
      until: (expression) => page.until(where(expression)),
      close: () => page.close(),
    };
    await app.until("globalThis.baton?.debug.snapshot().session");
    app.device = await app.evaluate("baton.device");
    return app;
  }

  /**
   * A message that was sent without a relay arrives. Of the apps, one leads
   * after the other as they close. None reports an error.
   */
  async work(apps) {
    const [sender, ...others] = apps;
    await this.#site.relay.restart(async () => {
      await sender.until('baton.debug.snapshot().status.state !== "online"');
      await sender.evaluate(`void baton.send({ tab: baton.tab }, "late")`);
    });
    await sender.until('app.got.includes("late") || app.errors.length');
    const left = new Set([sender, ...others]);
    while (left.size > 0) {
      const leader = await eventually("an app leads", async () => {
        for (const app of left) {
          if (await app.evaluate("app.leads")) {
            return app;
          }
        }
      });
      const errors = await leader.evaluate("app.errors.join()");
      this.#stage.expect(!errors, `it reports ${errors}`);
      left.delete(leader);
      await leader.close();
    }
  }
}
