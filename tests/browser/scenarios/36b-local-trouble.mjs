// What Chromium does to tabs without a relay: it clears their data, caches them,
// throttles their timers, and runs pages of 0.5.0 beside them.
import { readFileSync } from "node:fs";

import { libraries } from "../../../web/released/archive.mjs";
import { startApp } from "../app.mjs";
import { eventually } from "../lab.mjs";

const SCRIPT = `
const query = new URLSearchParams(location.search);
const { connect } = await import(query.get("library") ?? "/baton/local-client.js");
const baton = await connect({ scope: query.get("scope") });
globalThis.heard = [];
baton.on("message", ({ data }) => heard.push(data));
baton.on("gap", () => heard.push("gap"));
globalThis.doc = baton.state("doc");
await doc.ready;
globalThis.lead = () => void (globalThis.off = baton.lead("sync", (term) => void (globalThis.term = term)));
globalThis.baton = baton;`;
const LEADS = "globalThis.term?.right() > 0";
const TWO_TABS = "baton.debug.snapshot().devices[0].tabs == 2";
const BACKUP = 'baton.debug.snapshot().roles.sync == "backup"';

const PARTS = {
  async "cleared data"({ open, site }) {
    const old = await open();
    await old.evaluate('lead(); doc.set("user", "alice")');
    await old.until(LEADS);
    site.headers["Clear-Site-Data"] = '"storage"';
    await old.evaluate('fetch("/empty.html").then(() => true)');
    delete site.headers["Clear-Site-Data"];
    await old.until('doc.get("user") === undefined');
    const fresh = await open();
    await fresh.evaluate("lead()");
    await old.until(TWO_TABS);
    await fresh.until(TWO_TABS);
    await eventually("one leader and one backup", async () => {
      const roles = await Promise.all(
        [old, fresh].map((page) =>
          page.evaluate("baton.debug.snapshot().roles.sync"),
        ),
      );
      return String(roles.sort()) == "backup,leader";
    });
  },

  async "the back-forward cache"({ open, site }) {
    const [writer, reader] = [await open(), await open()];
    await reader.navigate(`${site.origin}/empty.html`);
    await reader.until("!globalThis.baton");
    await writer.evaluate('baton.send("all", "missed")');
    await reader.back();
    await reader.until('heard.includes("gap")');
  },

  async "the write of a closing tab"({ open }) {
    const [stays, closes] = [await open(), await open()];
    await stays.until(TWO_TABS);
    await closes.evaluate(
      'addEventListener("visibilitychange", () => doc.set("draft", 1))',
    );
    await closes.close();
    await stays.until('doc.get("draft") == 1');
  },

  async "a hidden leader under the manual's policy"({ open, site }) {
    const manual = readFileSync("docs/reference/browsers.md", "utf8");
    [site.headers["Content-Security-Policy"]] = /^script-src .*/m.exec(manual);
    const leader = await open();
    delete site.headers["Content-Security-Policy"];
    await open();
    await leader.until("document.hidden");
    await leader.evaluate(`
      globalThis.setTimeout = () => 0; // as throttled as can be
      globalThis.readings = 0;
      const { query } = LockManager.prototype;
      LockManager.prototype.query = function () { return readings++, query.call(this); };
      lead()`);
    await leader.until("globalThis.term && readings > 15");
  },

  async "a page of 0.5.0"({ open, same }) {
    const old = await open({ library: "/released.js" });
    await old.evaluate('lead(); doc.set("by", "old")');
    await old.until(LEADS);
    const fresh = await open();
    same("its data", await fresh.evaluate('doc.get("by")'), "old");
    for (const [holder, heir, state] of [
      [old, fresh, 1],
      [fresh, old, 2],
    ]) {
      await holder.activate();
      await heir.evaluate("lead()");
      await heir.until(BACKUP);
      await holder.evaluate(`term.state = ${state}; off()`);
      await heir.until(LEADS);
      same("the state", await heir.evaluate("term.state"), state);
      await holder.evaluate(`baton.send("all", ${state})`);
      await heir.until(`heard.includes(${state})`);
    }
  },
};

export default {
  title: "tabs without a relay survive cleared data, the cache and throttling",
  needs: "freeze",
  /** @param {import("../stage.mjs").Stage} stage */
  run: async (stage) => {
    const { site, same } = await startApp(stage, {
      "/local.html":
        '<!doctype html><script type="module" src="/local.js"></script>',
      "/local.js": SCRIPT,
      "/released.js": libraries()["0.5.0"]["client.js"],
    });
    for (const [scope, part] of Object.entries(PARTS)) {
      const pages = [];
      const open = async (more) => {
        const query = new URLSearchParams({ scope, ...more });
        const url = `${site.origin}/local.html?${query}`;
        pages.push(await stage.browser.open(url));
        await pages.at(-1).until("globalThis.baton");
        return pages.at(-1);
      };
      await part({ open, site, same }).catch((error) =>
        stage.expect(false, `${scope}: ${error.message}`),
      );
      await Promise.allSettled(pages.map((page) => page.close()));
    }
    return {};
  },
};
