/* A tab that was blocked, and opens after the relay has passed kept messages. */
import assert from "node:assert/strict";
import { test } from "node:test";

import type { HostPort } from "../../src/host/protocol.js";
import type { AnyTerm, Baton } from "../../src/types.js";
import { addPort, openTab, relay, say, useDevice } from "../device.js";
import { pass, settle } from "../kit.js";

useDevice();

const stream = new Uint8Array([1]);
const term = { epoch: 3, scope: "user" } as AnyTerm;
const START = 5;
const MESSAGE = 10;

const kept = (revision: number, flags = {}) => ({
  kept: { stream, revision, ...flags },
});

/** The relay leaves the tab's messages unanswered. */
async function openSender(): Promise<Baton> {
  relay.on = (_, { send }) => !!send;
  const sender = await openTab();
  await say(kept(START, { current: true }));
  return sender;
}

/** Returns what the host tells the tab about kept messages. */
function openLate(revision = START, name = "late"): string[] {
  const heard: string[] = [];
  const port: HostPort = {
    onmessage: null,
    postMessage({ gap, delivery }) {
      if (gap || delivery) {
        heard.push(gap ? "gap" : "message");
      }
    },
  };
  addPort(port);
  port.onmessage!({ data: { open: { name }, cursor: { stream, revision } } });
  return heard;
}

const lastSend = () => relay.line.got.findLast(({ send }) => send)!;
const answer = () => ({ re: lastSend().id, sent: { revision: MESSAGE } });
const delivery = () => {
  const { id, data } = lastSend().send!;
  const revision = MESSAGE;
  return { delivery: { device: "phone", id, data, revision, tabs: [] } };
};

test("a tab gets a gap if a replay may skip its sibling's message", async () => {
  void (await openSender()).send("all", 1);
  await settle();
  await say(answer());
  relay.line.end(1006, "");
  await pass(1000);
  await say(kept(START));
  const during = openLate();
  await say(kept(12, { current: true }));
  assert.deepEqual(
    [during, openLate(), openLate(MESSAGE)],
    [["gap"], ["gap"], []],
  );
});

test("a tab gets a gap if the relay has skipped a leader's message", async () => {
  void (await openSender()).send("all", 1, { term });
  await settle();
  await say(answer(), kept(MESSAGE));
  assert.deepEqual([openLate(), openLate(MESSAGE)], [["gap"], []]);
});

for (const isAnswerFirst of [true, false]) {
  for (const isSkipped of [true, false]) {
    const outcome = isSkipped ? "a gap" : "only the message";
    const order = isAnswerFirst ? "after" : "before";
    test(`a tab that opens while a leader sends gets ${outcome}, ${order} the answer`, async () => {
      const sender = await openSender();
      void sender.send("all", 1, { term });
      await settle();
      const heard = openLate();
      sender.on("gap", () => heard.push("the sender's gap"));
      const frames = [answer(), isSkipped ? kept(MESSAGE) : delivery()];
      await say(...(isAnswerFirst ? frames : frames.reverse()), kept(12));
      assert.deepEqual(heard, [isSkipped ? "gap" : "message"]);
    });
  }
}

test("a skipped message to one tab is no gap for the others", async () => {
  void (await openSender()).send({ device: "phone", tab: "late" }, 1);
  await settle();
  const [named, other] = [openLate(), openLate(START, "other")];
  await say(answer(), kept(MESSAGE));
  assert.deepEqual([named, other], [["gap"], []]);
});

test("a message to another device is no gap", async () => {
  void (await openSender()).send({ device: "laptop" }, 1);
  await settle();
  const early = openLate();
  await say(answer(), kept(MESSAGE));
  assert.deepEqual([early, openLate()], [[], []]);
});

test("a tab gets a gap for dropped messages, even if none follows them", async () => {
  await openSender();
  await say(kept(START, { gap: true }), kept(12), kept(15));
  assert.deepEqual([openLate(), openLate(12)], [["gap"], []]);
});

test("a tab that opens before the relay's first position gets a gap if it is behind", async () => {
  await openTab();
  const [behind, level] = [openLate(), openLate(MESSAGE, "level")];
  await say(kept(MESSAGE, { current: true }), kept(12));
  assert.deepEqual([behind, level], [["gap"], []]);
});

test("such a tab also gets a gap if its cursor is of another cluster", async () => {
  await openTab();
  const heard = openLate(MESSAGE);
  await say(kept(START, { stream: new Uint8Array([2]), current: true }));
  assert.deepEqual(heard, ["gap"]);
});
