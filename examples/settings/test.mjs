import assert from "node:assert/strict";
import { once } from "node:events";
import { existsSync, readFileSync, writeFileSync } from "node:fs";

import { eventually, quantile } from "../kit/site.mjs";
import { folderOf } from "./setup.mjs";

const fileOf = (site) => `${folderOf(site)}/profiles.json`;
const read = (site) =>
  existsSync(fileOf(site)) ? JSON.parse(readFileSync(fileOf(site))) : {};
const save = (site, changes) =>
  writeFileSync(fileOf(site), JSON.stringify({ ...read(site), ...changes }));
const form = (name) => `list.querySelector("[data-name=${name}]")`;
const profile = (fontSize) => ({ theme: "dark", fontSize });

/** Starts a window of the editor. `leads()` waits until it leads. */
function editor(site) {
  const child = site.spawn("editor.mjs", [folderOf(site)], {
    stdio: ["ignore", "pipe", "inherit"],
  });
  child.stdout.on("readable", () => {});
  return {
    leads: () =>
      eventually("a leader", () => child.stdout.readableLength && child),
  };
}

export default {
  "changes pass both ways": async (site) => {
    const page = await site.laptop.open();
    await editor(site).leads();
    await eventually("the file", () => existsSync(fileOf(site)));
    save(site, { work: profile(12), talks: profile(24) });
    await page.until(`${form("work")}?.fontSize.value == 12`);
    await page.evaluate(`{
      const { theme } = ${form("work")};
      theme.value = "light";
      theme.dispatchEvent(new Event("change", { bubbles: true }));
    }`);
    await eventually(
      "the page's change",
      () => read(site).work.theme === "light",
    );
    await site.shot(page, "page");
    await page.evaluate(`${form("talks")}.lastElementChild.click()`);
    await eventually("the removal", () => !read(site).talks);

    const profiles = (await site.connect()).state("profiles");
    const [times, seen] = [[], []];
    profiles.subscribe(
      "work",
      (now) => (seen[now.fontSize] = performance.now()),
    );
    for (let n = 100; n < (site.full ? 300 : 110); n++) {
      const start = performance.now();
      save(site, { work: profile(n) });
      times.push((await eventually(`font size ${n}`, () => seen[n])) - start);
    }
    return `median ${quantile(times, 0.5).toFixed(1)} ms from the file to another device`;
  },

  "a profile that is too large stops no other": async (site) => {
    const profiles = (await site.connect()).state("profiles");
    await editor(site).leads();
    await eventually("the file", () => existsSync(fileOf(site)));
    const large = { theme: "x".repeat(70_000) };
    save(site, { large, small: profile(11) });
    await eventually("the file's change", () => profiles.get("small"));
    await profiles.set("remote", profile(12));
    await eventually("the other change", () => read(site).remote);
    assert.deepEqual(read(site).large, large);
  },

  "nothing is lost when the leader is killed": async (site) => {
    const profiles = (await site.connect()).state("profiles");
    await profiles.set("old", profile(10));
    const leader = await editor(site).leads();
    await eventually("the file", () => read(site).old);
    editor(site);
    leader.kill("SIGKILL");
    await once(leader, "exit");
    save(site, { inFile: profile(11) });
    await profiles.set("inPage", profile(12));
    const all = { old: profile(10), inFile: profile(11), inPage: profile(12) };
    await eventually(
      "both changes",
      () => read(site).inPage && profiles.get("inFile"),
    );
    assert.deepEqual([read(site), profiles.all()], [all, all]);
  },

  "the native-messaging host reads and writes": async (site) => {
    const host = site.spawn("host.mjs", [], {
      stdio: ["pipe", "pipe", "inherit"],
    });
    let said = Buffer.alloc(0);
    host.stdout.on("data", (chunk) => (said = Buffer.concat([said, chunk])));
    const body = Buffer.from(
      JSON.stringify({ name: "work", profile: profile(9) }),
    );
    host.stdin.write(Buffer.concat([Buffer.of(body.length, 0, 0, 0), body]));
    const profiles = (await site.connect()).state("profiles");
    await eventually("the host's write", () => profiles.get("work"));
    await profiles.set("home", profile(8));
    await eventually("the host's message", () => said.includes('"home"'));
    assert.ok(JSON.parse(said.subarray(4, 4 + said.readUInt32LE())).profiles);
    host.stdin.end();
    assert.deepEqual(await once(host, "exit"), [0, null]);
  },
};
