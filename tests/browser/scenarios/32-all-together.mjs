// The manual's room of two users behind a proxy without WebSockets: first as it
// is printed, then with device keys and encryption.
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import path from "node:path";

import { startProxy } from "../proxy.mjs";
import { chat, shows } from "../rooms.mjs";

const MANUAL = readFileSync("docs/build/rooms.md", "utf8");
/* The proxy is the login service, too. */
const PRINTED = /^```html\n(.*?)^```/ms
  .exec(MANUAL)[1]
  .replace(/http:.*\/token/, "/login");
const GUARDED = PRINTED.replace(
  /const token = .*/,
  `const token = ({ jkt }) => fetch(login + "&jkt=" + jkt)
    .then(async (answer) => (globalThis.given = await answer.text()));`,
)
  .replace(
    "{ token }",
    "{ token, deviceKey: true, encrypt: new Uint8Array(32).fill(7), device: location.search.slice(1) }",
  )
  .replace(
    "</script>",
    `if (location.hash) room.lead(async ({ signal }) => {
      signal.onabort = () => void room.send("all", "bye").catch(() => {});
      await room.send("all", "hello");
      globalThis.leads = true;
    });
    </script>`,
  );

/** Returns the close code for a device that has only the token. */
const copy = (token, deviceKey) => `import("/baton/client.js")
  .then(({ connect }) => connect("/", { token: "${token}", device: "copy", deviceKey: ${deviceKey} }))
  .then((baton) => new Promise((done) => baton.on("status", ({ state, code }) =>
    /closed|online/.test(state) && done(code))), ({ code }) => code)`;

const login = ({ env }, query) =>
  execFileSync(path.join(env.DEV_BIN, "baton-token"), [
    ...["sign", "--secret-file", path.join(env.DEV_DATA, "secret")],
    ...["--ns", "acme", "--rooms", query.get("room")],
    ...["--user", query.get("user")],
    ...(query.has("jkt") ? ["--jkt", query.get("jkt")] : []),
  ]);

export default {
  everywhere: true,
  waits: true,
  title: "the manual's room without WebSockets, also with keys and encryption",
  run: async (stage) => {
    const { lab, browser } = stage;
    const relay = await lab.relay({ origin: "" });
    const proxy = await startProxy(relay, false, {
      "/": () => PRINTED,
      "/guarded": () => GUARDED,
      "/login": (query) => login(lab, query),
    });
    const origin = new URL(proxy.url.replace("ws", "http")).origin;
    try {
      const printed = await chat(browser, `${origin}/`);
      await Promise.all(printed.map((page) => page.close()));
      stage.expect(/"hello"/.test(proxy.posted), "the proxy sees nothing");
      proxy.posted = "";
      const [alice, bob] = await chat(browser, `${origin}/guarded`);
      const token = (await alice.evaluate("given")).trim();
      const codes = await bob.evaluate(
        `Promise.all([${[false, true].map((key) => copy(token, key))}])`,
      );
      stage.expect(`${codes}` == "4101,4101", `a copied token: ${codes}`);
      // Alice's first tab keeps the connection while this one closes.
      const page = await browser.open(`${origin}/guarded?alice#leads`);
      await page.until("globalThis.leads");
      await page.evaluate(
        'void setTimeout(() => location.replace("/healthz"))',
      );
      await bob.until(shows("pre", "alice: bye"));
      stage.expect(!/"(hello|bye)"/.test(proxy.posted), "it sees plaintext");
    } finally {
      proxy.stop();
      relay.kill("SIGKILL");
    }
    return {};
  },
};
