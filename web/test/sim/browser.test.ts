/* The simulated browser behaves as the rules assume. */
import assert from "node:assert/strict";
import { test } from "node:test";

import { Browser } from "./browser/browser.js";
import { globalsOf } from "./browser/globals.js";
import { Tab } from "./browser/tab.js";
import { Random } from "./random.js";
import { Scheduler } from "./scheduler.js";

type Window = typeof globalThis & { tab: Tab };

function inBrowser(
  name: string,
  script: (open: () => Window, browser: Browser) => Promise<void>,
): void {
  test(name, async () => {
    const scheduler = new Scheduler(new Random(1));
    const browser = new Browser(
      scheduler,
      { name, hasSharedWorker: true, latencyMs: 1, commitMs: 5 },
      [],
      [],
    );
    const open = () => {
      const tab = new Tab(browser);
      return { ...globalsOf(browser, tab, tab.document), tab } as Window;
    };
    assert.ok(await scheduler.run(script(open, browser)), "the script hangs");
  });
}

const resultOf = <T>(request: IDBRequest<T>): Promise<T> =>
  new Promise((resolve, reject) => {
    request.onsuccess = () => resolve(request.result);
    request.onerror = () => reject(request.error);
  });

function openDatabase({ indexedDB }: Window): Promise<IDBDatabase> {
  const request = indexedDB.open("app");
  request.onupgradeneeded = () =>
    request.result.createObjectStore("items").createIndex("by-size", "size");
  return resultOf(request);
}

const itemsOf = (db: IDBDatabase, durability?: IDBTransactionDurability) =>
  db.transaction("items", "readwrite", { durability }).objectStore("items");

inBrowser(
  "a paused tab's transaction blocks others unless it has called commit()",
  async (open, { scheduler }) => {
    const paused = open();
    const [own, other] = [
      await openDatabase(paused),
      await openDatabase(open()),
    ];
    itemsOf(own).put(0, "committed").transaction!.commit();
    itemsOf(own).put(0, "open");
    paused.tab.pause();
    const keys = itemsOf(other).getAllKeys();
    await scheduler.sleep(10_000);
    assert.equal(keys.readyState, "pending");
    paused.tab.crash();
    assert.deepEqual(await resultOf(keys), ["committed"]);
  },
);

inBrowser(
  "a kill loses localStorage, and a loss of power relaxed commits",
  async (open, browser) => {
    const page = open();
    const db = await openDatabase(page);
    const stored = async () =>
      resultOf(itemsOf(await openDatabase(open())).getAllKeys());
    page.localStorage.setItem("key", "value");
    itemsOf(db, "strict").put(0, 1);
    itemsOf(db, "relaxed").put(0, 2);
    await browser.scheduler.sleep(1000);
    assert.deepEqual(Object.keys(open().localStorage), ["key"]);
    browser.kill();
    assert.equal(open().localStorage.length, 0);
    assert.deepEqual(await stored(), [1, 2]);
    browser.losePower();
    assert.deepEqual(await stored(), [1]);
  },
);

inBrowser(
  "ranges, indexes and cursors select rows, and an error undoes all",
  async (open) => {
    const page = open();
    const db = await openDatabase(page);
    const items = itemsOf(db);
    items.put({ size: 3 }, ["a", 10]);
    items.put({ size: 1 }, ["a", 9]);
    items.put({ size: 2 }, ["b", 1]);
    const range = page.IDBKeyRange.bound(["a"], ["a", []]);
    assert.deepEqual(await resultOf(items.getAll(range)), [
      { size: 1 },
      { size: 3 },
    ]);
    const cursor = items.index("by-size").openCursor(null, "prev");
    (await resultOf(cursor))!.continue();
    assert.deepEqual((await resultOf(cursor))!.primaryKey, ["b", 1]);
    await assert.rejects(resultOf(items.add({}, ["b", 1])), {
      name: "ConstraintError",
    });
    assert.equal(await resultOf(itemsOf(db).count()), 0);
  },
);

inBrowser("an upgrade waits for the other connections", async (open) => {
  const old = await openDatabase(open());
  const { indexedDB } = open();
  const request = indexedDB.open("app", 2);
  await new Promise((resolve) => (request.onblocked = resolve));
  old.close();
  await resultOf(request);
  assert.deepEqual(await indexedDB.databases(), [{ name: "app", version: 2 }]);
});

inBrowser("locks are shared, refused, given up and stolen", async (open) => {
  const { navigator, AbortSignal } = open();
  const { locks } = navigator;
  const held = locks.request(
    "a",
    { mode: "shared" },
    () => new Promise(() => {}),
  );
  assert.ok(await locks.request("a", { mode: "shared" }, Boolean));
  assert.ok(!(await locks.request("a", { ifAvailable: true }, Boolean)));
  await assert.rejects(
    locks.request("a", { signal: AbortSignal.timeout(50) }, Boolean),
    { name: "TimeoutError" },
  );
  const stolen = locks.request("a", { steal: true }, Boolean);
  await assert.rejects(held, { name: "AbortError" });
  assert.ok(await stolen);
  assert.deepEqual(await locks.query(), { held: [], pending: [] });
});
