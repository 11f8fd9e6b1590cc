import { spawn } from "node:child_process";
import { once } from "node:events";
import { symlinkSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import path from "node:path";

import { freePort } from "../../../examples/kit/ports.mjs";
import { blockOf, dataOf, runShell, withBatonDev } from "../manual.mjs";

const PAGE = "docs/build/encryption.md";
const $ = (tag) => `document.querySelector("${tag}")`;

async function startLogin(cwd, port, { said, url }) {
  const { build } = createRequire(path.resolve("web/package.json"))("esbuild");
  await build({
    stdin: {
      contents: blockOf(PAGE, "js").replace("3000", port),
      resolveDir: cwd,
    },
    alias: { "@baton/server": path.resolve("sdk/node/src/index.ts") },
    bundle: true,
    platform: "node",
    format: "esm",
    outfile: `${cwd}/login.mjs`,
  });
  writeFileSync(
    `${cwd}/notes.html`,
    blockOf(PAGE, "html").replaceAll("http://127.0.0.1:7401", url),
  );
  symlinkSync(dataOf(said), `${cwd}/.baton`);
  const login = spawn(process.execPath, ["login.mjs"], {
    cwd,
    stdio: ["ignore", "pipe", "inherit"],
  });
  await once(login.stdout, "readable");
  return login;
}

async function follow(stage, origin, { said, url }) {
  const { browser, lab } = stage;
  async function device(passphrase) {
    const tab = await browser.open(origin, {
      context: await browser.newContext(),
    });
    await tab.until(`!!${$("input")}.onchange`, 60_000);
    await tab.evaluate(
      `${$("input")}.value = "${passphrase}", ${$("input")}.onchange()`,
    );
    return tab;
  }
  const first = await device("right");
  await first.evaluate(
    `${$("textarea")}.value = "door 4711", ${$("textarea")}.oninput()`,
  );
  const second = await device("right");
  await second.until(`${$("textarea")}.value == "door 4711"`);
  const third = await device("wrong");
  await third.until(`${$("pre")}.textContent == "UNREADABLE"`);
  await third.until(`${$("textarea")}.disabled`);
  const stored = await runShell(lab, PAGE, said);
  stage.expect(/"value_hex": ?"b1/.test(stored), `the cluster has ${stored}`);
  const copied = await third.evaluate(`(async () => {
    const { connect } = await import("${url}/baton/client.js");
    const { name } = performance.getEntries().find(({ name }) => /jkt=/.test(name));
    const token = await (await fetch(name)).text();
    const baton = await connect("${url}", { token, device: "other", wait: false });
    return new Promise((done) => baton.on("status", ({ state, code }) => (code || state == "online") && done(code)));
  })()`);
  stage.expect(copied == 4101, `a copied token gets the code ${copied}`);
  await Promise.all([first, second, third].map((tab) => tab.close()));
}

export default {
  title: "the manual's notes are encrypted, and their token needs its key",
  run: async (stage) => {
    await withBatonDev(stage.lab, ["--demo", "examples/demo"], async (dev) => {
      const port = await freePort();
      const login = await startLogin(stage.lab.folder(), port, dev);
      await follow(stage, `http://127.0.0.1:${port}/`, dev).finally(() =>
        login.kill(),
      );
    });
    return {};
  },
};
