// The first steps with Vite: without a framework, with Vue, and with Svelte.
import assert from "node:assert/strict";
import { test } from "node:test";

import { svelte } from "@sveltejs/vite-plugin-svelte";
import vue from "@vitejs/plugin-vue";

import { findSnippets } from "../browser/snippets/find.mjs";
import { filesOf, startApp } from "./project.mjs";

test("an empty Vite project leads with one install and three lines", async (t) => {
  const files = filesOf("docs/build/web.md");
  assert.equal(files["main.js"].match(/^\w/gm).length, 3);
  files["main.js"] =
    `console.log = (_, epoch) => (globalThis.epoch = epoch);\n${files["main.js"]}`;
  const open = await startApp(t, { files });
  const first = await open();
  await first.until("epoch > 0");
  const epoch = await first.evaluate("epoch");
  const second = await open();
  await first.close();
  await second.until(`epoch > ${epoch}`);
});

test("one tab syncs for all, and the next one goes on", async (t) => {
  const main = findSnippets().get(
    "docs/build/web.md: Sync in one tab, show in all",
  );
  const open = await startApp(t, {
    files: { "main.js": main, "inbox.txt": "No mail" },
  });
  const has = (title, text) =>
    `document.title == "${title}" && document.body.textContent == "${text}"`;
  const first = await open();
  await first.until(has("syncs", "No mail"));
  const second = await open();
  await second.evaluate(`void (fetch = async () => new Response("Mail"))`);
  await first.until(has("follows", "Mail"));
  await second.close();
  await first.until(has("syncs", "No mail"));
});

const FRAMEWORKS = {
  vue: {
    plugin: vue,
    main: `import { createApp } from "vue";
      import App from "./App.vue";
      const app = createApp(App);
      app.mount("main");
      globalThis.remove = () => app.unmount();`,
  },
  svelte: {
    plugin: () => svelte({ configFile: false }),
    main: `import { mount, unmount } from "svelte";
      import App from "./App.svelte";
      const app = mount(App, { target: document.querySelector("main") });
      globalThis.remove = () => unmount(app);`,
  },
};
const SYNC = "globalThis.sync = (term) => void (globalThis.term = term);";
const BUTTON = `document.querySelector("button")`;
const shows = (text) => `${BUTTON}.innerText.trim() == "${text}"`;

for (const [name, { plugin, main }] of Object.entries(FRAMEWORKS)) {
  test(`a component of ${name} leads while it's mounted, and shares state`, async (t) => {
    const open = await startApp(t, {
      files: { ...filesOf("docs/build/frameworks.md"), "main.js": SYNC + main },
      packages: [name],
      plugins: [plugin()],
    });
    const first = await open();
    await first.until(shows("light (leading)"));
    const second = await open();
    await second.evaluate(`${BUTTON}.click()`);
    await second.until(shows("dark (leading)")); // it's the visible tab
    await first.until(`${shows("dark")} && term.signal.aborted`);
    await second.evaluate("remove()");
    await first.until(`${shows("dark (leading)")} && term.right()`);
    assert.ok(await second.evaluate("term.signal.aborted"));
  });
}
