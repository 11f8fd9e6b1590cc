// A device with a key: its tabs share the key, its token works nowhere else,
// and its stored data depends on the key and on the time offline.
import { createHmac } from "node:crypto";
import { readFileSync } from "node:fs";
import { isDeepStrictEqual } from "node:util";

import { BASES, createBase, KEYS, ONLINE } from "../app.mjs";
import { eventually } from "../lab.mjs";
import { startProxy } from "../proxy.mjs";

const PAGE = `<!doctype html><script type="module">
import { connect } from "/baton/client.js";
const { relay, ...options } = JSON.parse(decodeURIComponent(location.search.slice(1)));
const sign = crypto.subtle.sign.bind(crypto.subtle);
globalThis.signatures = 0;
crypto.subtle.sign = (...given) => sign(...given).finally(() => signatures++);
const baton = await connect(relay, {
  deviceKey: true,
  queue: "indexeddb",
  offlineFor: 3600000,
  token: async (key) => {
    globalThis.key = key;
    return (globalThis.token = await (await fetch("/token?jkt=" + key.jkt)).text());
  },
  ...options,
});
globalThis.errors = [];
baton.on("error", (error) => errors.push(error.message));
globalThis.prefs = baton.state("prefs");
globalThis.baton = baton;
</script>`;

const SEATED = "globalThis.baton?.debug.snapshot().session";
const OPENED = "prefs.ready.then(() => prefs.all(), ({ status }) => status)";
const LOSE_KEY = `new Promise((done) => {
  const name = "baton-key/" + baton.device;
  indexedDB.deleteDatabase(name).onsuccess = () => done(name);
})`;
const LEAD = `globalThis.terms = [];
  baton.on("quality", ({ via }) => (globalThis.via = via));
  void baton.lead("device", (term) => void terms.push(term))`;
/* Ends the page for the library, and returns the body of its goodbye. */
const GOODBYE = `new Promise((done) => {
  globalThis.fetch = async (_, { body }) => done([...body]);
  dispatchEvent(new PageTransitionEvent("pagehide"));
})`;

function tokenFor({ lab, user }, jkt) {
  const secret = readFileSync(lab.settings("r1")["secret-file"], "utf8").trim();
  const exp = Math.floor(Date.now() / 1000) + 600;
  const text = [{ alg: "HS256" }, { ns: "demo", sub: user, exp, cnf: { jkt } }]
    .map((part) => Buffer.from(JSON.stringify(part)).toString("base64url"))
    .join(".");
  return `${text}.${createHmac("sha256", secret).update(text).digest("base64url")}`;
}

async function startApp(stage) {
  const { origin, relay } = await stage.site({
    files: {
      "/app.html": PAGE,
      "/token": (query) => tokenFor(stage, query.get("jkt")),
    },
  });
  const open = async (options, ready = SEATED) => {
    const all = JSON.stringify({ relay: relay.url, ...options });
    const url = `${origin}/app.html?${encodeURIComponent(all)}`;
    const page = await stage.browser.open(url);
    await page.until(ready);
    return page;
  };
  const same = (what, got, wanted) =>
    stage.expect(
      isDeepStrictEqual(got, wanted),
      `${what}: ${JSON.stringify(got)} isn't ${JSON.stringify(wanted)}`,
    );
  const client = (options) =>
    stage.lab.client({
      user: stage.user,
      device: "phone",
      route: () => stage.lab.relayUrl("r2"),
      ...options,
    });
  return { relay, open, same, client };
}

async function copyIsRefused({ same, client }, page) {
  const token = await page.evaluate("token");
  const exported = 'crypto.subtle.exportKey("jwk", key.keyPair.privateKey)';
  const codes = [false, true].map((deviceKey) =>
    client({ token, deviceKey }).then(
      async (copy) => {
        // On a slow machine, connect() resolves before the last refusal.
        const refused = () => copy.debug.snapshot().status.state == "closed";
        await eventually("the copy is refused", refused);
        await copy.close();
        return copy.debug.snapshot().status.code;
      },
      ({ code }) => code,
    ),
  );
  same("a copied token", await Promise.all(codes), [4101, 4101]);
  same("exported", await page.evaluate(`${exported}.catch(() => "no")`), "no");
}

/** The page writes and sends while its relay is away, and closes. */
async function leave({ relay }, page, name, then) {
  await page.until(ONLINE);
  await relay.restart(async () => {
    await page.until(`!(${ONLINE})`);
    await page.evaluate(
      `prefs.set("${name}", 1).catch(() => {}), prefs.saved()`,
    );
    await page.evaluate(`baton.send("all", "${name}")`);
    await then();
    await page.close();
  });
}

async function storedData(app, first, heard) {
  const { open, same } = app;
  await first.evaluate('prefs.set("online", 1)');
  await leave(app, first, "kept", async () => {
    for (const [offlineFor, wanted] of [
      [3600000, { online: 1, kept: 1 }],
      [1, "EXPIRED"],
    ]) {
      const page = await open({ offlineFor }, "globalThis.baton");
      same(`offlineFor ${offlineFor}`, await page.evaluate(OPENED), wanted);
      await page.close();
    }
  });
  const second = await open();
  await eventually("the same key sends", () => heard.length);
  await second.evaluate('prefs.update("kept", (n) => n + 1)');
  // Another script then opens the database, which leaves an empty one.
  await leave(app, second, "lost", async () =>
    second.evaluate(createBase(await second.evaluate(LOSE_KEY))),
  );
  const third = await open();
  await third.until("errors.filter((e) => /deviceKey/.test(e)).length == 2");
  await third.evaluate('baton.send("all", "new")');
  await eventually("the new key sends", () => heard.includes("new"));
  same("messages", heard, ["kept", "new"]);
  same("state", await third.evaluate(OPENED), { online: 1, kept: 2 });
  const sibling = await open();
  const jkt = await third.evaluate("key.jkt");
  same("the new key in another tab", await sibling.evaluate("key.jkt"), jkt);
  await sibling.close();
  return third;
}

/** The return from HTTP takes the last token again, with a new proof. */
async function changesItsWay({ open, same }, proxy) {
  const page = await open({
    device: "moving",
    relay: proxy.url,
    transports: ["own"],
  });
  await page.evaluate(LEAD);
  await page.until('terms.length && globalThis.via == "http"');
  proxy.upgrades = true;
  await page.until('via == "websocket"');
  const aborted = "terms.map(({ signal }) => signal.aborted)";
  same("its terms have ended", await page.evaluate(aborted), [false]);
  return page;
}

async function goodbyeIsProven({ same, relay }, page) {
  await page.until("signatures >= 3");
  await page.evaluate("baton.debug.ping()");
  const body = Buffer.from(await page.evaluate(GOODBYE));
  const url = `${relay.url.replace("ws", "http")}/?leave`;
  same("goodbye", (await fetch(url, { method: "POST", body })).status, 200);
  await page.close();
}

export default {
  everywhere: true,
  title: "a device proves its key, and a copy of its token is refused",
  run: async (stage) => {
    const app = await startApp(stage);
    const { open, same, relay } = app;
    const phone = await app.client();
    const proxy = await startProxy(relay, false);
    const heard = [];
    phone.on("message", ({ data }) => heard.push(data));
    try {
      const [first, sibling] = [await open(), await open()];
      const jkt = await first.evaluate("key.jkt");
      same("the other tab's key", await sibling.evaluate("key.jkt"), jkt);
      same("connections", await relay.connections(), 1);
      await sibling.close();
      await copyIsRefused(app, first);

      const last = await storedData(app, first, heard);
      await last.evaluate("baton.signOut()");
      same("databases", await last.evaluate(BASES), ["baton-store"]);
      same("records", await last.evaluate(KEYS), ["baton-device"]);
      await last.close();
      await goodbyeIsProven(app, await changesItsWay(app, proxy));
      return {};
    } finally {
      await phone.close();
      proxy.stop();
    }
  },
};
