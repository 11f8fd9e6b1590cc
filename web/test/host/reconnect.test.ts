import assert from "node:assert/strict";
import { afterEach, beforeEach, mock, test } from "node:test";

import { Host } from "../../src/host/host.js";
import type { HostPort, ToHost, ToTab } from "../../src/host/protocol.js";
import type { Baton } from "../../src/types.js";
import { EXPIRED, type TabFrame } from "../../src/wire/wire.js";
import { pass, Relay, settle, useClock, type Line } from "../kit.js";

let relay: Relay;
let baton: Baton | undefined;
let host: Host | undefined;

beforeEach(() => {
  useClock();
  relay = new Relay();
});
afterEach(async () => {
  host?.stop();
  host = undefined;
  await baton?.close();
  baton = undefined;
  mock.timers.reset();
});

/**
 * A tab of `host`, and the messages that it got. It answers each roll call, and
 * provides a token if it has one.
 */
function join(name: string, token?: string) {
  const who = { name, capabilities: [], observer: false };
  const open = { ...who, tab: 0, session: 0, secret: new Uint8Array(16) };
  const heard: ToTab[] = [];
  const port: HostPort = {
    onmessage: null,
    postMessage: (message) => {
      heard.push(message);
      setImmediate(() => {
        if (message.needsToken && tab.token) {
          say({ token: tab.token });
        }
        if (message.rollCall && !tab.frozen) {
          say({ open });
        }
      });
    },
  };
  const say = (data: ToHost) => port.onmessage!({ data });
  const tab = { heard, say, open, token, frozen: false };
  host ??= new Host(["ws://one"], "phone", relay.socket, true);
  host.add(port);
  say({ open });
  return tab;
}

/** Returns the pauses between ten attempts with the highest random values. */
async function pauses(): Promise<number[]> {
  const most = mock.method(Math, "random", () => 0.999);
  baton = await relay.connect();
  const times = [Date.now()];
  for (let n = 1; times.length < 10;) {
    await pass(100, 100);
    if (relay.lines.length > n) {
      n = relay.lines.length;
      times.push(Date.now());
    }
  }
  most.mock.restore();
  return times.slice(1).map((time, at) => time - times[at]);
}

test("waits for random times, which grow up to 5 s", async () => {
  relay.up = false;
  const waits = await pauses();
  assert.ok(waits[0] <= 400, `${waits}`);
  assert.ok(waits[3] > 2000 && waits[3] < 2600, `${waits}`);
  assert.ok(waits[8] >= 4_900 && waits[8] <= 5_200, `${waits}`);
});

test("while relays are busy, it waits up to 20 s", async () => {
  relay.on = (line, frame) => {
    if (frame.hello) {
      line.end(4003, "busy");
    }
    return true;
  };
  const waits = await pauses();
  assert.ok(waits[8] >= 19_900 && waits[8] <= 20_200, `${waits}`);
});

test("doesn't wait for an attempt that began while the network was cut", async () => {
  baton = await relay.connect();
  await pass(1_000, 100);
  relay.silent = true;
  relay.line.end(1006, "");
  const before = relay.lines.length;
  await pass(15_000, 100);
  assert.ok(relay.lines.length >= before + 2, `${relay.lines.length}`);
});

test("after a refused token, it asks for three more, then gives up", async () => {
  relay.on = (line, frame) => {
    if (frame.hello) {
      line.end(4101, "the token has expired");
    }
    return true;
  };
  let tokens = 0;
  const refused = assert.rejects(
    relay.connect({ token: () => `${++tokens}` }),
    { status: "NOT_ALLOWED", code: 4101, message: "the token has expired" },
  );
  await pass(60_000, 500);
  await refused;
  assert.equal(tokens, 4);
});

test("a later refusal is reported once; a new tab tries again", async () => {
  let good = true;
  relay.on = (line, frame) => {
    if (frame.hello && !good) {
      line.end(4101, "logged out");
    }
    return !good;
  };
  const states = ({ heard }: { heard: ToTab[] }) =>
    heard.flatMap(({ status }) => status?.state ?? []);
  const first = join("a", "old");
  const frozen = join("c", "old");
  await settle();
  assert.ok(states(first).includes("online"));
  good = false;
  relay.line.end(1006, "");
  await pass(90_000, 500); // the longest random pauses add up to 79 s
  assert.equal(states(first).filter((state) => state == "closed").length, 1);
  good = true;
  frozen.frozen = true;
  const second = join("b", "new");
  await settle();
  assert.ok(!states(second).includes("closed"));
  assert.equal(states(second).at(-1), "online");
  assert.equal(states(first).at(-1), "online");
  const opened = relay.line.got.flatMap(
    ({ hello, open }) => hello?.tabs ?? open ?? [],
  );
  assert.deepEqual(opened.map(({ name }) => name).sort(), ["a", "b"]);
});

test("while the login service changes keys, a device asks for tokens until one is accepted", async () => {
  let tokens = 0;
  baton = await relay.connect({ token: () => `${++tokens}` });
  await pass(5_000, 100);
  relay.on = (line, frame) => {
    if (frame.hello && tokens < 6) {
      line.end(4101, "the token's key isn't known here");
      return true;
    }
    return false;
  };
  relay.line.end(4101, "the token's key isn't valid any more");
  await pass(60_000, 100);
  assert.equal(tokens, 6);
  assert.equal(baton.debug.snapshot().status.state, "online");
});

test("a final refusal rejects", async () => {
  relay.on = (line, frame) => {
    if (frame.hello) {
      line.end(4201, "this origin isn't allowed");
    }
    return true;
  };
  await assert.rejects(relay.connect(), {
    message: "this origin isn't allowed",
  });
  await pass(60_000, 1000);
  assert.equal(relay.lines.length, 1);
});

/* The close codes of relay.proto: the longest pause after each, or that the
 * client stays closed. */
const CONSEQUENCES: [code: number, wait: number][] = [
  ...[1001, 1006, 1012, 1013].map((code): [number, number] => [code, 300]),
  [4001, 300], // SLOW
  [4002, 300], // SILENT
  [4003, 4800], // BUSY
  [4004, 4800], // RATE
  [4005, 4800], // REPLACED
  [4006, 300], // DRAINING
  [4007, 300], // NO_HELLO
  [4101, 300], // TOKEN
  ...[4201, 4202, 4203, 4204].map((code): [number, number] => [code, Infinity]),
];

test("each close code has its consequence", async () => {
  const most = mock.method(Math, "random", () => 0.999);
  for (const [code, wait] of CONSEQUENCES) {
    relay = new Relay();
    let tokens = 0;
    baton = await relay.connect({ token: () => `${++tokens}` });
    await settle();
    relay.line.end(code, "why");
    let waited = 0;
    while (relay.lines.length == 1 && waited < 30_000) {
      await pass(100, 100);
      waited += 100;
    }
    if (wait == Infinity) {
      assert.equal(relay.lines.length, 1, `${code}: it reconnected`);
      assert.equal(baton.debug.snapshot().status.code, code);
    } else {
      assert.ok(waited >= wait && waited <= wait + 200, `${code}: ${waited}`);
      assert.equal(tokens, 2, `${code}: no new token`);
    }
    await baton.close();
  }
  most.mock.restore();
});

test("on request, it moves to the other relay within the window, without a pause", async () => {
  baton = await relay.connect();
  await settle();
  relay.line.say({ go_away: { window_ms: 5000, reason: "stops" } });
  await settle();
  assert.equal(relay.lines.length, 1);
  await pass(5100);
  assert.equal(relay.lines.length, 2);
  assert.ok(relay.lines[0].ended);
  assert.notEqual(relay.lines[0].url, relay.lines[1].url);
  assert.equal(relay.line.last("hello")!.tabs[0].session, 101);
});

/** From now on, no frame of the present connection reaches the relay. */
function deafen(): void {
  const deaf = relay.line;
  relay.on = (line) => line == deaf;
}

/** The relay pings, and after `ms` ends the tab's session for silence. */
async function expireAfter(ms: number) {
  const line = relay.line;
  deafen();
  line.say({ ping: { seq: 1, echoes: 0, right_ms: 0, next_ms: 10_000 } });
  await settle();
  await pass(ms);
  line.say({
    status: EXPIRED,
    state: {
      tab: 1,
      session: 0,
      device_role: 0,
      group_role: 0,
      resumed: false,
    },
  });
  await settle();
  await pass(500);
}

test("it leaves a relay that doesn't hear its echoes, until it has tried all", async () => {
  baton = await relay.connect();
  await settle();
  await expireAfter(3000);
  assert.equal(relay.lines.length, 2);
  assert.notEqual(relay.lines[0].url, relay.lines[1].url);
  await expireAfter(3000);
  await expireAfter(3000);
  assert.equal(relay.lines.length, 3);
  assert.equal(baton.debug.snapshot().status.state, "online");
});

test("it leaves a relay whose pings keep overtaking its echoes", async () => {
  baton = await relay.connect();
  await settle();
  deafen();
  for (let seq = 1; seq <= 6; seq++) {
    assert.equal(relay.lines.length, 1);
    const echoes = Math.max(seq - 2, 0);
    relay.line.say({ ping: { seq, echoes, right_ms: 0, next_ms: 1500 } });
    await settle();
    await pass(1500);
  }
  assert.equal(relay.lines.length, 2);
  assert.ok(relay.line.last("hello"));
});

test("it stays if no other relay answers sooner", async () => {
  baton = await relay.connect();
  await settle();
  const [first] = relay.lines;
  for (let seq = 1; seq <= 20; seq++) {
    const echoes = Math.max(seq - 2, 0);
    first.say({ ping: { seq, echoes, right_ms: 0, next_ms: 1500 } });
    await settle();
    await pass(1500);
  }
  assert.deepEqual(
    relay.lines.map(({ ended }) => !!ended),
    [false, true, true],
  );
});

test("it leaves a relay whose next idle ping lacks its echo", async () => {
  baton = await relay.connect();
  await settle();
  for (const [at, echoes] of [0, 1, 1].entries()) {
    assert.equal(relay.lines.length, 1);
    relay.line.say({
      ping: { seq: at + 1, echoes, right_ms: 0, next_ms: 10_000 },
    });
    await settle();
    await pass(at < 2 ? 10_000 : 500);
  }
  assert.equal(relay.lines.length, 2);
});

for (const [right_ms, lines] of [
  [2600, 2],
  [3100, 1],
]) {
  test(`with rights of ${right_ms} ms for two pings, it uses ${lines} relays`, async () => {
    baton = await relay.connect();
    await settle();
    for (let seq = 1; seq <= 7; seq++) {
      relay.line.say({
        ping: { seq, echoes: seq - 1, right_ms, next_ms: 1500 },
      });
      await settle();
      await pass(1500);
    }
    assert.equal(relay.lines.length, lines);
  });
}

test("a page that answered too late keeps its relay", async () => {
  baton = await relay.connect();
  await settle();
  await expireAfter(20);
  assert.equal(relay.lines.length, 1);
});

test("if all relays restart, it stays until its own one ends", async () => {
  baton = await relay.connect();
  await settle();
  const [first] = relay.lines;
  relay.up = false;
  first.say({ go_away: { window_ms: 5000, reason: "stops" } });
  await settle(); // the window begins now
  await pass(5000);
  assert.ok(relay.lines.length > 1, "it tried another relay");
  assert.equal(first.ended, undefined);
  assert.equal(baton.debug.snapshot().status.state, "online");
  first.end(4006, "this relay stops");
  relay.up = true;
  await pass(400);
  assert.equal(relay.line.last("hello")!.tabs[0].session, 101);
});

test("a silent connection gets a ping, then is replaced", async () => {
  baton = await relay.connect();
  baton.lead("user", () => undefined);
  await settle();
  relay.ping(0, 10_000);
  await settle();
  const answering = relay.take.bind(relay);
  const known = relay.line.last("update");
  await pass(11_900, 100);
  assert.equal(relay.line.last("update"), known);
  await pass(1000);
  assert.notEqual(relay.line.last("update"), known);
  await pass(3000);
  assert.equal(relay.lines.length, 1, "it answered");
  relay.take = () => {};
  await pass(16_000, 100);
  assert.ok(relay.lines.length > 1);
  relay.take = answering;
});

test("it learns to wait if each connection is silent for 8 s at a time", async () => {
  baton = await relay.connect();
  relay.on = (_line, { hello }) => !hello;
  for (let seq = 1; seq <= 20; seq++) {
    relay.line.say({ ping: { seq, echoes: seq, right_ms: 0, next_ms: 1500 } });
    await settle();
    await pass(8000, 100);
  }
  assert.equal(relay.lines.length, 3);
});

test("without a token, it's offline with the reason, and tries again", async () => {
  let works = false;
  baton = await relay.connect({
    token: () => {
      if (!works) {
        throw new Error("logged out");
      }
      return "t";
    },
  });
  assert.match(baton.debug.snapshot().status.reason, /logged out/);
  works = true;
  await pass(2000);
  assert.equal(baton.debug.snapshot().status.state, "online");
});

test("an error reports a token function that returns nothing", async () => {
  baton = await relay.connect({
    token: (() => undefined) as unknown as () => string,
  });
  const { reason } = baton.debug.snapshot().status;
  assert.match(reason, /token\(\) gave undefined/);
});

test("if a tab closes before it returns a token, another tab is asked", async () => {
  relay.on = (line, { hello }) => {
    if (hello) {
      const none = { namespace: "", group: "", device: "", relay: "" };
      line.say({ welcome: { ...none, token_ms: 60_000 } });
      relay.ping(0, 100_000);
    }
    return !!hello;
  };
  const bye = { frozen: false };
  const [first, second] = [join("a"), join("b", "b's"), join("c", "c's")];
  await settle();
  assert.equal(relay.lines.length, 0);
  first.say({ bye });
  await settle();
  assert.equal(relay.line.last("hello")!.token, "b's");
  second.token = "";
  await pass(50_000, 1000);
  assert.equal(relay.line.last("token"), undefined);
  second.say({ bye });
  await settle();
  assert.equal(relay.line.last("token")!.token, "c's");
});

test("a tab that opens again gets the status, also before it has a session", async () => {
  join("a", "token");
  await settle();
  relay.on = (_, frame) => !!frame.open; // the relay's answer is late
  const late = join("b");
  await settle();
  // It was listening to a former host, and answers this one's roll call only now.
  late.heard.length = 0;
  late.say({ open: late.open });
  assert.ok(late.heard.some(({ status }) => status?.state == "online"));
});

test("gets a new token before the old one expires", async () => {
  let tokens = 0;
  relay.on = (line, frame) => {
    if (frame.hello) {
      const none = { namespace: "", group: "", device: "" };
      line.say({ welcome: { ...none, token_ms: 60_000, relay: "" } });
      relay.ping(0, 100_000);
    }
    return false;
  };
  relay.welcomes = false;
  baton = await relay.connect({ token: () => `${++tokens}` });
  await pass(47_000, 1000);
  assert.equal(tokens, 1);
  await pass(2000, 1000);
  assert.equal(relay.line.last("token")!.token, "2");
});

/**
 * A cluster without a majority: the relay accepts connections, but can't open
 * sessions.
 */
const alone = (line: Line, { hello, open }: TabFrame): boolean => {
  if (hello) {
    const who = { namespace: "acme", group: "alice", device: "", relay: "" };
    line.say({ welcome: { ...who, token_ms: 4294967295 } });
    line.say({ cluster: { stale: true, age_ms: 9000 } });
  }
  return !!(hello ?? open);
};

test("connects while the cluster is down, and leads when it's back", async () => {
  relay.on = alone;
  const connecting = relay.connect({}, "ws://one");
  await pass(300);
  baton = await connecting;
  const { status, session } = baton.debug.snapshot();
  assert.deepEqual([status.state, status.stale, session], ["online", true, 0]);
  const epochs: number[] = [];
  baton.lead("user", ({ epoch }) => void epochs.push(epoch));
  const done = Promise.all([
    baton.send("all", 1),
    baton.update({ activity: "typing" }),
    baton.claim("mail:1", { ttl: 1000 }),
  ]);
  await settle();
  relay.on = undefined;
  relay.line.end(1006, "");
  await pass(400);
  await done;
  relay.grant(2, 6);
  await settle();
  assert.deepEqual(epochs, [6]);
});

test("connect() returns after 5 s without an answer, and continues in the background", async () => {
  const answering = relay.take.bind(relay);
  relay.take = () => {};
  let connected = false;
  const connecting = relay.connect().then((made) => {
    connected = true;
    baton = made;
  });
  await pass(4900, 100);
  assert.equal(connected, false);
  await pass(200);
  await connecting;
  assert.equal(baton!.debug.snapshot().status.state, "connecting");
  const sent = baton!.send("all", 1);
  relay.take = answering;
  relay.line.end(1006, "");
  await pass(400);
  await sent;
  assert.equal(baton!.debug.snapshot().status.state, "online");
});

test("the end of its session ends a tab's terms before their time", async () => {
  baton = await relay.connect();
  let leads = 0;
  baton.lead("device", ({ signal }) => {
    leads++;
    signal.addEventListener("abort", () => leads--);
  });
  relay.grant(1, 7);
  await settle();
  assert.equal(leads, 1);
  relay.on = (_line, { hello }) => {
    // the relay has forgotten the session
    hello?.tabs.forEach((open) => (open.session = 0));
    return false;
  };
  relay.line.end(1006, "");
  await pass(400);
  assert.equal(baton.debug.snapshot().status.state, "online");
  assert.equal(leads, 0);
});

test("a baton resigned to a named device while offline goes to that device", async () => {
  baton = await relay.connect();
  baton.lead("user", () => undefined);
  relay.grant(2, 7);
  await settle();
  relay.line.end(1006, "");
  const resigned = baton.resign("user", { to: "tablet" });
  await pass(400);
  await resigned;
  assert.equal(relay.line.last("resign")!.to_device, "tablet");
});

test("a resignation is repeated until the relay has answered", async () => {
  baton = await relay.connect();
  const epochs: number[] = [];
  baton.lead("user", ({ epoch }) => void epochs.push(epoch));
  relay.grant(2, 7);
  await settle();
  // The first connection loses the answer, the second ends before it has a
  // session.
  relay.on = (line, { hello }) => {
    if (relay.lines.length < 3) {
      line.end(1006, "");
      return true;
    }
    if (hello) {
      // the relay doesn't know of the resignation yet
      setImmediate(() => relay.grant(2, 7));
    }
    return false;
  };
  const resigned = baton.resign("user");
  await pass(1000);
  await resigned;
  assert.equal(relay.lines.length, 3);
  assert.equal(relay.line.last("resign")!.epoch, 7);
  assert.deepEqual(epochs, [7]);
});

test("UNKNOWN from a relay is final: no other answer would follow", async () => {
  baton = await relay.connect();
  baton.lead("device", () => undefined);
  relay.grant(1, 7);
  await settle();
  relay.on = (line, { id, claim, resign }) => {
    if (claim ?? resign) {
      line.say({ re: id, status: 3, message: "no node answers" });
    }
    return !!(claim ?? resign);
  };
  const unknown = { status: "UNKNOWN", message: "no node answers" };
  await assert.rejects(baton.claim("mail:1"), unknown);
  await assert.rejects(baton.resign("device"), unknown);
});

test("a scope resigned while offline may already have another leader", async () => {
  baton = await relay.connect();
  baton.lead("user", () => undefined);
  relay.grant(2, 7);
  await settle();
  relay.line.end(1006, "");
  relay.on = (line, { id, resign }) => {
    if (resign) {
      line.say({ re: id, status: 6, message: "it doesn't lead any more" });
    }
    return !!resign;
  };
  const resigned = baton.resign("user");
  await pass(400);
  await resigned;
  assert.equal(relay.line.last("resign")!.epoch, 7);
});

test("a refused session rejects connect(); a later one closes with the reason", async () => {
  let refuse = (): void => undefined;
  relay.on = (line, { hello }) => {
    const [tab] = hello?.tabs ?? [];
    if (tab) {
      const none = { session: 0, device_role: 0, group_role: 0 };
      alone(line, { hello });
      refuse = () =>
        line.say({
          status: 8,
          message: "the token doesn't allow sessions",
          state: { tab: tab.tab, ...none, resumed: false },
        });
    }
    return !!hello;
  };
  const refused = assert.rejects(relay.connect(), { status: "NOT_ALLOWED" });
  await settle();
  refuse();
  await refused;
  const connecting = relay.connect({}, "ws://one");
  await pass(300);
  baton = await connecting;
  refuse();
  await settle();
  const { state, reason } = baton.debug.snapshot().status;
  assert.deepEqual(
    [state, reason],
    ["closed", "the token doesn't allow sessions"],
  );
  await assert.rejects(baton.send("all", 1), { status: "NOT_ALLOWED" });
});

test("a message to the device goes through the relay if another host has some of its tabs", async () => {
  const tabs = ["a", "b", "c"].map((name) => join(name, "t"));
  const heard = () =>
    tabs.map((tab) => tab.heard.filter(({ delivery }) => delivery).length);
  const send = { target: 2, data: new Uint8Array() };
  const say = async () => {
    tabs[0].say({ ask: { id: 1, send } });
    await settle();
    return relay.line.got.filter((frame) => frame.send).length;
  };
  const tell = async (tabs: number) => {
    const blank = { tab: "", session: 0, epoch: 0, activity: "" };
    const phone = { ...blank, device: "phone", mask: 4, presence: 1, tabs };
    const devices = [{ ...phone, capabilities: [] }];
    const view = { revision: 5, whole: true, recovered: false, devices };
    relay.line.say({ view });
    await settle();
  };
  await settle();
  assert.equal(await say(), 1, "the other tabs aren't known yet");
  await tell(4);
  assert.equal(await say(), 2);
  assert.deepEqual(heard(), [0, 0, 0]);
  await tell(3);
  assert.equal(await say(), 2);
  assert.deepEqual(heard(), [0, 1, 1]);
  // The tab closed while offline: no relay reports that, but the host knows it.
  relay.line.end(1006, "");
  tabs[2].say({ bye: { frozen: false } });
  assert.equal(await say(), 2);
  assert.deepEqual(heard(), [0, 2, 1]);
});

test("a tab's state counts even if its lock was released before its goodbye arrived", async (t) => {
  const freed: (() => void)[] = [];
  const locks = {
    request: (_name: string, _options: LockOptions, have: () => void) =>
      new Promise(() => freed.push(have)),
    query: settle,
  };
  const value = { locks };
  Object.defineProperty(globalThis, "navigator", { value, configurable: true });
  t.after(() => Reflect.deleteProperty(globalThis, "navigator"));
  const tab = join("a", "secret");
  tab.say({ lock: "alive" });
  await settle();
  freed[0]();
  const state = new TextEncoder().encode("cart of 3");
  tab.say({ bye: { frozen: false, state } });
  await settle();
  assert.deepEqual(relay.line.last("leave")?.state, state);
  assert.equal(relay.line.got.filter(({ leave }) => leave).length, 1);
});
