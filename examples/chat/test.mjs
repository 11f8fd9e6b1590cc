import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import * as fs from "node:fs";
import path from "node:path";

import { freePort } from "../kit/ports.mjs";
import { eventually } from "../kit/site.mjs";
import { instances } from "./setup.mjs";

const MARK = 'list.querySelector("b").textContent';
const LEADS = 'role.textContent == "This tab rings."';

async function leaderOf(tabs) {
  return eventually("a tab leads", async () => {
    const leads = await Promise.all(tabs.map((tab) => tab.evaluate(LEADS)));
    return tabs[leads.indexOf(true)];
  });
}

/** Bob writes to the user. Returns the only tab that has rung. */
async function ringing(bob, user, tabs, said) {
  await bob.evaluate(
    `to.value = "${user}", text.value = "${said}", form.requestSubmit()`,
  );
  const shown = `list.querySelector("span").textContent == "${said}"`;
  await Promise.all([bob, ...tabs].map((tab) => tab.until(shown)));
  await bob.until(`${MARK} == "Delivered"`);
  const marks = await Promise.all(tabs.map((tab) => tab.evaluate(MARK)));
  assert.deepEqual(marks.filter(Boolean), ["Ring!"]);
  return tabs[marks.indexOf("Ring!")];
}

const scenario = (query) => async (site) => {
  const [one, two] = await instances(site);
  const open = async ({ url }, user) => {
    const page = await site.open(`${url}?user=${user}${query}`);
    await page.until('role.textContent.startsWith("This tab")');
    return page;
  };
  const first = await open(one, site.user);
  await first.until(LEADS);
  const bob = await open(two, "bob");
  let tabs = [first];
  for (const instance of [one, one, two]) {
    tabs.push(await open(instance, site.user));
  }
  const onTwo = tabs.at(-1);

  const figures = [];
  const replace = async (how, lose, left) => {
    const begun = performance.now();
    await lose();
    await leaderOf((tabs = left));
    figures.push(`${how} ${Math.round(performance.now() - begun)} ms`);
    return ringing(bob, site.user, tabs, `And after the leader ${how}?`);
  };
  const without = (tab) => tabs.filter((other) => other != tab);

  const hung = await ringing(bob, site.user, tabs, "Lunch at noon?");
  await hung.send("Debugger.enable");
  const pause = () => hung.send("Debugger.pause");
  const closed = await replace("hung", pause, without(hung));
  await site.shot(closed, `ringing${query.slice(1)}`);
  await site.shot(bob, `sender${query.slice(1)}`);
  await hung.send("Debugger.resume");
  await hung.until(`!(${LEADS}) && ${MARK} == ""`);
  await hung.close();

  if (closed != onTwo) {
    await replace("closed", () => closed.close(), without(closed));
  }
  const kill = () => one.child.kill("SIGKILL");
  await replace("lost its instance", kill, [onTwo]);
  return `the next tab leads after: ${figures.join(", ")}`;
};

/** Starts the smaller chat of the manual, as it is printed. Returns its URL. */
async function startManual(site) {
  const manual = fs.readFileSync("docs/build/socket-io.md", "utf8");
  const block = (kind) => manual.split(`\`\`\`${kind}\n`)[1].split("```")[0];
  const [cwd, port] = [site.lab.folder(), await freePort()];
  ["public", "node_modules"].forEach((name) => fs.mkdirSync(`${cwd}/${name}`));
  for (const name of [
    "node_modules/express",
    "node_modules/socket.io",
    "../node_modules/@baton",
  ]) {
    fs.symlinkSync(
      path.join(site.folder, name),
      `${cwd}/node_modules/${path.basename(name)}`,
    );
  }
  fs.cpSync(`${site.lab.env.DEV_DATA}/secret`, `${cwd}/secret`);
  fs.writeFileSync(`${cwd}/public/index.html`, block("html"));
  fs.writeFileSync(
    `${cwd}/server.mjs`,
    block("js")
      .replace("3000", port)
      .replace("ws://127.0.0.1:7401", site.relay.url),
  );
  const server = spawn(process.execPath, ["server.mjs"], { cwd });
  server.stderr.pipe(process.stderr);
  site.atEnd(() => server.kill("SIGKILL"));
  const url = `http://127.0.0.1:${port}/`;
  await eventually("the server", () => fetch(url).catch(() => false));
  return url;
}

export default {
  "the manual's page rings": async (site) => {
    const page = await site.open(await startManual(site));
    // It types until it leads.
    await page.until(`(
      document.querySelector("input").dispatchEvent(new Event("change", { bubbles: true })),
      document.querySelector("pre").textContent.includes("Ring!"))`);
  },

  "one tab rings, at either instance": scenario(""),
  "the same over long polling": scenario("&polling"),
};
