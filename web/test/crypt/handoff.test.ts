/* The option `encrypt`: term.state, and the end of a page. */
import assert from "node:assert/strict";
import { afterEach, beforeEach, test } from "node:test";

import type { Options, Term } from "../../src/types.js";
import { LEVEL_DEVICE } from "../../src/wire/wire.js";
import { ALICE, decrypt, hub, ONE, TWO, until, useHub } from "./hub.js";

let page: EventTarget;

useHub();
beforeEach(() => {
  page = new EventTarget();
  globalThis.addEventListener = page.addEventListener.bind(page);
});
afterEach(() => void Reflect.deleteProperty(globalThis, "addEventListener"));

const stateOf = ({ state }: { state?: Uint8Array } = {}): unknown =>
  JSON.parse(decrypt(ONE, state!, ALICE, "term", "")).device;

async function leader(state?: Uint8Array, options?: Options) {
  const opened = await hub.open(`pc${hub.lines.length}`, options);
  const { line } = hub;
  let term: Term | undefined;
  opened.baton.lead("device", (given) => void (term = given));
  await until(() => line.last("update"));
  const right = { level: LEVEL_DEVICE, epoch: 5, right_ms: 60_000, echoes: 0 };
  line.say({ grant: { ...right, tab: 1, state: state! } });
  await until(() => term);
  await opened.baton.send("all", 0); // its part has loaded
  return { ...opened, line, term: term! };
}

test("a resigning leader passes its state only to a page with the key", async () => {
  const { baton, term, line } = await leader();
  term.state = "secret";
  await baton.resign("device");
  const { state } = line.last("resign")!;
  assert.equal(stateOf({ state }), "secret");
  assert.equal((await leader(state)).term.state, "secret");

  const forged = Buffer.from('{"device":1}');
  for (const next of [
    await leader(state, { encrypt: TWO }),
    await leader(forged),
  ]) {
    assert.equal(next.term.state, undefined);
    assert.equal(next.errors[0].status, "UNREADABLE");
  }
});

test("a leader that must yield encrypts the state of its cleanup", async () => {
  const { term, line } = await leader();
  term.signal.onabort = () => (term.state = "secret");
  const revoke = { tab: 1, level: LEVEL_DEVICE, epoch: 5, deadline_ms: 1000 };
  line.say({ revoke: { ...revoke, reason: "" } });
  await until(() => line.last("yielded"));
  assert.equal(stateOf(line.last("yielded")), "secret");
});

test("close() waits for the last state and messages", async () => {
  const { baton, term, line } = await leader();
  term.signal.onabort = () => {
    term.state = "secret";
    baton.send("all", "secret").catch(() => undefined);
  };
  const closed = baton.close();
  assert.ok(term.signal.aborted);
  await closed;
  assert.equal(stateOf(line.last("leave")), "secret");
  assert.equal(hub.sent.length, 2);
});

test("a closing page sends its last messages and state without Web Crypto", async (t) => {
  const { baton, term, line } = await leader();
  const send = (data: string) => baton.send("all", data).catch(() => undefined);
  t.mock.method(crypto.subtle, "encrypt", () => new Promise(() => {}));
  void send("secret 1");
  term.signal.onabort = () => {
    term.state = "secret";
    void send("secret 2");
  };
  page.dispatchEvent(new Event("pagehide"));
  hub.pages.pop(); // it has no later
  assert.deepEqual(
    hub.sent
      .slice(1)
      .map(({ data, id }) => decrypt(ONE, data, ALICE, "message", id!, "")),
    ['"secret 1"', '"secret 2"'],
  );
  assert.equal(stateOf(line.last("leave")), "secret");
});

test("beyond its pads, a closing page has its earlier state, and skips no message", async (t) => {
  hub.message_bytes = 65_536;
  const { baton, term, line } = await leader();
  const encrypt = t.mock.method(crypto.subtle, "encrypt");
  term.state = "secret 1";
  await until(() => encrypt.mock.callCount());
  await encrypt.mock.calls[0].result;
  await baton.debug.ping();
  const sent = [20_000, 20_000, 20_000, 1].map((bytes) =>
    baton.send("all", new Uint8Array(bytes)),
  );
  term.signal.onabort = () => (term.state = "secret".repeat(4000));
  page.dispatchEvent(new Event("pagehide"));
  assert.equal(stateOf(line.last("leave")), "secret 1");
  await Promise.allSettled([...sent, baton.close()]);
  assert.equal(hub.sent.length, 3);
});

test("a deposit follows a state that was changed in place", async () => {
  const first = await leader();
  first.term.state = { n: "secret 1" };
  await first.baton.close();
  const { term, line } = await leader(first.line.last("leave")!.state);
  (term.state as { n: string }).n = "secret 2";
  page.dispatchEvent(new Event("beforeunload"));
  assert.deepEqual(stateOf(line.last("update")), { n: "secret 2" });
  page.dispatchEvent(new Event("pagehide"));
  assert.deepEqual(stateOf(line.last("leave")), { n: "secret 2" });
});
