// A site's service worker has no localStorage, where its pages keep their
// device's name.
import { eventually } from "../lab.mjs";

const WORKER = `import { connect } from "/baton/whole.js";
onmessage = async ({ data: { relay, token }, source }) => {
  const baton = await connect(relay, { token });
  source.postMessage(baton.device);
  await baton.close();
};`;

export default {
  needs: "extension",
  title: "a site's service worker is the same device as its pages",
  run: async (stage) => {
    const site = await stage.site({ files: { "/worker.js": WORKER } });
    const token = await stage.lab.token(stage.user);
    const page = await stage.browser.open(`${site.origin}/empty.html`);
    await page.until("location.host");
    const device = await page.evaluate(`(async () => {
      const { connect } = await import("/baton/client.js");
      const baton = await connect("${site.relay.url}", { token: "${token}" });
      await navigator.serviceWorker.register("/worker.js", { type: "module" });
      return baton.device;
    })()`);
    const ask = `navigator.serviceWorker.ready.then(({ active }) => new Promise((done) => {
      navigator.serviceWorker.onmessage = ({ data }) => done(data);
      active.postMessage({ relay: "${site.relay.url}", token: "${token}" });
    }))`;
    await eventually(
      "the worker has the page's name",
      async () => (await page.evaluate(ask)) === device,
    );
    return {};
  },
};
