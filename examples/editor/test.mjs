import assert from "node:assert/strict";

import * as Y from "yjs";

import { eventually } from "../kit/site.mjs";

const shows = (page, text) =>
  page.until(`area.value == ${JSON.stringify(text)}`);
const type = (page, at, text) =>
  page.evaluate(`{
    area.setRangeText(${JSON.stringify(text)}, ${at}, ${at});
    area.dispatchEvent(new Event("input"));
  }`);

async function stored(device) {
  const doc = new Y.Doc();
  const answer = await fetch(`${device.url}api/doc`);
  Y.applyUpdate(doc, new Uint8Array(await answer.arrayBuffer()));
  return doc.getText().toString();
}

export default {
  "two devices edit offline and merge": async (site) => {
    const devices = [site.laptop, site.phone];
    const pages = await Promise.all(devices.map((device) => device.open()));
    await Promise.all(pages.map((page) => page.until("!area.disabled")));
    await type(pages[0], 0, "Milk\n");
    await shows(pages[1], "Milk\n");

    devices.forEach((device) => device.offline());
    await Promise.all(
      pages.map((page) => page.until('saving.textContent != "Online"')),
    );
    await type(pages[0], 0, "Bread\n");
    await type(pages[1], 5, "Apples\n");
    devices.forEach((device) => device.online());

    const merged = "Bread\nMilk\nApples\n";
    await Promise.all(pages.map((page) => shows(page, merged)));
    await eventually(
      "the backend's copy",
      async () => (await stored(site.laptop)) === merged,
    );
    await site.shot(pages[1], "page");
    await Promise.all(pages.map((page) => page.close()));
    await shows(await (await site.device()).open(), merged);
  },

  "a paste that is longer than a message arrives": async (site) => {
    const pages = [await site.laptop.open(), await site.phone.open()];
    await Promise.all(pages.map((page) => page.until("!area.disabled")));
    // One of them doesn't lead, so the backend can't carry its paste.
    let all = "";
    for (const [at, page] of pages.entries()) {
      const paste = `${String(at).repeat(69)}\n`.repeat(1000);
      await type(page, 0, paste);
      await type(page, 0, "!");
      all = `!${paste}${all}`;
      await pages[1 - at].until(`area.value.length == ${all.length}`);
    }
    await Promise.all(pages.map((page) => shows(page, all)));
    await eventually(
      "the backend's copy",
      async () => (await stored(site.laptop)) === all,
    );
  },

  "a leader's read shuts its predecessor out": async (site) => {
    const url = `${site.laptop.url}api/doc?epoch=`;
    const put = async (epoch) =>
      (await fetch(url + epoch, { method: "PUT" })).status;
    assert.equal(await put(13), 204);
    await fetch(url + 16);
    assert.deepEqual([await put(13), await put(16)], [409, 204]);
  },

  "the overview shows both devices and their leader": async (site) => {
    const page = await site.open(await site.overview());
    const leader = 'document.querySelector(".leads a")?.textContent';
    const press = (selector) =>
      page.evaluate(`document.querySelector("${selector}").click()`);
    await page.until(leader);
    const first = await page.evaluate(leader);
    const second = first === "Laptop" ? "Phone" : "Laptop";

    await press(".leads button");
    await page.until(`${leader} == "${second}"`);
    await press("section:not(.leads) button");
    await press(".leads input");
    await page.until(`${leader} == "${first}"`);
    await page.until(`summary.textContent.startsWith("${first} leads")`);
    await site.shot(page, "overview");
  },
};
