// docs/build/sqlite.md, with each row of its table.
import assert from "node:assert/strict";
import { test } from "node:test";

import { block, filesOf, startApp } from "./project.mjs";

const PACKAGE = "@sqlite.org/sqlite-wasm";
const MAIN = `globalThis.Worker = class extends Worker {
  constructor(...all) { super(...all); globalThis.worker = this; }
};
globalThis.errors = [];
console.error = (error) => errors.push(String(error));
globalThis.query = (await import("./database.js")).query;`;
const LEADS = "baton.debug.snapshot().leaders.some(({ isMe }) => isMe)";
const ENDLESS =
  "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i FROM n) SELECT count(*) FROM n";

test("one tab owns SQLite, and no change of the owner loses a row", async (t) => {
  const files = { ...filesOf("docs/build/sqlite.md"), "main.js": MAIN };
  files["database.js"] += "globalThis.baton = baton;";
  const open = await startApp(t, {
    files,
    packages: [PACKAGE],
    optimizeDeps: { exclude: [PACKAGE] },
  });
  const first = await open();
  let rows = 0;
  const addRow = async () => {
    await first.until(`query("SELECT 1")`, 60_000);
    await first.evaluate(`query("INSERT INTO notes VALUES (?)", ${++rows})`);
    const count = `query("SELECT count(*) AS rows FROM notes")`;
    assert.deepEqual(await first.evaluate(count), [{ rows }]);
  };
  const withOwner = (what, act) =>
    t.test(`the owner ${what}`, async () => {
      const owner = await open();
      await owner.until(LEADS);
      await addRow();
      await first.evaluate("errors.length = 0");
      await act(owner);
      await first.until(LEADS);
      await addRow();
    });
  const lockedUntilClosed = async (owner) => {
    await first.until("errors.filter((text) => /Access Handle/.test(text))[1]");
    await owner.close();
  };

  await first.until(`query("CREATE TABLE IF NOT EXISTS notes (id)")`, 60_000);
  await assert.rejects(first.evaluate(`query("SELEKT")`), /syntax error/);
  await withOwner("crashes", (owner) => owner.kill());
  await withOwner("is frozen", (owner) => owner.freeze());
  await withOwner("is blocked", block);
  await withOwner("is frozen with its worker", async (owner) => {
    await owner.evaluate("worker.terminate = () => {}");
    await owner.freeze();
    await lockedUntilClosed(owner);
  });
  await withOwner("is blocked during a query", async (owner) => {
    const ports = "[new MessageChannel().port2]";
    await block(owner, `worker.postMessage({ sql: "${ENDLESS}" }, ${ports})`);
    await lockedUntilClosed(owner);
  });
});
