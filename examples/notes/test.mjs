import assert from "node:assert/strict";
import { Readable } from "node:stream";
import { isDeepStrictEqual } from "node:util";

import { eventually, pause } from "../kit/site.mjs";

const EDITS = 1000;
const NOTES = 20; // of each device
const OFFLINE_MS = 90_000; // with --full

/* A user's hands and eyes. */
const USER = `{
  const areas = () => [...document.querySelectorAll("textarea")];
  globalThis.find = (start) => areas().find(({ value }) => value.startsWith(start));
  globalThis.texts = () => areas().map(({ value }) => value).sort().join("|");
  globalThis.add = (text) => {
    document.querySelector("input").value = text;
    document.querySelector("form").requestSubmit();
  };
  globalThis.type = (start, more) => {
    const area = find(start);
    area.value += more;
    area.dispatchEvent(new Event("input", { bubbles: true }));
  };
  globalThis.press = (start, button) => find(start).parentNode.querySelector(button).click();
}`;
/* Only one case is about the service worker; in the others, pages lead. */
const NO_SYNC =
  "void (SyncManager.prototype.register = (tag) => (globalThis.tag = tag))";

async function ready(page, state = "online") {
  await page.until('!document.querySelector("form").inert');
  await page.until(`state.textContent == "${state}"`);
  await page.evaluate(USER);
  await page.evaluate(NO_SYNC);
  return page;
}

const open = async (device, state) => ready(await device.open(), state);
const shows = (page, texts) =>
  page.until(`texts() == ${JSON.stringify(texts.toSorted().join("|"))}`);

async function cut(device, ...pages) {
  device.offline();
  for (const page of pages) {
    await page.until('state.textContent != "online"');
  }
}

/** The browser fires this event when a real network returns. */
async function mend(device, ...pages) {
  device.online();
  for (const page of pages) {
    await page.evaluate('dispatchEvent(new Event("online"))');
  }
}

async function stored(site, texts) {
  let got;
  const read = async () => {
    const end = (json) => (got = JSON.parse(json).flatMap(([, all]) => all));
    await site.backend.default({ method: "GET" }, { end });
    return isDeepStrictEqual(got.sort(), texts.toSorted());
  };
  const missing = () => texts.find((text) => !got.includes(text));
  await eventually(
    () =>
      `the backend has ${got.length} of ${texts.length} texts, and lacks "${missing()}"`,
    read,
  );
}

const leaderOf = (pages) =>
  eventually("a tab leads", async () => {
    const hidden = pages.map((page) => page.evaluate("leads.hidden"));
    return pages[(await Promise.all(hidden)).indexOf(false)];
  });

/** Makes edits `from` to `to` of a device, and records them in `notes`. */
async function edit(site, page, { name, notes }, from, to) {
  const calls = [];
  for (let n = from; n < to; n++) {
    if (n === from || n === NOTES) {
      await shows(page, notes);
    }
    const start = `${name} ${n % NOTES}:`;
    calls.push(
      n < NOTES ? `add("${start} ${n}")` : `type("${start}", " ${n}")`,
    );
    notes[n % NOTES] = `${notes[n % NOTES] ?? start} ${n}`;
    if (site.full || (n + 1) % NOTES === 0 || n + 1 === to) {
      await page.evaluate(calls.splice(0).join());
      await pause(site.full ? OFFLINE_MS / (EDITS / 2) : 0);
    }
  }
}

async function offlineEdits(site) {
  const { laptop, phone } = site;
  const [leader, second] = [await open(laptop), await open(laptop)];
  const pages = [leader, second];
  if ((await leaderOf(pages)) !== leader) {
    pages.reverse();
  }
  const other = await open(phone);
  await second.evaluate("navigator.serviceWorker.ready.then(() => {})");
  await Promise.all([cut(laptop, ...pages), cut(phone, other)]);
  const [one, two] = ["laptop", "phone"].map((name) => ({ name, notes: [] }));
  const onLaptop = async () => {
    await edit(site, pages[0], one, 0, EDITS / 4);
    // A page that opens offline shows what storage has.
    const later = await open(laptop, "offline");
    await shows(later, one.notes);
    pages[0].kill();
    await edit(site, pages[1], one, EDITS / 4, EDITS / 2);
    return later;
  };
  const [later] = await Promise.all([
    onLaptop(),
    edit(site, other, two, 0, EDITS / 2),
  ]);
  const from = performance.now();
  await Promise.all([mend(laptop, pages[1], later), mend(phone, other)]);
  const all = [...one.notes, ...two.notes];
  await stored(site, all);
  const ms = Math.round(performance.now() - from);
  await Promise.all([pages[1], later, other].map((page) => shows(page, all)));
  return `all at the backend ${ms} ms after the network returned`;
}

async function lateWrite(site) {
  const pages = [await open(site.laptop), await open(site.phone)];
  const leader = await leaderOf(pages);
  const other = pages.find((page) => page !== leader);
  const { backend } = site;
  let late;
  site.backend = {
    default: async (request, response) => {
      const { method, url } = request;
      const body = method === "PUT" ? await request.toArray() : [];
      const copy = Object.assign(Readable.from(body), { method, url });
      const holds = !late && String(body).includes("Milk");
      return holds ? (late = copy) : backend.default(copy, response);
    },
  };
  await other.evaluate('add("Milk")');
  await eventually("the leader writes", () => late);
  leader.kill();
  await other.evaluate('type("Milk", " and tea")');
  await stored(site, ["Milk and tea"]);
  let code;
  const writeHead = (status) => ({ end: () => (code = status) });
  await backend.default(late, { writeHead });
  assert.equal(code, 409);
  await stored(site, ["Milk and tea"]);
}

async function conflict(site) {
  const origin = await site.browser.install(site.setup.extension);
  site.atEnd(() =>
    site.browser.send("Extensions.uninstall", { id: new URL(origin).host }),
  );
  const page = await open(site.laptop);
  const popup = await ready(await site.open(`${origin}/index.html`));
  await page.evaluate('add("Dinner on Friday"), add("Call the plumber")');
  await shows(popup, ["Dinner on Friday", "Call the plumber"]);

  await cut(site.phone, popup); // the extension's way to the app
  const worker = await site.browser.serviceWorker(origin);
  const quote = "Simple things should be simple";
  await worker.evaluate(
    `void chrome.contextMenus.onClicked.dispatch({ selectionText: "${quote}" })`,
  );
  await popup.until('find("Simple")');
  await popup.evaluate('type("Dinner", " at eight"), press("Call", ".delete")');
  await page.evaluate('type("Dinner", " with Sam")');
  await mend(site.phone, popup);
  const both = ["Dinner on Friday at eight", "Dinner on Friday with Sam"];
  await Promise.all([page, popup].map((one) => shows(one, [...both, quote])));
  await stored(site, [...both, quote]);
  await site.shot(page, "conflict");

  await page.evaluate(`press("${both[0]}", ".keep")`);
  await shows(popup, [both[0], quote]);
  await stored(site, [both[0], quote]);
  await site.shot(popup, "extension");
}

async function backgroundSync(site) {
  const page = await open(site.laptop);
  await page.evaluate("navigator.serviceWorker.ready.then(() => {})");
  await cut(site.laptop, page);
  await page.evaluate('add("Written in a tunnel")');
  const later = await open(site.laptop, "offline");
  await shows(later, ["Written in a tunnel"]);
  const tag = await page.evaluate("tag");
  await Promise.all([page.close(), later.close()]);
  site.laptop.online();
  // The browser knows nothing of the cut, so a page without the app fires the
  // event.
  const empty = await site.laptop.open("base.css");
  await empty.evaluate(
    `navigator.serviceWorker.ready.then(({ sync }) => sync.register("${tag}"))`,
  );
  await stored(site, ["Written in a tunnel"]);
}

export default {
  "1,000 offline edits survive a killed leader": offlineEdits,
  "the backend refuses a killed leader's late write": lateWrite,
  "a conflict with the extension is shown and settled": conflict,
  "the service worker syncs without a page": backgroundSync,
};
