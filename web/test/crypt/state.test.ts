/* The option `encrypt`: shared state, and its records in storage. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { inspect } from "node:util";

import type { Tab } from "../../src/tab/tab.js";
import type { Conflict, Options } from "../../src/types.js";
import { settle, tokenOf } from "../kit.js";
import { useStorage, type FakeIndexedDB } from "../indexeddb.js";
import { ALICE, decrypt, hub, ONE, TWO, until, useHub } from "./hub.js";

useHub();

const UNREADABLE = { status: "UNREADABLE" };

async function notesOf(device: string, options?: Options) {
  const page = await hub.open(device, options);
  const notes = page.baton.state("notes");
  await notes.ready;
  return { ...page, notes };
}

/** A device's storage, which its pages share. */
class Disk {
  constructor(readonly storage: FakeIndexedDB) {}

  async text(): Promise<string> {
    await settle();
    return inspect(this.storage.records.getAll(), { depth: null });
  }

  async page(options?: Options) {
    const page = await hub.open("pc", options);
    const tab = page.baton as Tab;
    const view = tab.states.open("notes");
    await view.opened;
    return { ...page, tab, notes: view.api };
  }
}

function cut(): void {
  hub.up = false;
  hub.line.end(1006, "");
}

test("values, updates and history are plain only in pages", async () => {
  const [pc, phone] = [await notesOf("pc"), await notesOf("phone")];
  await pc.notes.set("a", "secret");
  await until(() => phone.notes.get("a") == "secret");
  const stored = hub.value("notes/a");
  assert.equal(decrypt(ONE, stored, ALICE, "value", "notes/a"), '"secret"');

  const add = (n: unknown) => Number(n ?? 0) + 1;
  for (let round = 0; round < 3; round++) {
    await Promise.all([pc, phone].map(({ notes }) => notes.update("n", add)));
  }
  const versions = await phone.notes.history("n");
  assert.deepEqual(
    versions.map(({ value }) => value),
    [6, 5, 4, 3, 2, 1],
  );
  await phone.notes.restore("n", versions[4].revision);
  await phone.notes.delete("a");
  await until(() => pc.notes.get("a") == undefined);
  assert.deepEqual(pc.notes.all(), { n: 2 });
  assert.deepEqual([pc.errors, phone.errors], [[], []]);
});

test("an offline write merges or conflicts with plain values", async () => {
  const pc = await notesOf("pc");
  const phone = await notesOf("phone");
  const conflicts: Conflict[] = [];
  const merge = (_: unknown, ...both: unknown[]) => `${both[0]}+${both[1]}`;
  const tags = phone.baton.state("tags", { merge });
  await tags.ready;
  pc.notes.on("conflict", (conflict) => conflicts.push(conflict));
  cut();
  const waiting = [phone.notes.set("a", "secret 2"), tags.set("t", "secret")];
  await pc.notes.set("a", "secret 1");
  await pc.baton.state("tags").set("t", "pc");
  hub.up = true;
  await Promise.all(waiting);
  await until(() => conflicts.length);
  const [{ mine, theirs }] = conflicts;
  assert.deepEqual([mine, theirs], ["secret 1", "secret 2"]);
  assert.equal(tags.get("t"), "secret+pc");
});

test("a plain or moved value is reported once, and is no data", async () => {
  const { notes, errors } = await notesOf("pc");
  const shown: unknown[] = [];
  await notes.set("a", "secret");
  notes.subscribe((values) => shown.push(values));
  await until(() => shown.length);
  hub.write("notes/moved", hub.value("notes/a"));
  hub.write("notes/plain", '"forged"');
  hub.write("unopened/plain", '"forged"');
  await notes.set("b", 1);
  assert.deepEqual(shown, [{ a: "secret" }, { a: "secret", b: 1 }]);
  assert.deepEqual([notes.get("plain"), notes.all()], [undefined, shown[1]]);
  assert.equal(errors.length, 2);
  assert.match(errors[0].message, /"notes\/moved".*another place/);
  assert.match(errors[1].message, /"notes\/plain".*isn't encrypted/);

  const [{ value, unreadable, revision }] = await notes.history("plain");
  assert.deepEqual([value, unreadable], [undefined, true]);
  await assert.rejects(notes.restore("plain", revision), UNREADABLE);

  const bob = await notesOf("bob", { token: tokenOf("bob") });
  assert.deepEqual(bob.notes.all(), {});
});

test("only set() without merge and delete() replace an unreadable value", async () => {
  const pc = await notesOf("pc", { encrypt: TWO });
  await Promise.all(["a", "b"].map((key) => pc.notes.set(key, "secret")));
  const { baton, notes } = await notesOf("phone");
  await assert.rejects(notes.update("a", assert.fail as never), UNREADABLE);
  await notes.set("a", 1);

  baton.state("notes", { merge: assert.fail as never });
  await assert.rejects(notes.set("b", 1), UNREADABLE);
  await notes.delete("b");

  // The key becomes unreadable while the writes wait.
  cut();
  const late = [notes.update("a", () => 2), notes.set("b", 2)];
  await Promise.all(["a", "b"].map((key) => pc.notes.set(key, "secret")));
  hub.up = true;
  await Promise.all(late.map((write) => assert.rejects(write, UNREADABLE)));
});

test("reencrypt() moves values to the first key, and names those that are left", async () => {
  const old = await notesOf("old");
  await old.notes.set("a", "secret", { ttl: 600_000 });
  await old.notes.set("fenced", "secret");
  hub.cluster.versions("notes/fenced")[0].leader_only = true;
  hub.write("notes/before", '"plain"');
  const { notes } = await notesOf("pc", { encrypt: [TWO, ONE] });
  await notes.set("b", "secret");
  assert.deepEqual(await notes.reencrypt(), {
    written: ["a"],
    left: ["fenced", "before"],
  });
  const { ttl_ms } = hub.cluster.versions("notes/a")[0];
  assert.ok(ttl_ms > 0 && ttl_ms <= 600_000);
  assert.deepEqual(await notes.reencrypt({ plaintext: true }), {
    written: ["before"],
    left: ["fenced"],
  });
  const next = await notesOf("next", { encrypt: TWO });
  const all = { a: "secret", b: "secret", before: "plain" };
  assert.deepEqual(next.notes.all(), all);

  const keyless = await notesOf("keyless", { encrypt: false });
  await assert.rejects(keyless.notes.reencrypt(), { status: "INVALID" });
});

test("reencrypt() never brings back a value that was replaced meanwhile", async () => {
  hub.write("notes/a", "1");
  const { notes } = await notesOf("pc");
  const done = notes.reencrypt({ plaintext: true });
  hub.write("notes/a", "2");
  assert.deepEqual(await done, { written: [], left: ["a"] });
  assert.equal(`${hub.value("notes/a")}`, "2");
});

test("storage has ciphertext, which only a page with the key reads and sends", async (t) => {
  const disk = new Disk(useStorage(t));
  const first = await disk.page();
  await first.notes.set("a", "secret 1");
  cut();
  first.notes.set("b", "secret 2").catch(() => undefined);
  await first.baton.close();
  assert.match(await disk.text(), /notes\/b/);
  assert.doesNotMatch(await disk.text(), /secret/);

  const wrong = await disk.page({ encrypt: TWO });
  assert.deepEqual(wrong.notes.all(), {});
  assert.match(`${wrong.errors}`, /stored write of "notes\/b"/);
  await wrong.baton.close();

  const rotated = await disk.page({ encrypt: [TWO, ONE] });
  assert.deepEqual(rotated.notes.all(), { a: "secret 1", b: "secret 2" });
  hub.up = true;
  await until(() => hub.cluster.versions("notes/b").length);
  const stored = hub.value("notes/b");
  assert.equal(decrypt(TWO, stored, ALICE, "value", "notes/b"), '"secret 2"');
});

test("the writes of a closing page reach storage without Web Crypto", async (t) => {
  const disk = new Disk(useStorage(t));
  const { tab, notes } = await disk.page();
  await notes.set("a", 1);
  const never = () => new Promise(() => {});
  const hung = t.mock.method(crypto.subtle, "encrypt", never);
  notes.set("before", "secret").catch(() => undefined);
  await until(() => hung.mock.callCount());
  tab.depart(false);
  notes.set("during", "secret").catch(() => undefined);
  await notes.saved();
  assert.doesNotMatch(await disk.text(), /secret/);
  hung.mock.restore();
  hub.pages.pop(); // it has no later

  hub.up = false;
  const wrong = await disk.page({ encrypt: TWO });
  assert.deepEqual(wrong.notes.all(), {});
  await wrong.baton.close();
  hub.up = true;
  const next = await disk.page();
  await until(() => hub.cluster.latest().length == 3);
  assert.deepEqual(next.notes.all(), {
    a: 1,
    before: "secret",
    during: "secret",
  });
});

test("writes beyond a frozen page's pads are stored when it runs again", async (t) => {
  const disk = new Disk(useStorage(t));
  const { tab, notes } = await disk.page();
  const long = "secret".repeat(4000);
  tab.depart(true);
  for (const key of ["a", "b", "c"]) {
    notes.set(key, long).catch(() => undefined);
  }
  assert.ok(await notes.saved());
  assert.doesNotMatch(await disk.text(), /secret/);
  const next = await disk.page();
  assert.deepEqual(next.notes.all(), { a: long, b: long, c: long });
});
