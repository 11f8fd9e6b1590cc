// docs/build/rxdb.md, with RxDB's storage in IndexedDB.
import assert from "node:assert/strict";
import { test } from "node:test";

import { eventually } from "../browser/driver.mjs";
import { block, filesOf, startApp } from "./project.mjs";
import { serve } from "./server.mjs";

const main = (url) => `import { createRxDatabase } from "rxdb/plugins/core";
import { getRxStorageDexie } from "rxdb/plugins/storage-dexie";
import { replicate } from "./replicate.js";
const db = await createRxDatabase({ name: "app", storage: getRxStorageDexie() });
const properties = { id: { type: "string", maxLength: 20 } };
const schema = { version: 0, primaryKey: "id", type: "object", properties };
const { todos } = await db.addCollections({ todos: { schema } });
const post = async (route, body) =>
  (await fetch("${url}" + route, { method: "POST", body: JSON.stringify(body) })).json();
globalThis.todos = todos;
replicate({
  collection: todos,
  replicationIdentifier: "todos",
  pull: { handler: (checkpoint) => ((globalThis.pulled = true), post("/pull", checkpoint ?? null)) },
  push: { handler: (rows) => post("/push", rows.map((row) => name + " " + row.newDocumentState.id)) },
});`;
const OPEN_STORE = `new Promise((done) => {
  indexedDB.open("rxdb-dexie-app--0--todos").onsuccess = ({ target }) => done(void (globalThis.raw = target.result));
})`;

test("one tab replicates RxDB, and a frozen or blocked one is replaced", async (t) => {
  const pushes = [];
  let answers = true;
  const url = await serve(t, {
    "/pull": (body) => ({
      documents: JSON.parse(body) ? [] : [{ id: "old", _deleted: false }],
      checkpoint: { at: 1 },
    }),
    "/push": (body) => {
      pushes.push(...JSON.parse(body));
      return answers ? [] : new Promise(() => {});
    },
  });
  const open = await startApp(t, {
    files: { ...filesOf("docs/build/rxdb.md"), "main.js": main(url) },
    packages: ["rxdb"],
    built: true,
  });
  const openLeader = async (name) => {
    const tab = await open();
    await tab.until(`(name = "${name}") && pulled`);
    return tab;
  };
  const pushed = (push) => eventually(push, () => pushes.includes(push));
  const a = await openLeader("a");
  await a.until(`todos.findOne("old").exec()`);

  const b = await openLeader("b");
  answers = false;
  await a.evaluate(`void todos.insert({ id: "1" })`);
  await pushed("b 1");
  answers = true;
  await b.freeze();
  await pushed("a 1");
  assert.deepEqual(pushes, ["b 1", "a 1"]);

  const c = await openLeader("c");
  await c.evaluate(OPEN_STORE);
  await block(
    c,
    `raw.transaction("docs", "readwrite").objectStore("docs").count()`,
  );
  await a.evaluate("pulled = false");
  await a.until("pulled");
  await a.evaluate(`void todos.insert({ id: "2" })`);
  await c.close();
  await pushed("a 2");
});
