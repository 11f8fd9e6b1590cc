import assert from "node:assert/strict";
import { mock, test } from "node:test";

import { connect } from "../../src/client.js";
import type { Term } from "../../src/types.js";
import { pass, settle } from "../kit.js";
import { baton, collect, open, relay, use, useRelay } from "../page.js";

useRelay();

test("connects with a new token and its tab", async () => {
  let asked = 0;
  await open({ token: () => Promise.resolve(`token ${++asked}`) });
  const hello = relay.line.last("hello")!;
  assert.equal(hello.token, "token 1");
  assert.equal(hello.device, "phone");
  assert.equal(hello.tabs.length, 1);
  assert.equal(hello.tabs[0].secret.length, 16);
  assert.equal(baton.debug.snapshot().status.state, "online");
  relay.line.end(1006, "");
  await pass(400);
  assert.equal(relay.lines.length, 2);
  assert.equal(relay.line.last("hello")!.token, "token 2");
  assert.equal(relay.line.last("hello")!.tabs[0].session, 101);
  assert.notEqual(relay.lines[0].url, relay.lines[1].url);
});

test("leads from the grant on, and stops before the right ends", async () => {
  await open();
  const terms: Term[] = [];
  baton.lead("user", (term) => void terms.push(term));
  const leaders = collect("leader");
  relay.ping();
  await settle();
  relay.grant(2, 77, 3000, '{"user":{"at":5}}');
  await settle();
  assert.equal(terms.length, 1);
  assert.equal(terms[0].epoch, 77);
  assert.deepEqual(terms[0].state, { at: 5 });
  assert.equal(leaders.at(-1)!.isMe, true);
  await pass(2500);
  assert.equal(terms[0].signal.aborted, false);
  relay.ping(3000); // counts from the answer to the previous ping, 2.5 s ago
  await settle();
  await pass(350);
  assert.equal(terms[0].signal.aborted, false);
  await pass(100);
  assert.equal(terms[0].signal.aborted, true);
  assert.equal(leaders.at(-1)!.isMe, false);
  // Now the relay has counted the second answer.
  relay.ping(5000);
  await settle();
  assert.equal(terms.length, 2);
  assert.equal(terms[1].epoch, 77);
  assert.deepEqual(terms[1].state, { at: 5 });
});

test("pings prolong the right while they're answered", async () => {
  await open();
  const terms: Term[] = [];
  baton.lead("device", (term) => void terms.push(term));
  relay.grant(1, 7, 3000);
  for (let round = 0; round < 10; round++) {
    relay.ping(4500);
    await pass(2000);
  }
  assert.equal(terms.length, 1);
  assert.equal(terms[0].signal.aborted, false);
});

test("a grant's right starts at the last echo that the grant includes", async () => {
  await open();
  const terms: Term[] = [];
  baton.lead("user", (term) => void terms.push(term));
  relay.ping();
  await pass(2000);
  relay.ping();
  await settle();
  relay.grant(2, 7, 3000);
  await pass(2500);
  assert.equal(terms.length, 1);
  assert.equal(terms[0].signal.aborted, false);
});

test("a scope that is resigned after the right has lapsed isn't led again", async () => {
  await open();
  const terms: Term[] = [];
  baton.lead("user", (term) => {
    terms.push(term);
    term.state = "the rest";
  });
  relay.grant(2, 9);
  await pass(5000);
  assert.equal(terms[0].signal.aborted, true);
  await baton.resign("user");
  const { epoch, state } = relay.line.last("resign")!;
  assert.equal(epoch, 9);
  assert.equal(new TextDecoder().decode(state), '{"user":"the rest"}');
  relay.ping(5000);
  await settle();
  assert.equal(terms.length, 1);
});

test("a tab passes on its state even if its right has just lapsed", async () => {
  await open();
  baton.lead("device", (term) => void (term.state = "tabs"));
  baton.lead("user", (term) => void (term.state = "the rest"));
  const both = '{"device":"tabs","user":"the rest"}';
  relay.grant(1, 8);
  relay.grant(2, 9);
  await pass(5000);
  const revoke = { tab: 1, level: 1, epoch: 8, deadline_ms: 2000, reason: "" };
  relay.line.say({ revoke });
  await settle();
  const { state } = relay.line.last("yielded")!;
  assert.equal(new TextDecoder().decode(state), both);
  relay.grant(1, 10);
  relay.grant(2, 11);
  await pass(5000);
  await baton.close();
  const left = relay.line.last("leave")!;
  assert.equal(new TextDecoder().decode(left.state), both);
});

test("a right to lead doesn't outlive a sleep", async () => {
  await open();
  const terms: Term[] = [];
  baton.lead("device", (term) => void terms.push(term));
  relay.ping();
  relay.grant(1, 7, 3000);
  await settle();
  assert.equal(terms[0].signal.aborted, false);
  // The wall clock jumps, and the first message comes before any timer.
  mock.timers.setTime(Date.now() + 60_000);
  relay.ping(0);
  await settle();
  assert.equal(terms[0].signal.aborted, true);
});

/** Refuses the name of the first tab that connects. */
function refuseName() {
  let refused = false;
  relay.on = (line, frame) => {
    const tab = frame.hello?.tabs[0];
    if (!tab || refused) {
      return false;
    }
    refused = true;
    const none = { session: 0, device_role: 0, group_role: 0, resumed: false };
    line.say({ status: 7, message: "taken", state: { tab: tab.tab, ...none } });
    return true;
  };
}

test("gets another name if its own is in use, and a new session after expiry", async () => {
  refuseName();
  const connecting = relay.connect({ tab: "main" });
  await pass(100);
  use(await connecting);
  assert.match(baton.tab, /^main-\w{12}$/);
  assert.equal(relay.line.last("open")!.name, baton.tab);
  const { session } = baton.debug.snapshot();
  relay.line.say({
    status: 5,
    state: {
      tab: 1,
      session: 0,
      device_role: 0,
      group_role: 0,
      resumed: false,
    },
  });
  await pass(100);
  assert.ok(baton.debug.snapshot().session > session);
});

test("a long name is shortened to make room for its suffix", async () => {
  refuseName();
  const connecting = relay.connect({ tab: `${"tab".repeat(38)}🎩🎩🎩` });
  await pass(100);
  use(await connecting);
  assert.match(baton.tab, /^(tab){38}-\w{12}$/);
});

test("requests wait for a connection; lost ones reject", async () => {
  await open();
  relay.up = false;
  relay.line.end(1006, "");
  await settle();
  const sent = baton.send("all", { a: 1 });
  await pass(1000);
  relay.up = true;
  await pass(30_000, 500);
  await sent;
  relay.on = (line, frame) => {
    if (frame.claim) {
      // The first answer is lost. The second one says that another tab of this
      // phone has the key.
      if (relay.lines.filter((each) => each.last("claim")).length > 1) {
        line.say({ re: frame.id, claimed: { won: false, device: "phone" } });
      } else {
        line.end(1006, "");
      }
      return true;
    }
    return false;
  };
  const claim = baton.claim("mail:1", { ttl: 1000 });
  await pass(30_000, 500);
  assert.equal(await claim, false);
  relay.on = (line, frame) => {
    if (frame.send) {
      line.end(1006, "");
    }
    return !!frame.send;
  };
  await assert.rejects(baton.send("all", "x"), { status: "UNKNOWN" });
});

test("a leader's message sent while offline stays in its tab", async () => {
  await open({ queue: "indexeddb" });
  const terms: Term[] = [];
  baton.lead("user", (term) => void terms.push(term));
  relay.grant(2, 7);
  await settle();
  relay.line.end(1006, "");
  await settle();
  // Another tab would send a stored message under its own name, which would be
  // refused.
  const sent = baton.send("all", 1, terms[0]);
  await pass(500);
  await sent;
  assert.equal(relay.line.last("send")!.epoch, 7);
});

test("messages wait in their tab until the user is known", async () => {
  relay.up = false;
  await open({ queue: "indexeddb" });
  const sent = baton.send("all", 1);
  relay.up = true;
  await pass(1000);
  await sent;
  assert.ok(relay.line.last("send"));
});

test("updates are merged while one is in flight", async () => {
  await open({ capabilities: { battery: 50 } });
  const before = relay.line.got.length;
  await Promise.all([
    baton.update({ activity: "typing" }),
    baton.update({ battery: 50, charging: false }),
    baton.update({ activity: "reading" }),
  ]);
  const updates = relay.line.got.slice(before).filter(({ update }) => update);
  assert.equal(updates.length, 1);
  assert.equal(updates[0].update!.activity, "reading");
  assert.deepEqual(
    updates[0].update!.capabilities!.map(({ key }) => key),
    [2],
  );
});

test("any number of offline updates become at most two", async () => {
  await open();
  relay.up = false;
  relay.line.end(1006, "");
  await settle();
  const all = [];
  for (let n = 0; n < 50; n++) {
    all.push(baton.update({ activity: `line ${n}` }));
    await settle();
  }
  relay.up = true;
  await pass(30_000, 500);
  await Promise.all(all);
  const told = relay.line.got.flatMap(({ update }) => update?.activity || []);
  assert.ok(told.length <= 2, `${told}`);
  assert.equal(told.at(-1), "line 49");
});

test("messages are bytes or JSON; too long ones are refused at once", async () => {
  await open();
  const messages = collect("message");
  await baton.send({ device: "laptop", role: "leader" }, { hello: "ü" });
  const { target, device, data } = relay.line.last("send")!;
  assert.deepEqual([target, device], [3, "laptop"]);
  relay.line.say({
    delivery: {
      tabs: [1],
      device: "laptop",
      tab: "t",
      session: 3,
      data,
      level: 2,
      epoch: 8,
    },
  });
  await settle();
  assert.deepEqual(messages[0].data, { hello: "ü" });
  assert.equal(messages[0].scope, "user");
  await assert.rejects(baton.send("all", "x".repeat(4095)), {
    status: "LIMIT",
  });
});

test("a message to the device's other tabs is fine if there are none", async () => {
  await open();
  relay.on = (line, frame) => {
    if (frame.send) {
      line.say({ re: frame.id, status: 4, message: "nobody is connected" });
    }
    return !!frame.send;
  };
  await baton.send("device", 1);
  const away = baton.send({ device: "laptop" }, 1);
  await assert.rejects(away, { status: "NOT_FOUND" });
});

test("views are merged; a gap is reported", async () => {
  await open();
  const presence = collect("presence");
  const leaders = collect("leader");
  const gaps = collect("gap");
  const view = {
    stream: Uint8Array.of(1),
    whole: false,
    recovered: false,
    devices: [],
  };
  const blank = {
    presence: 0,
    tab: "",
    session: 0,
    epoch: 0,
    tabs: 0,
    activity: "",
    capabilities: [],
  };
  relay.line.say({
    view: {
      ...view,
      revision: 5,
      whole: true,
      devices: [{ ...blank, device: "laptop", mask: 31, presence: 1, tabs: 2 }],
      leader: {
        device: "laptop",
        tab: "t",
        session: 3,
        epoch: 4,
        backup_device: "",
      },
    },
  });
  relay.line.say({
    view: {
      ...view,
      revision: 6,
      devices: [{ ...blank, device: "laptop", mask: 8, activity: "typing" }],
    },
  });
  await settle();
  const [laptop] = presence.at(-1)!.devices;
  assert.deepEqual(
    [laptop.presence, laptop.tabs, laptop.activity],
    ["active", 2, "typing"],
  );
  assert.equal(leaders.at(-1)!.holder, "laptop/t");
  for (const [revision, device, state] of [
    [7, "laptop", 4],
    [8, "tablet", 1],
  ] as const) {
    const change = { ...blank, device, mask: 1, presence: state };
    relay.line.say({ view: { ...view, revision, devices: [change] } });
  }
  await settle();
  assert.deepEqual(
    presence
      .slice(-2)
      .map(({ devices }) => devices.map((one) => [one.device, one.presence])),
    [[["laptop", "offline"]], [["tablet", "active"]]],
  );
  assert.equal(gaps.length, 0);
  relay.line.end(1006, "");
  await pass(400);
  assert.equal(relay.line.last("hello")!.revision, 8);
  relay.line.say({ view: { ...view, revision: 90, whole: true } });
  await settle();
  assert.equal(gaps.length, 1);
  assert.equal(presence.at(-1)!.devices.length, 0);
});

test("after a final refusal, pending and later requests reject with the reason", async () => {
  await open();
  relay.on = (_line, frame) => !!frame.send; // never answered
  const asked = assert.rejects(baton.send("all", 1), { status: "UNKNOWN" });
  await settle();
  relay.up = false;
  relay.line.end(1006, "");
  await asked;
  const waits = baton.send("all", 2);
  const refused = assert.rejects(waits, {
    status: "NOT_ALLOWED",
    message: "this origin isn't allowed",
  });
  relay.on = (line, frame) => {
    if (frame.hello) {
      line.end(4201, "this origin isn't allowed");
    }
    return true;
  };
  relay.up = true;
  await pass(30_000, 500);
  await refused;
  await assert.rejects(baton.claim("mail:1", { ttl: 1000 }), {
    status: "NOT_ALLOWED",
  });
});

test("after close(), all requests fail at once, even those in flight", async () => {
  await open();
  relay.on = (_line, frame) => !!frame.id;
  const claim = baton.claim("mail:1", { ttl: 1000 });
  await settle();
  await Promise.all([
    assert.rejects(claim, { status: "UNAVAILABLE" }),
    baton.close(),
  ]);
  await assert.rejects(baton.send("all", 1), { status: "UNAVAILABLE" });
});

test("a tab that is refused leaves no connection behind", async () => {
  relay.on = (line, frame) => {
    const tab = frame.hello?.tabs[0].tab;
    if (tab) {
      const none = { session: 0, device_role: 0, group_role: 0 };
      line.say({
        status: 8,
        message: "the token doesn't allow sessions",
        state: { tab, ...none, resumed: false },
      });
    }
    return true;
  };
  await assert.rejects(relay.connect(), { status: "NOT_ALLOWED" });
  assert.ok(relay.line.ended);
});

test("invalid arguments are refused, and the connection stays", async () => {
  await open();
  assert.throws(() => baton.lead("backup", () => undefined), {
    message: /"backup" isn't a role's name/,
  });
  await assert.rejects(baton.resign("backup"), { status: "INVALID" });
  // The relay answers 0 with an error. A malformed frame would end the
  // connection.
  for (const ttl of [-1, NaN, Infinity, 0.5]) {
    await baton.claim("mail:1", { ttl });
    assert.equal(relay.line.last("claim")!.ttl_ms, 0);
  }
  await assert.rejects(connect("not a url"), {
    message: /"not a url"/,
    status: "INVALID",
  });
});

test("a new relay learns the device's state", async () => {
  await open();
  const blank = { tab: "", session: 0, epoch: 0, tabs: 0, capabilities: [] };
  relay.line.say({
    view: {
      revision: 5,
      whole: true,
      recovered: false,
      devices: [
        { ...blank, device: "phone", mask: 9, presence: 1, activity: "typing" },
      ],
    },
  });
  await settle();
  relay.line.end(1006, "");
  await pass(400);
  assert.equal(relay.lines.length, 2);
  assert.equal(relay.line.last("update")!.activity, "typing");
  assert.equal(relay.line.last("update")!.activity_seen, true);
});

test("on() reports the known state at once, unless it has been ended", async () => {
  await open();
  const told: string[] = [];
  baton.on("status", ({ state }) => told.push(state));
  baton.on("status", () => told.push("ended"))();
  await settle();
  assert.deepEqual(told, ["online"]);
});

test("the signal has the reason", async () => {
  await open();
  let reason: Error | undefined;
  baton.lead("user", ({ signal }) => {
    signal.onabort = () => (reason = signal.reason as Error);
  });
  relay.grant(2, 6);
  await settle();
  relay.line.say({
    revoke: { tab: 1, level: 2, epoch: 6, deadline_ms: 0, reason: "demoted" },
  });
  await settle();
  assert.equal(reason?.name, "AbortError");
  assert.match(reason.message, /doesn't lead user any more: demoted/);
});

test("a device that is only reported as offline has all its fields", async () => {
  await open();
  const events = collect("presence");
  const devices = [{ device: "tv", mask: 1, presence: 4 } as never];
  relay.line.say({
    view: { revision: 1, whole: false, recovered: true, devices },
  });
  await settle();
  assert.deepEqual(events.at(-1)!.devices, [
    {
      device: "tv",
      presence: "offline",
      tab: "",
      epoch: 0,
      tabs: 0,
      activity: "",
      features: [],
      capabilities: {},
    },
  ]);
});

async function showOwnDevice(
  revision: number,
  presence: number,
  activity: string,
) {
  const devices = [{ device: "phone", mask: 31, presence, tabs: 1, activity }];
  relay.line.say({ view: { revision, devices } });
  await settle();
}

test("the device's activity returns in a new session", async () => {
  await open();
  await baton.update({ activity: "typing" });
  await showOwnDevice(5, 1, "typing");
  const before = relay.line.got.length;
  relay.line.say({ status: 5, state: { tab: 1, session: 0 } });
  await showOwnDevice(6, 4, "");
  await pass(100);
  assert.equal(baton.debug.snapshot().session, 102);
  await showOwnDevice(7, 1, "");
  assert.deepEqual(
    relay.line.got
      .slice(before)
      .flatMap(({ update }) => update?.activity || []),
    ["typing"],
  );
});

test("an activity that was only seen in a view returns as seen", async () => {
  await open();
  await showOwnDevice(5, 1, "set through another connection");
  relay.line.say({ status: 5, state: { tab: 1, session: 0 } });
  await showOwnDevice(6, 4, "");
  await pass(100);
  await showOwnDevice(7, 1, "");
  const updates = relay.line.got.filter(({ update }) => update?.activity);
  assert.deepEqual(
    updates.map(({ update }) => !!update!.activity_seen),
    [true],
  );
});
