/* Kept messages and their cursor, messages between tabs, and requests. */
import assert from "node:assert/strict";
import { mock, test } from "node:test";

import { fromUtf8 } from "../../src/bytes.js";
import type { Baton, Message } from "../../src/types.js";
import {
  CLOSE_FORGOTTEN,
  FAILURE_UNDELIVERED,
  NOT_FOUND,
  TARGET_TAB,
  type Delivery,
} from "../../src/wire/wire.js";
import { openTab, page, relay, say, storage, useDevice } from "../device.js";
import { pass, settle, until, type Outgoing } from "../kit.js";

useDevice();

const stream = Uint8Array.of(0x81, 1);
const json = (data: unknown) => new TextEncoder().encode(JSON.stringify(data));
const from = { device: "laptop", tab: "t", session: 3, level: 0, epoch: 0 };

/** A kept message whose data and id are its revision. */
const kept = (revision: number, more: Partial<Delivery> = {}): Outgoing => ({
  delivery: {
    ...from,
    tabs: [],
    revision,
    id: revision,
    data: json(revision),
    ...more,
  },
});

function listen(tab: Baton): unknown[] {
  const heard: unknown[] = [];
  tab.on("message", ({ data }) => heard.push(data));
  tab.on("gap", () => heard.push("gap"));
  return heard;
}

async function reconnect(): Promise<number | undefined> {
  relay.line.end(1006, "");
  await pass(400);
  return relay.line.last("hello")!.kept?.revision;
}

test("a device resumes after its last message, also in its next page", async () => {
  const tab = await openTab();
  assert.equal(relay.line.last("hello")!.kept!.revision, 0);
  const heard = listen(tab);
  await say({ kept: { stream, revision: 4 } }, kept(5), kept(7));
  assert.equal(await reconnect(), 7);
  await say(kept(7), kept(9, { recovered: true }));
  assert.deepEqual(heard, [5, 7, 9]);
  const { delivered, recovered } = tab.debug.snapshot().messages;
  assert.deepEqual([delivered, recovered], [3, 1]);
  await tab.close();
  await settle();
  await openTab();
  assert.deepEqual(relay.line.last("hello")!.kept, { stream, revision: 9 });
});

test("kept messages and a gap wait for the first listener, or for the next page", async () => {
  const deaf = await openTab();
  await say({ kept: { stream, revision: 4 } }, kept(5));
  await deaf.close();
  await settle();
  const tab = await openTab();
  assert.equal(relay.line.last("hello")!.kept!.revision, 4);
  await say({ kept: { stream, revision: 4, gap: true } }, kept(5), kept(6));
  const heard = listen(tab);
  await settle();
  assert.deepEqual(heard, ["gap", 5, 6]);
});

test("a page that doesn't listen keeps a limited number, and then has a gap", async () => {
  const tab = await openTab();
  await say(...Array.from({ length: 300 }, (_, at) => kept(at + 1)));
  const heard = listen(tab);
  await settle();
  assert.deepEqual([heard.length, heard[0], heard.at(-1)], [257, "gap", 300]);
});

test("a new tab gets no older message with `latest` through the relay", async () => {
  const sender = await openTab();
  await sender.send("all", 1, { latest: true });
  const { id, data } = relay.line.last("send")!;
  const heard = listen(await openTab());
  await sender.send("all", 2, { latest: true });
  const copy = { ...from, tabs: [2], id, data };
  await say({ delivery: { ...copy, device: "phone" } });
  await say({ delivery: { ...copy, data: json("another device's") } });
  assert.deepEqual(heard, [2, "another device's"]);
});

test("a message for one tab moves the cursor of the others", async () => {
  const heard = [listen(await openTab()), listen(await openTab())];
  await say(
    { kept: { stream, revision: 4 } },
    kept(5, { to_tab: "b", tabs: [2] }),
  );
  assert.deepEqual(heard, [[], [5]]);
  assert.equal(await reconnect(), 5);
});

test("a tab that was frozen while another got messages has a gap", async () => {
  const lifecycle = { resignOnFreeze: false };
  const heard = [listen(await openTab({ lifecycle })), listen(await openTab())];
  await say({ kept: { stream, revision: 4 } });
  for (const frames of [[], [kept(5)]]) {
    page.dispatchEvent(new Event("freeze"));
    await settle();
    await say(...frames);
    page.dispatchEvent(new Event("resume"));
    await settle();
  }
  assert.deepEqual(heard, [[5], ["gap"]]);
});

test("a message to all reaches the device's tabs without a relay, and once", async () => {
  const tabs = [await openTab(), await openTab()];
  const heard = tabs.map(listen);
  relay.up = false;
  relay.line.end(1006, "");
  const sent = tabs[0].send("all", "hello");
  await settle();
  assert.deepEqual(heard, [[], ["hello"]]);
  relay.up = true;
  await pass(1000);
  await sent;
  const { id, data, keep } = relay.line.last("send")!;
  await say(kept(5, { id, data }));
  assert.deepEqual([keep, heard], [true, [[], ["hello"]]]);
});

test("a kept message whose answer was lost is repeated; a direct one fails", async () => {
  const tab = await openTab();
  relay.on = (_, { send }) => !!send && relay.lines.length == 1;
  const sent = tab.send({ device: "laptop" }, 1, { kind: "ring" });
  const direct = assert.rejects(tab.send("all", 2, { keep: false }), {
    status: "UNKNOWN",
  });
  await settle();
  const first = relay.line.got.find(({ send }) => send)!.send!;
  await reconnect();
  await Promise.all([sent, direct]);
  assert.deepEqual(relay.line.last("send"), first);
  assert.deepEqual([first.kind, first.correlation_id!.length], ["ring", 16]);
  const { sent: good, lost } = tab.debug.snapshot().messages;
  assert.deepEqual([good, lost], [1, 1]);
});

test("a message has up to 64 KiB, or as many as the relay takes", async () => {
  const tab = await openTab();
  const welcome = {
    namespace: "",
    group: "",
    device: "",
    relay: "",
    token_ms: 0,
  };
  const limits = { features: 255, message_bytes: 65_536, frame_bytes: 70_000 };
  await say({ welcome: { ...welcome, ...limits } });
  await tab.send("all", new Uint8Array(65_536));
  await assert.rejects(tab.send("all", new Uint8Array(65_537)), {
    status: "LIMIT",
  });
  await say({ welcome: { ...welcome, ...limits, message_bytes: 100 } });
  await assert.rejects(tab.send("all", new Uint8Array(101)), /limit is 100/);
});

test("waiting messages leave by urgency, and in order within one", async () => {
  const tab = await openTab();
  relay.line.bufferedAmount = 1e6;
  const urgencies = ["bulk", "normal", "urgent", "normal", "urgent"] as const;
  const sent = urgencies.map((urgency, n) =>
    tab.send("all", Uint8Array.of(n), { urgency }),
  );
  await settle();
  relay.line.bufferedAmount = 0;
  await pass(100);
  await Promise.all(sent);
  const order = relay.line.got.flatMap(({ send }) => send?.data[0] ?? []);
  assert.deepEqual(order, [2, 4, 1, 3, 0]);
});

test("tabs answer each other's requests; the newest handler does", async () => {
  const [asker, other] = [await openTab(), await openTab({ tab: "other" })];
  const ask = () => asker.request({ tab: "other" }, 2);
  await assert.rejects(ask(), { status: "UNSUPPORTED", maybeDone: false });
  const heard = listen(other);
  other.respond((n: number) => n + 1);
  const off = other.respond(() => Promise.reject(new Error("no disk")));
  await assert.rejects(ask(), {
    status: "FAILED",
    maybeDone: true,
    message: /no disk/,
  });
  off();
  assert.equal(await ask(), 3);
  assert.deepEqual(heard, []);
});

test("a request is sent at most once, and its error says whether it was", async () => {
  const tab = await openTab();
  const timeout = 1000;
  relay.on = (_, { send }) => !!send;
  const lost = assert.rejects(tab.request("leader", 1, { timeout }), {
    status: "UNKNOWN",
    maybeDone: true,
  });
  await settle();
  relay.up = false;
  relay.line.end(1006, "");
  const unsent = assert.rejects(tab.request("leader", 2, { timeout }), {
    status: "UNAVAILABLE",
    maybeDone: false,
  });
  await settle();
  const waits = tab.request("leader", 3, { timeout: 60_000 });
  await pass(timeout + 100);
  relay.up = true;
  await pass(6000, 200);
  await Promise.all([lost, unsent]);
  const sends = relay.lines.flatMap(({ got }) =>
    got.flatMap(({ send }) => send ?? []),
  );
  assert.deepEqual(
    sends.map(({ data }) => data),
    [json(1), json(3)],
  );
  const answers = sends[1].request;
  await say({ delivery: { ...from, tabs: [1], answers, data: json("done") } });
  assert.equal(await waits, "done");
});

test("a request for a device without a leader tab goes to another tab", async () => {
  const tab = await openTab();
  relay.on = (line, { id, send }) => {
    if (send) {
      line.say({ re: id, status: send.target == TARGET_TAB ? 0 : NOT_FOUND });
    }
    return !!send;
  };
  await assert.rejects(tab.request({ device: "tv", role: "leader" }, 1), {
    status: "NOT_FOUND",
    maybeDone: false,
  });
  const asked = tab.request({ device: "tv" }, 1);
  await settle();
  const { target, device, name, request } = relay.line.last("send")!;
  assert.deepEqual([target, device, name], [TARGET_TAB, "tv", ""]);
  const answer = { ...from, tabs: [1], answers: request, data: json("done") };
  await say({ delivery: answer });
  assert.equal(await asked, "done");
});

test("a request reaches a tab of the device without a relay", async () => {
  relay.up = false;
  const [first, second] = [await openTab(), await openTab()];
  first.respond<number>((n) => 2 * n);
  assert.equal(await second.request(first, 21), 42);
});

test("an older relay gets no request and no slot, and the errors say so", async () => {
  relay.features = 3;
  const tab = await openTab();
  const errors: unknown[] = [];
  tab.on("error", (error) => errors.push((error as Error).message));
  await assert.rejects(tab.request("leader", 1), { status: "UNSUPPORTED" });
  tab.lead("scans", () => undefined, { slots: 2 });
  await settle();
  assert.deepEqual(errors, ["slots need a newer relay"]);
  assert.equal(relay.line.last("open") ?? relay.line.last("send"), undefined);
});

test("no message overtakes one that waits for the next connection", async () => {
  const tab = await openTab();
  const sent: Promise<void>[] = [];
  const send = () => sent.push(tab.send("all", Uint8Array.of(sent.length)));
  relay.on = (_, { send }) => !!send && relay.lines.length == 1;
  send();
  await settle();
  relay.line.end(1006, "");
  // One in each turn: also between the welcome and the session, and while the
  // host's answers are on their way.
  while (sent.length < 60) {
    send();
    mock.timers.tick(20);
    await new Promise((done) => setImmediate(done));
  }
  await settle();
  const order = relay.line.got.flatMap(({ send }) => send?.data[0] ?? []);
  assert.deepEqual(order, [...sent.keys()]);
  await Promise.all(sent);
});

test("a tab has its place before it sends or listens", async () => {
  await openTab();
  await say({ kept: { stream, revision: 4 } });
  await reconnect();
  assert.deepEqual(relay.line.last("hello")!.kept, { stream, revision: 4 });
});

test("a page that never listened leaves its place to the next host", async () => {
  const deaf = await openTab();
  await say({ kept: { stream, revision: 4 } });
  await deaf.close();
  await settle();
  const heard = listen(await openTab());
  assert.deepEqual(relay.line.last("hello")!.kept, { stream, revision: 4 });
  await say({ kept: { stream, revision: 4 } }, kept(5, { recovered: true }));
  assert.deepEqual(heard, [5]);
});

for (const online of [true, false]) {
  test(`without storage, a tab that joins ${online ? "online" : "offline"} gets the host's place`, async () => {
    Reflect.deleteProperty(globalThis, "indexedDB");
    const first = await openTab();
    await say({ kept: { stream, revision: 4, gap: true } }, kept(5));
    relay.up = online;
    if (!online) {
      relay.line.end(1006, "");
    }
    const heard = listen(await openTab());
    await first.close();
    relay.up = true;
    relay.line.end(1006, "");
    await pass(3000);
    assert.deepEqual(relay.line.last("hello")!.kept, { stream, revision: 5 });
    assert.deepEqual(heard, []);
  });
}

test("a tab whose place is before the start of a new host has a gap", async () => {
  const first = await openTab();
  await say({ kept: { stream, revision: 4 } });
  await first.close();
  await settle();
  Reflect.deleteProperty(globalThis, "indexedDB");
  await openTab();
  await say({ kept: { stream, revision: 9 } });
  Object.assign(globalThis, { indexedDB: storage });
  const heard = listen(await openTab());
  await settle();
  assert.deepEqual(heard, ["gap"]);
});

test("a host forgets its place when the user is erased", async () => {
  Reflect.deleteProperty(globalThis, "indexedDB");
  listen(await openTab());
  await say({ kept: { stream, revision: 4 } });
  relay.line.end(CLOSE_FORGOTTEN, "erased");
  await settle();
  await openTab();
  assert.equal(relay.lines.length, 2);
  assert.equal(relay.line.last("hello")!.kept!.revision, 0);
});

test("a ping overtakes the messages that wait for a slow listener", async () => {
  const tab = await openTab();
  const heard = listen(tab);
  const all = Array.from({ length: 100 }, (_, at) => at + 5);
  let heardAtEcho = Infinity;
  tab.on("message", () => mock.timers.tick(20));
  relay.on = (_, { echo }) => {
    heardAtEcho = echo ? heard.length : heardAtEcho;
    return false;
  };
  await say(...all.map((id) => kept(id, { revision: 0, tabs: [1] })), {
    ping: { seq: 1, next_ms: 10_000 },
  });
  await until(() => heard.length == all.length);
  assert.deepEqual(heard, all);
  assert.ok(heardAtEcho < 20, `${heardAtEcho} messages came first`);
});

const request = (number: number): Outgoing => ({
  delivery: {
    tabs: [1],
    device: "tv",
    tab: "a",
    request: Uint8Array.of(number),
  },
});
const answers = () => relay.line.got.flatMap(({ send }) => send ?? []);

test("a ping overtakes the requests that wait for a slow handler", async () => {
  const tab = await openTab();
  const all = Array.from({ length: 100 }, (_, at) => at + 5);
  let calls = 0;
  let callsAtEcho = Infinity;
  const work = () => (calls++, mock.timers.tick(20));
  tab.respond(work);
  tab.on("message", work);
  relay.on = (_, { echo }) => {
    callsAtEcho = echo ? calls : callsAtEcho;
    return false;
  };
  await say(
    ...all.flatMap((id) => [request(id), kept(id, { revision: 0, tabs: [1] })]),
    { ping: { seq: 1, next_ms: 10_000 } },
  );
  await until(() => calls == 2 * all.length);
  assert.ok(callsAtEcho < 20, `${callsAtEcho} calls came first`);
});

test("a closing tab declines the requests that wait for its handler", async () => {
  const tab = await openTab();
  let calls = 0;
  tab.respond(() => {
    mock.timers.tick(200);
    if (++calls == 2) {
      void tab.close();
    }
  });
  await say(request(1), request(2), request(3));
  await until(() => relay.line.last("leave"));
  const declined = answers().filter(({ failed }) => failed);
  assert.deepEqual(
    [calls, declined.map(({ answers, failed }) => [answers[0], failed])],
    [2, [[3, FAILURE_UNDELIVERED]]],
  );
});

test("an answer is sent again after a lost connection", async () => {
  const tab = await openTab();
  tab.respond(() => "done");
  relay.on = (_, { send }) => !!send;
  await say(request(1));
  relay.on = undefined;
  relay.line.end(1006, "");
  await pass(1000);
  assert.deepEqual(
    answers().map(({ data, failed }) => [fromUtf8(data), failed]),
    [['"done"', 0]],
  );
});

const written = (revision: number): Outgoing =>
  kept(revision, { writer: 7, sequence: revision });

/** Fifty messages a second. */
async function flow(first: number, last: number): Promise<void> {
  for (let revision = first; revision <= last; revision++) {
    await say(written(revision));
    await pass(20);
  }
}

async function openInFlow(): Promise<Baton> {
  const tab = await openTab();
  const heard = listen(tab);
  await say({ kept: { stream, revision: 4 } });
  await flow(5, 60);
  const puts = mock.method(storage.records, "put").mock;
  await flow(61, 110);
  assert.equal(heard.length, 106);
  assert.ok(puts.callCount() <= 5, `${puts.callCount()} saves`);
  return tab;
}

/** The page's last transaction is lost. A killed browser also loses its hints. */
async function endAbruptly(tab: Baton, isKilled: boolean): Promise<void> {
  storage.dropsTransactions = true;
  await tab.close();
  await settle();
  storage.dropsTransactions = false;
  if (isKilled) {
    localStorage.removeItem("baton-cursors");
  }
}

for (const isKilled of [false, true]) {
  const ending = isKilled ? "has ended before a crash" : "meets a reload";
  test(`the next page resumes exactly if a steady flow ${ending}`, async () => {
    const tab = await openInFlow();
    await pass(isKilled ? 500 : 0);
    await endAbruptly(tab, isKilled);
    const heard = listen(await openTab());
    assert.equal(relay.line.last("hello")!.kept!.revision, 110);
    await say(written(111));
    assert.deepEqual(heard, [111]);
  });
}

test("after a crash in a steady flow, a gap precedes each page's repeats", async () => {
  await endAbruptly(await openInFlow(), true);
  for (let pages = 0; pages < 2; pages++) {
    const tab = await openTab();
    const heard = listen(tab);
    const next = relay.line.last("hello")!.kept!.revision + 1;
    assert.ok(next <= 110);
    await say(written(next));
    assert.deepEqual(heard, ["gap", next]);
    await tab.close();
    await settle();
  }
});

test("a further tab that reloads at its gap in a steady flow gets no second one", async () => {
  const showTabs = (tabs: number) =>
    say({ view: { devices: [{ device: "phone", mask: 255, tabs }] } });
  await openInFlow();
  const second = await openTab();
  await showTabs(2);
  await second.close();
  await showTabs(1);
  await flow(111, 200);
  const heard = listen(await openTab());
  await say(written(201));
  assert.deepEqual(heard, [201]);
});

test("a message is a plain object that owns its bytes", async () => {
  const messages: Message[] = [];
  (await openTab()).on("message", (message) => messages.push({ ...message }));
  await say(kept(500));
  assert.equal(messages[0].data, 500);
  assert.deepEqual(new Uint8Array(messages[0].bytes.buffer), json(500));
});

test("an empty message owns its bytes, too, so a listener may transfer them", async () => {
  const tab = await openTab({ transports: ["own"], webSocket: relay.socket });
  const buffers = new Set();
  tab.on("message", ({ bytes }) => buffers.add(bytes.buffer));
  await say(kept(5, { data: undefined }), kept(6, { data: undefined }));
  assert.equal(buffers.size, 2);
});
