import { cpSync, writeFileSync } from "node:fs";
import path from "node:path";

import { eventually } from "../lab.mjs";
import { findSnippets } from "../snippets/find.mjs";

export default {
  needs: "extension",
  title: "the manual's service worker of an extension passes a message on",
  run: async (stage) => {
    stage.use("extension");
    const { lab, browser, user } = stage;
    const relay = await lab.relay({ origin: "*" });
    const code = findSnippets()
      .get("docs/reference/browsers.md: Extensions")
      .replace("@baton/client/whole", "./whole.js")
      .replace("wss://relay.example", relay.url);
    const folder = lab.folder();
    const file = (name) => path.join(folder, name);
    cpSync("tests/browser/extension/manifest.json", file("manifest.json"));
    cpSync("build/web/whole.js", file("whole.js"));
    writeFileSync(file("page.html"), "<title>popup</title>");
    const token = await lab.token(user);
    writeFileSync(file("app.js"), `const token = "${token}";\n${code}`);

    const route = () => relay.url;
    const phone = await lab.client({ user, device: "phone", route });
    let devices, heard;
    phone.on("presence", (event) => ({ devices } = event));
    phone.on("message", ({ data }) => (heard = data));
    const origin = await browser.install(folder);
    await eventually("the worker connects", () => devices?.length == 2, 60000);
    const page = await browser.open(`${origin}/page.html`);
    await page.until("document.title == 'popup'");
    await page.evaluate("void chrome.runtime.sendMessage('hello')");
    await eventually("the message arrives", () => heard == "hello");
    await phone.close();
    relay.kill("SIGKILL");
    return {};
  },
};
