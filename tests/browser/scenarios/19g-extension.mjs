import { cpSync } from "node:fs";
import path from "node:path";

import { eventually } from "../lab.mjs";

const SNAPSHOT = "baton.debug.snapshot()";

async function install({ lab, browser }) {
  const folder = lab.folder();
  cpSync("tests/browser/extension", folder, { recursive: true });
  cpSync("build/web/whole.js", path.join(folder, "whole.js"));
  return browser.install(folder);
}

/** A web page has a good token, but another origin. */
async function refusesPages({ lab, browser, expect }, relay, token) {
  const page = await browser.open(lab.elsewhere);
  await page.until("location.host");
  const status = await page.evaluate(`import("/baton/client.js")
    .then(({ connect }) => connect("${relay.url}", { token: "${token}" }))
    .then(() => "OK", (error) => error.status)`);
  expect(status === "NOT_ALLOWED", `the relay answers a web page: ${status}`);
  await page.close();
}

/** The service worker and the page are one device with one connection. */
async function share({ expect }, relay, worker, page) {
  await worker.until(`${SNAPSHOT}.devices.some(({ tabs }) => tabs === 2)`);
  const device = await worker.evaluate("baton.device");
  expect(device === (await page.evaluate("baton.device")), "two devices");
  const { devices } = await page.evaluate(SNAPSHOT);
  const { kind } = devices.find((one) => one.device === device).capabilities;
  expect(kind !== "server", "the device counts as a server");
  const connections = await relay.connections();
  expect(connections === 1, `the device has ${connections} connections`);
}

export default {
  needs: "extension",
  title: "an extension's service worker and page are one device",
  run: async (stage) => {
    stage.use("extension");
    const { lab, browser, user, expect } = stage;
    const origin = await install(stage);
    const relay = await lab.relay({ origin });
    const token = await lab.token(user);
    const start = async (context) => {
      await context.until("globalThis.start");
      await context.evaluate(`start("${relay.url}", "${token}")`);
      await context.until(`${SNAPSHOT}.session`);
      return context;
    };
    const open = () => browser.open(`${origin}/page.html`);
    let worker = await start(await browser.serviceWorker(origin));
    await worker.until("leads");
    const page = await start(await open());
    await share(stage, relay, worker, page);
    await refusesPages(stage, relay, token);
    await page.close();
    await worker.until("leads");

    // The browser stops the worker while its message waits for a relay.
    const device = await worker.evaluate("baton.device");
    const got = [];
    const route = () => lab.relayUrl("r1");
    const other = await lab.client({ user, device: "other", route });
    other.on("message", ({ data }) => got.push(data));
    await relay.restart(async () => {
      await worker.until(`${SNAPSHOT}.status.state !== "online"`);
      await worker.evaluate(`baton.send({ device: "other" }, "late")`);
      await worker.close();
    });
    const waker = await open();
    await waker.until("globalThis.start");
    await waker.evaluate("void chrome.runtime.sendMessage(0)");
    worker = await start(await browser.serviceWorker(origin));
    await eventually("the message arrives", () => got.includes("late"));
    const again = await worker.evaluate("baton.device");
    expect(again === device, "the next worker is another device");
    const errors = await worker.evaluate("errors.join()");
    expect(!errors, `the worker reports ${errors}`);
    await other.close();
    return {};
  },
};
