/* Named roles with a relay. tests/browser/scenarios/24b-roles.mjs has real ones. */
import assert from "node:assert/strict";
import { beforeEach, test } from "node:test";

import { fromUtf8, toUtf8 } from "../../src/bytes.js";
import { Echoes } from "../../src/host/echoes.js";
import { platform } from "../../src/local/platform.js";
import type { RoleOptions, RoleTerm } from "../../src/types.js";
import {
  FAILURE_ERROR,
  FAILURE_NO_HANDLER,
  FAILURE_UNDELIVERED,
  FEATURE_ROLES,
  NOT_FOUND,
  PRIORITY,
  TARGET_LEADER,
} from "../../src/wire/wire.js";
import { pass, settle, until, type Outgoing } from "../kit.js";
import { baton, collect, open, relay, useRelay } from "../page.js";

const OLDER = 255;
const NEWER = OLDER | FEATURE_ROLES;
const ignore = () => undefined;

useRelay();
beforeEach(() => {
  relay.features = NEWER;
  relay.on = (line, { hello }) => {
    const say = line.say.bind(line);
    if (hello) {
      line.say = (...frames) =>
        say(
          ...(frames as Outgoing[]).map(({ state, ...rest }) => ({
            ...rest,
            state: state && { ...state, slot: true },
          })),
        );
    }
    return false;
  };
});

const opens = () =>
  relay.line.got.flatMap(({ hello, open }) => hello?.tabs ?? open ?? []);
const sends = () => relay.line.got.flatMap(({ send }) => send ?? []);

async function say(frame: Outgoing): Promise<void> {
  relay.line.say(frame);
  await settle();
}

async function hold(name: string, options?: RoleOptions): Promise<RoleTerm> {
  let held: RoleTerm | undefined;
  baton.lead(name, (term) => void (held = term), options);
  await until(() => relay.line.last("open"));
  relay.grant(1, 7, 1e6);
  await until(() => held);
  return held!;
}

async function moveTo(features: number): Promise<void> {
  relay.features = features;
  relay.line.end(1006, "");
  await pass(2000);
}

test("a role's functions share one contender and its state", async () => {
  await open();
  const first = await hold("sync");
  baton.lead("sync", (term) => void (term.state = 1))();
  await pass(50);
  assert.deepEqual(
    [first.scope, first.state, first.signal.aborted],
    ["sync", 1, false],
  );
  assert.deepEqual(
    opens().map(({ slot, is_role }) => [slot, is_role]),
    [
      ["", false],
      ["sync/0", true],
    ],
  );
  await baton.close();
  const [leave] = relay.line.got.flatMap(({ leave }) => leave ?? []);
  assert.equal(fromUtf8(leave.state), '{"device":1}');
});

test("a contender follows update(), and leaves with its feature", async () => {
  await open({ features: ["ring"] });
  const term = await hold("ring", { feature: "ring", priority: 50 });
  const { tab, capabilities } = relay.line.last("open")!;
  assert.equal(capabilities.find(({ key }) => key == PRIORITY)!.value, 50);
  await baton.update({ battery: 5, priority: 1 });
  const reported = relay.line.got.flatMap(({ update }) =>
    update?.tab == tab ? update.capabilities : [],
  );
  assert.deepEqual(
    reported.map(({ value }) => value),
    [5],
  );
  await baton.update({ features: [] });
  await pass(50);
  assert.deepEqual(
    [term.signal.aborted, relay.line.last("leave")?.tab],
    [true, tab],
  );
});

test("mistakes in a role's options throw", async () => {
  await open();
  for (const options of [{ per: "tab" }, { priority: 101 }, { feature: [] }]) {
    assert.throws(() => baton.lead("sync", ignore, options as RoleOptions), {
      status: "INVALID",
    });
  }
});

test("the event shows roles until they are vacant, and no mere pool", async () => {
  await open();
  const events = collect("leader");
  const held = { device: "tv", tab: "a", epoch: 3 };
  const roles = [
    { ...held, name: "sync", is_role: true },
    { ...held, name: "database", is_role: true, per_device: true },
    { ...held, name: "uploads" },
  ];
  await say({ view: { roles } });
  await say({ view: { roles } });
  await say({ view: { whole: true } });
  assert.deepEqual(
    events
      .filter(({ role }) => role)
      .map(({ scope, holder }) => [scope, holder]),
    [
      ["sync", "tv/a"],
      ["sync", ""],
    ],
  );
});

test("an older relay gets no address, fence or announcement", async () => {
  await open();
  const term = await hold("sync");
  let local: RoleTerm | undefined;
  baton.lead("database", (given) => void (local = given), { per: "device" });
  const isAnnounced = () => opens().some(({ per_device }) => per_device);
  await pass(200);
  assert.ok(isAnnounced());
  await baton.send({ role: "ring" }, 1, term);
  const { role, term_slot, epoch, level } = sends()[0];
  assert.deepEqual([role, term_slot, epoch, level], ["ring", "sync/0", 7, 0]);
  await assert.rejects(baton.send("all", 1, local), { status: "INVALID" });

  await moveTo(OLDER);
  const refused = { status: "UNSUPPORTED" };
  await assert.rejects(baton.send("all", 1, term), refused);
  await assert.rejects(baton.send({ role: "ring" }, 1), refused);
  await assert.rejects(baton.request({ role: "ring" }, 1), refused);
  await assert.rejects(baton.resign("sync", { to: "tv" }), refused);
  assert.deepEqual([sends(), isAnnounced()], [[], false]);
  await moveTo(NEWER);
  assert.deepEqual([isAnnounced(), local!.signal.aborted], [true, false]);
});

test("after a reconnect, a term's message waits for its contender", async () => {
  await open();
  const term = await hold("sync");
  const { tab } = relay.line.last("open")!;
  relay.on = (_, { hello, open }) => {
    hello?.tabs.splice(1);
    return !!open?.slot;
  };
  await moveTo(NEWER);
  const sent = baton.send("all", 1, term);
  await settle();
  assert.deepEqual(sends(), []);
  await say({
    state: { tab, session: relay.sessions, resumed: true, slot: true },
  });
  await sent;
});

test("a request waits for a holder and a handler, but runs only once", async () => {
  await open();
  relay.on = (line, { id, send }) => {
    if (send && sends().length == 1) {
      line.say({ re: id, status: NOT_FOUND });
    } else if (send) {
      const failed = sends().length == 2 ? FAILURE_NO_HANDLER : FAILURE_ERROR;
      line.say(
        { re: id },
        { delivery: { tabs: [1], answers: send.request, failed } },
      );
    }
    return !!send;
  };
  const asked = assert.rejects(baton.request({ role: "sync" }, 1), {
    status: "FAILED",
    maybeDone: true,
  });
  await pass(1000);
  await asked;
  assert.equal(sends().length, 3);
});

test("a request without a holder ends as not done", async () => {
  await open();
  relay.on = (line, { id }) => (line.say({ re: id, status: NOT_FOUND }), true);
  const asked = assert.rejects(
    baton.request({ role: "sync" }, 1, { timeout: 900 }),
    { status: "NOT_FOUND", maybeDone: false },
  );
  await pass(1000);
  await asked;
});

test("a term answers for its role, and a former holder doesn't", async () => {
  await open();
  const ask = async (role: string) => {
    const from = {
      device: "tv",
      tab: "a",
      data: toUtf8("1"),
      target: TARGET_LEADER,
    };
    await say({
      delivery: { ...from, tabs: [1], role, request: Uint8Array.of(1) },
    });
    const { failed, data } = sends().at(-1)!;
    return failed || JSON.parse(fromUtf8(data));
  };
  const term = await hold("sync");
  assert.deepEqual(
    [await ask("sync"), await ask("")],
    [FAILURE_NO_HANDLER, FAILURE_NO_HANDLER],
  );
  baton.lead("user", ignore);
  assert.equal(await ask(""), FAILURE_UNDELIVERED);
  baton.respond(() => "tab");
  assert.equal(await ask("sync"), "tab");
  term.respond(() => "term");
  assert.deepEqual([await ask("sync"), await ask("")], ["term", "tab"]);
  await baton.resign("sync");
  assert.equal(await ask("sync"), FAILURE_UNDELIVERED);
});

test("a device's role goes on when the relay closes the client", async () => {
  await open();
  baton.lead("token", (term) => term.respond(() => term.epoch), {
    per: "device",
  });
  await pass(200);
  const epoch = await baton.request({ role: "token" }, 1);
  relay.line.end(4201, "refused");
  await pass(5000);
  assert.equal(baton.debug.snapshot().status.state, "closed");
  assert.equal(await baton.request({ role: "token" }, 1), epoch);
});

test("ten roles answer a ping in one frame, before their page", async () => {
  await open();
  for (let n = 0; n < 10; n++) {
    baton.lead(`role ${n}`, ignore);
  }
  await settle();
  relay.ping();
  await pass(100);
  const echoes = relay.line.got.flatMap(({ echo }) => echo ?? []);
  assert.deepEqual(
    echoes.map(({ tabs }) => [tabs.length, tabs.at(-1)]),
    [[11, 1]],
  );
});

test("a slow page's contenders share its frame, too", async () => {
  const frames: number[][] = [];
  const echoes = new Echoes(({ tabs }) => !!frames.push(tabs));
  echoes.ping(1);
  for (const tab of [2, 3, 1]) {
    echoes.answer(tab, 1, 3, 1);
    await pass(50);
  }
  assert.deepEqual(frames, [[2, 3, 1]]);
});

test("a waiting request leaves as soon as a view names a holder", async () => {
  await open();
  relay.on = (line, { id }) => (line.say({ re: id, status: NOT_FOUND }), true);
  baton.request({ role: "sync" }, 1).catch(ignore);
  await pass(2000);
  const before = sends().length;
  const held = { device: "tv", tab: "a", epoch: 3 };
  await say({ view: { roles: [{ ...held, name: "other" }] } });
  assert.equal(sends().length, before);
  await say({ view: { roles: [{ ...held, name: "sync" }] } });
  assert.equal(sends().length, before + 1);
});

test("a device's role that has ended doesn't hide the user's", async () => {
  await open();
  const off = baton.lead("ended", (term) => (term.state = 1), {
    per: "device",
  });
  await pass(200);
  off();
  await pass(200);
  await baton.send({ role: "ended" }, 1);
  assert.equal(sends()[0].role, "ended");
});

test("a client takes no lock for local roles before it leads one", async () => {
  await open({ scope: "plain" });
  baton.lead("user", ignore);
  await hold("sync");
  assert.deepEqual(await platform().locks.query(), { held: [] });
});

test("a tab uses a name as a role or with `slots`, not both", async () => {
  await open();
  const errors = collect("error");
  const endRole = baton.lead("sync", ignore);
  baton.lead("sync", ignore, { slots: 1 });
  await settle();
  assert.match(errors.join(), /with and without `slots`/);
  const { tab } = relay.line.last("open")!;
  endRole();
  baton.lead("sync", ignore, { slots: 1 });
  assert.throws(() => baton.lead("sync", ignore), { status: "INVALID" });
  await settle();
  assert.deepEqual([errors.length, relay.line.last("leave")?.tab], [1, tab]);
});

test("a tab whose right has lapsed doesn't show itself as the holder", async () => {
  await open();
  baton.lead("sync", ignore);
  await until(() => relay.line.last("open"));
  relay.grant(1, 7, 3000);
  const { device, tab } = baton;
  await say({ view: { roles: [{ name: "sync", device, tab, epoch: 7 }] } });
  const shown: unknown[] = [];
  baton.stores.leader("sync").subscribe((one) => shown.push(one.tab, one.isMe));
  relay.silent = true;
  relay.line.end(1006, "");
  await pass(5000);
  assert.deepEqual(shown, [tab, true, "", false]);
  assert.match(JSON.stringify(baton.debug.snapshot().log), /"leads sync, /);
});

test("a role's name as a target shows the right form", async () => {
  await open();
  await assert.rejects(baton.request("sync" as never, 1), /{ role: "sync" }/);
});
