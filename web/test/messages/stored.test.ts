/* A page sends each message that an earlier page has stored exactly once. */
import assert from "node:assert/strict";
import { test } from "node:test";

import { fromUtf8 } from "../../src/bytes.js";
import { Store } from "../../src/storage/store.js";
import { openTab, relay, say, storage, useDevice } from "../device.js";
import { pass, settle, tokenOf } from "../kit.js";

useDevice();

const options = { queue: "indexeddb", token: tokenOf("alice") } as const;

const sends = () => relay.line.got.flatMap(({ send }) => send ?? []);

async function leaveMessages(...all: number[]): Promise<void> {
  const tab = await openTab(options);
  relay.up = false;
  relay.line.end(1006, "");
  await settle();
  for (const data of all) {
    await tab.send("all", data, { keep: false });
  }
  await tab.close();
  await settle();
  relay.up = true;
}

for (const slow of [1, 2, 3, 4, 5]) {
  test(`a stored message is sent once if read ${slow} is slow`, async (t) => {
    await leaveMessages(1, 2);
    const { read } = Store.prototype;
    let reads = 0;
    t.mock.method(
      Store.prototype,
      "read",
      async function (this: Store, ...kinds: string[]) {
        const isSlow = kinds.includes("message") && ++reads == slow;
        const records = await read.apply(this, kinds);
        await new Promise((done) => setTimeout(done, isSlow ? 1000 : 50));
        return records;
      },
    );
    const opening = openTab(options);
    await pass(100, 50);
    await opening;
    // When the tab learns its cluster, it looks for stored messages again.
    await say({ kept: { stream: Uint8Array.of(0x81, 1), revision: 4 } });
    await pass(2000, 50);
    assert.deepEqual(
      sends().map(({ data }) => fromUtf8(data!)),
      ["1", "2"],
    );
  });
}

test("messages that 0.1.0 has stored get ids that every tab repeats", async () => {
  await leaveMessages(1, 1);
  storage.records.forEach((record) => {
    const { send } = (record as { value?: { send?: object } }).value ?? {};
    Object.assign(send ?? {}, { id: undefined, writer: 0, sequence: 0 });
  });
  // No tab hears an answer, so the next one sends the first message again.
  const ids = [];
  for (const isAnswered of [false, true]) {
    relay.on = (_, { send }) => !!send && !isAnswered;
    const tab = await openTab(options);
    await pass(1000, 100);
    ids.push(...sends().map(({ id }) => id));
    void tab.close();
    await pass(5000, 500);
  }
  assert.equal(ids.length, 3);
  assert.ok(ids[0]);
  assert.equal(ids[1], ids[0]);
  assert.notEqual(ids[2], ids[0]);
});
