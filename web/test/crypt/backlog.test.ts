/* The option `encrypt` with data that waits for Web Crypto. */
import assert from "node:assert/strict";
import { test, type TestContext } from "node:test";

import type { Term } from "../../src/types.js";
import { LEVEL_DEVICE } from "../../src/wire/wire.js";
import { settle } from "../kit.js";
import { hub, until, useHub } from "./hub.js";

useHub();

/** A leader with `n` messages whose decryptions end at release(), the last first. */
async function leaderBehind(t: TestContext, n: number) {
  const sender = await hub.open("pen");
  const page = await hub.open("pc");
  let term: Term | undefined;
  page.baton.lead("device", (given) => void (term = given));
  await until(() => hub.line.last("update"));
  hub.grant(LEVEL_DEVICE, 5, 60_000);
  await until(() => term);

  const decrypt = crypto.subtle.decrypt.bind(crypto.subtle);
  const held: (() => void)[] = [];
  t.mock.method(
    crypto.subtle,
    "decrypt",
    async (...given: Parameters<typeof decrypt>) => {
      const plain = await decrypt(...given);
      await new Promise<void>((go) => held.unshift(go));
      return plain;
    },
  );
  const sent = [...Array(n).keys()];
  await Promise.all(
    sent.map((data) => sender.baton.send("all", data, { keep: false })),
  );
  await until(() => held.length == n);
  return {
    ...page,
    sent,
    term: term!,
    release: () => held.forEach((go) => go()),
  };
}

test("a backlog arrives in order, within a few turns of the event loop", async (t) => {
  const { heard, sent, release } = await leaderBehind(t, 200);
  let turns = 0;
  for (release(); heard.length < sent.length && turns < 20; turns++) {
    await new Promise(setImmediate);
  }
  assert.deepEqual(heard, sent);
});

test("a ping renews the right and gets its echo, while data waits both ways", async (t) => {
  const { baton, heard, term, release } = await leaderBehind(t, 3);
  let encrypted!: (bytes: ArrayBuffer) => void;
  t.mock.method(
    crypto.subtle,
    "encrypt",
    () => new Promise((go) => (encrypted = go)),
    { times: 1 },
  );
  void baton.send("all", 0).catch(() => undefined);
  await until(() => encrypted);
  try {
    hub.ping(600_000);
    await until(() => hub.line.last("echo"));
    assert.ok(term.right() > 60_000);
    assert.deepEqual(heard, []);
  } finally {
    encrypted(new ArrayBuffer(0));
    release();
  }
});

test("a ping doesn't pass the end of a term", async (t) => {
  const { heard, sent, term, release } = await leaderBehind(t, 3);
  hub.line.say({ revoke: { tab: 1, level: LEVEL_DEVICE, epoch: 5 } });
  hub.ping(600_000);
  await settle();
  assert.ok(term.right() <= 60_000 && !hub.line.last("echo"));
  release();
  await until(() => hub.line.last("echo"));
  assert.ok(term.signal.aborted);
  assert.deepEqual(heard, sent);
});
