// Vite's hot reload of modules that lead.
import assert from "node:assert/strict";
import { test } from "node:test";

import { filesOf, startApp, withRelay } from "./project.mjs";

const SQLITE = "@sqlite.org/sqlite-wasm";
// Like a component, main.js accepts the updates of the modules that it imports.
const ACCEPT = "import.meta.hot.accept();";

test("the edited SQLite recipe takes over its database", async (t) => {
  const files = filesOf("docs/build/sqlite.md");
  const open = await startApp(t, {
    files: {
      ...files,
      "main.js": `import { query } from "./database.js";
        globalThis.query = query;
        ${ACCEPT}`,
    },
    packages: [SQLITE],
    optimizeDeps: { exclude: [SQLITE] },
  });
  const tab = await open();
  await tab.until(
    `query("CREATE TABLE IF NOT EXISTS notes AS SELECT 7 AS id")`,
  );
  await tab.evaluate("globalThis.isSamePage = true");
  for (const version of [1, 2]) {
    const respond = `term.respond(async (message) => [${version}, await ask(message)])`;
    open.edit(
      "database.js",
      files["database.js"].replace("term.respond(ask)", respond),
    );
    const select = `query("SELECT id FROM notes")`;
    await tab.until(`(await ${select})[0] == ${version}`);
    assert.deepEqual(await tab.evaluate(select), [version, [{ id: 7 }]]);
  }
  assert.ok(await tab.evaluate("isSamePage"));
});

const ROLES = ["user", "sync", "cache", "uploads"];
const client = (given) => `import { connect } from "@baton/client";
export const baton = await connect(${given});
globalThis.running = [];
export const work = (name) => ({ signal }) => {
  running.push(name);
  signal.onabort = () => running.splice(running.indexOf(name), 1);
};`;
const leading = (version) => `import { baton, work } from "./baton.js";
baton.lead("user", work("user ${version}"));
baton.lead("sync", work("sync ${version}"));
baton.lead("cache", work("cache ${version}"), { per: "device" });
baton.lead("uploads", work("uploads ${version}"), { slots: 1 });`;

/** The client stays, and so does another module's function for the same role. */
async function replaceFunctions(t, given) {
  const open = await startApp(t, {
    files: {
      "baton.js": client(given),
      "edited.js": leading(0),
      "other.js": `import { baton, work } from "./baton.js";
        baton.lead("sync", work("other"));`,
      "main.js": `import "./edited.js"; import "./other.js"; ${ACCEPT}`,
    },
  });
  const runs = (version) => {
    const names = ["other", ...ROLES.map((role) => `${role} ${version}`)];
    return `running.toSorted().join() == "${names.sort()}"`;
  };
  const tabs = [await open(), await open()];
  await tabs[0].until("running.length");
  for (const tab of tabs) {
    await tab.evaluate("globalThis.isSamePage = true");
  }
  open.edit("edited.js", leading(1));
  await tabs[1].until(
    `performance.getEntries().some(({ name }) => name.includes("edited.js?t="))`,
  );
  await tabs[0].close();
  await tabs[1].until(runs(1));
  open.edit("edited.js", leading(2));
  await tabs[1].until(`${runs(2)} && isSamePage`);
}

test("an edited module replaces its own functions", (t) =>
  replaceFunctions(t, ""));

test("an edited module replaces its own functions, with a relay", (t) =>
  withRelay(({ url, token }) =>
    replaceFunctions(t, `"${url}", { token: "${token}" }`),
  ));
