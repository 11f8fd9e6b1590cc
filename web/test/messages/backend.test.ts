/* Messages and requests for the backend, from tabs that share a connection. */
import assert from "node:assert/strict";
import { getEventListeners } from "node:events";
import { test } from "node:test";

import type { Core } from "../../src/tab/core.js";
import { toUtf8 } from "../../src/bytes.js";
import {
  EXPIRED,
  INVALID,
  NOT_ALLOWED,
  TARGET_BACKEND,
} from "../../src/wire/wire.js";
import { openTab, relay, say, useDevice } from "../device.js";
import { pass, settle } from "../kit.js";

useDevice();

const sends = () => relay.line.got.filter(({ send }) => send);

function reply(re: number | undefined, http_status: number, body = ""): void {
  const status = http_status < 300 ? 0 : NOT_ALLOWED;
  const data = toUtf8(body);
  relay.line.say({ re, status, reply: { http_status, data } });
}

/** The relay leaves messages unanswered. */
function holdSends(): void {
  relay.on = (_, { send }) => !!send;
}

test("each tab of a host gets its own answer, and no tab gets the message", async () => {
  const tabs = [await openTab(), await openTab()];
  tabs.forEach((tab) => tab.on("message", () => assert.fail("a message")));
  holdSends();
  const asked = tabs[0].request("backend", 1, { kind: "buy" });
  await settle();
  const refused = assert.rejects(tabs[1].send("backend", 2, { keep: true }), {
    status: "REFUSED",
    maybeDone: false,
    httpStatus: 403,
    data: { why: "no" },
  });
  await settle();
  assert.deepEqual(
    sends().map(({ send }) => [send!.tab, send!.target, send!.keep]),
    [
      [1, TARGET_BACKEND, false],
      [2, TARGET_BACKEND, false],
    ],
  );
  reply(sends()[1].id, 403, '{"why": "no"}');
  reply(sends()[0].id, 200, "[7]");
  assert.deepEqual(await asked, [7]);
  await refused;
});

test("an older relay's refusal says what is missing", async () => {
  const tab = await openTab();
  const message = "the message's target is unknown";
  relay.on = (line, { id, send }) => {
    line.say(send ? { re: id, status: INVALID, message } : {});
    return true;
  };
  const error = { status: "UNSUPPORTED", message: /newer/, maybeDone: false };
  await assert.rejects(tab.send("backend", 1), error);
  await assert.rejects(tab.request("backend", 1), error);
});

test("a repeat keeps its id, and may have been done whatever its answer", async () => {
  const tab = await openTab();
  holdSends();
  const refused = assert.rejects(tab.send("backend", 1), { maybeDone: true });
  await settle();
  const { id } = sends()[0].send!;
  relay.line.end(1006, "");
  await pass(1000);
  assert.equal(sends()[0].send!.id, id);
  reply(sends()[0].id, 409);
  await refused;
});

test("a message goes on that waited for a session behind a slow one", async () => {
  const tab = await openTab();
  relay.on = (_, { send, open }) => !!(send ?? open);
  const slow = tab.send("backend", 1);
  await settle();
  const state = { tab: 1, device_role: 0, group_role: 0, resumed: false };
  await say({ status: EXPIRED, state: { ...state, session: 0 } });
  const later = tab.send("backend", 2);
  await settle();
  assert.equal(sends().length, 1);
  await pass(1000);
  assert.ok(relay.line.last("open"), "the tab opens again");
  await say({ state: { ...state, session: 200 } });
  reply(sends()[0].id, 204);
  await slow;
  await settle();
  reply(sends()[1].id, 204);
  await later;
});

test("requests share their listeners, of which Node.js allows ten", async () => {
  const tab = await openTab();
  const stop = new AbortController();
  const { signal } = stop;
  const ask = (n: number) => tab.request("backend", n, { signal });
  const listeners = () =>
    [signal, (tab as Core).closed].map(
      (one) => getEventListeners(one, "abort").length,
    );
  holdSends();
  const before = listeners();
  const [answered, ...others] = Array.from({ length: 20 }, (_, n) => ask(n));
  await settle();
  assert.deepEqual(listeners(), [1, before[1] + 1]);
  reply(sends()[0].id, 204);
  await answered;
  stop.abort();
  await Promise.all(others.map((one) => assert.rejects(one, /aborted/)));
  assert.deepEqual(listeners(), before);
});
