// Builds the site, checks its links, and uses it in Chromium: ./dev test browser/site
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import * as fs from "node:fs";
import path from "node:path";
import { after, test } from "node:test";
import { pathToFileURL } from "node:url";

import { Chromium } from "../../tests/browser/chromium.mjs";

fs.mkdirSync("build", { recursive: true });
const folder = fs.mkdtempSync("build/site-test-");
process.on("exit", () => fs.rmSync(folder, { recursive: true }));
execFileSync(process.execPath, ["docs/site/build.mjs", folder]);

const files = new Map(
  fs
    .readdirSync(folder, { recursive: true })
    .filter((name) => fs.statSync(`${folder}/${name}`).isFile())
    .map((name) => [name, fs.readFileSync(`${folder}/${name}`, "utf8")]),
);
const pages = [...files].filter(([name]) => name.endsWith(".html"));
const browser = new Chromium();
after(() => browser.close());

const $ = (selector) => `document.querySelector(${JSON.stringify(selector)})`;

async function open(name) {
  const tab = await browser.open(pathToFileURL(`${folder}/${name}`).href);
  await tab.until(`${$("main")} && document.readyState == "complete"`, 60_000);
  return tab;
}

function isAlive(from, link) {
  const [target, anchor] = decodeURI(link).split("#");
  const text = files.get(target ? path.join(path.dirname(from), target) : from);
  return link[0] != "/" && text?.includes(anchor ? ` id="${anchor}"` : "");
}

test("links are relative and alive, and nothing loads from another host", () => {
  const dead = pages.flatMap(([name, html]) =>
    [...html.matchAll(/<(\w+)[^>]* (?:href|src)="([^"]*)"/g)]
      .filter(([, tag, link]) => !(tag == "a" && /^[a-z]+:/.test(link)))
      .filter(([, , link]) => !isAlive(name, link))
      .map(([, , link]) => `${name}: ${link}`),
  );
  assert.deepEqual(dead, []);
});

test("docs/README.md names each page for users", () => {
  const unnamed = pages
    .filter(([name]) => /^(start|build|operate|reference|api)\//.test(name))
    .filter(([, html]) => !html.includes('aria-current="page"'))
    .map(([name]) => name);
  assert.deepEqual(unnamed, []);
});

test("each library has its signatures", () => {
  for (const [name, signature] of Object.entries({
    browser: /claim\(key: string, .*\): Promise/,
    node: /leadPartitions.*\(\s*group: string/,
    python: /\ndef once\(\s*job: str,[^)]*\) -&gt; Decorator/,
    go: /func \(c \*Client\) Once\(ctx context.Context/,
  })) {
    const text = files.get(`api/${name}.html`).replace(/<[^>]*>/g, "");
    assert.ok(signature.test(text), name);
  }
});

test("the chosen language holds on the next page", async () => {
  const shown = `${$("[role=tabpanel]:not([hidden])")}.ariaLabel`;
  const tab = await open("build/testing.html");
  assert.equal(await tab.evaluate(shown), "Node.js");
  await tab.evaluate(`${$("[role=tab]:last-child")}.click()`);
  assert.equal(await tab.evaluate(shown), "Go");
  await tab.evaluate(`${$("nav [href$='/nightly-job.html']")}.click()`);
  await tab.until(`/nightly/.test(document.title) && ${shown} == "Go"`);
});

test("the search finds tasks and names, also misspelled", async () => {
  const tab = await open("build/web.html");
  const press = (key) =>
    tab.send("Input.dispatchKeyEvent", { type: "keyDown", key });
  await press("/");
  await tab.until(`/^Try/.test(${$("[role=status]")}.textContent)`, 60_000);
  const places = await tab.evaluate("excerpts.map(({ id }) => id)");
  assert.deepEqual(
    places.filter((id) => !isAlive("index.html", id)),
    [],
  );
  for (const [text, first] of Object.entries({
    "<img src=x> (*": /./,
    zzzzqq: /^none$/,
    "nightly job": /build\/nightly-job/,
    "migartion lock": /build\/migration/,
    holder_grace_ms: /#row-holder_grace_ms/,
  })) {
    await tab.evaluate(`${$("input")}.select()`);
    await tab.send("Input.insertText", { text });
    assert.match(
      await tab.evaluate(`${$("[role=option]")}?.href ?? "none"`),
      first,
    );
  }
  await press("Enter");
  await tab.until(`${$("tr:target")} != null`);
});

test("pages fit a phone, whose menu opens", async () => {
  for (const name of ["index", "reference/settings", "api/go"]) {
    const tab = await open(`${name}.html`);
    await tab.send("Emulation.setDeviceMetricsOverride", {
      width: 360,
      height: 740,
      deviceScaleFactor: 1,
      mobile: true,
    });
    await tab.until(`${$("html")}.scrollWidth == 360`);
    await tab.evaluate(`${$("#menu-button")}.click()`);
    assert.ok(await tab.evaluate(`${$("#page-menu")}.checkVisibility()`));
  }
});
