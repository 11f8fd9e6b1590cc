/* The functions of lead(): several for a scope, those that throw, and scopes
 * that have none. */
import assert from "node:assert/strict";
import { test } from "node:test";

import type { Baton, Term } from "../../src/types.js";
import { locks, openTab, page, relay, say, useDevice } from "../device.js";
import { pass, settle } from "../kit.js";

useDevice();

const state = new Uint8Array();
const grant = (level: number, epoch: number, idle = false) =>
  say({
    grant: { tab: 1, level, epoch, idle, state, right_ms: 1e6, echoes: 0 },
  });

function lead(tab: Baton, scope: "device" | "user", warm = false) {
  const terms: Term[] = [];
  const off = tab.lead(scope, (term) => void terms.push(term), { warm });
  const living = () =>
    terms.flatMap(({ signal, epoch }) => (signal.aborted ? [] : epoch));
  return { terms, off, living };
}

/** The last report: idle for the device, and for the user. */
function idle(): boolean[] {
  const { update } = relay.line.got.findLast((one) => one.update?.set_idle)!;
  return [update!.idle_device!, update!.idle_group!];
}

test("the functions of a scope share its state, and end one by one", async () => {
  const tab = await openTab();
  const first = lead(tab, "user");
  await grant(2, 7);
  const second = lead(tab, "user");
  first.terms[0].state = "shared";
  first.off();
  await pass(100);
  assert.deepEqual([first.living(), second.living()], [[], [7]]);
  assert.equal(second.terms[0].state, "shared");
  assert.deepEqual(idle(), [true, false]);
});

test("an offer is accepted when all warm functions are ready", async () => {
  const tab = await openTab();
  const all = [lead(tab, "user", true), lead(tab, "user", true)];
  await say({ offer: { tab: 1, level: 2, offer: 5, deadline_ms: 2000 } });
  for (const { terms } of all) {
    assert.equal(relay.line.last("ready"), undefined);
    terms[0].ready().catch(() => undefined);
    await settle();
  }
  assert.ok(relay.line.last("ready")!.accept);
});

test("a function that throws is retried, and gives way from its third failure", async () => {
  const tab = await openTab();
  const errors: unknown[] = [];
  tab.on("error", (error) => errors.push(error));
  const start = Date.now();
  const runs: number[][] = [];
  tab.lead("user", ({ epoch }) => {
    if (runs.push([epoch, Date.now() - start]) <= 3) {
      throw new Error("no network");
    }
  });
  await grant(2, 7);
  await pass(1700);
  assert.deepEqual(runs, [
    [7, 0],
    [7, 250],
    [7, 750],
  ]);
  assert.deepEqual([errors.length, idle()], [3, [true, true]]);
  await pass(100);
  assert.deepEqual(idle(), [true, false]);
  await grant(2, 9);
  assert.deepEqual(runs[3], [9, 1800]);
  assert.equal(relay.line.last("resign"), undefined, "that has a cooldown");
});

test("one function's failures don't disturb another", async () => {
  const tab = await openTab();
  tab.on("error", () => undefined);
  const sound = lead(tab, "user");
  tab.lead("user", () => Promise.reject(new Error("no disk")));
  await grant(2, 7);
  await pass(5000, 250);
  assert.deepEqual([sound.living(), sound.terms.length], [[7], 1]);
});

test("a grant to an idle tab is no right to work", async () => {
  const tab = await openTab();
  lead(tab, "device");
  await grant(1, 5);
  await grant(2, 6, true);
  assert.deepEqual(idle(), [false, true]);
  const user = lead(tab, "user");
  relay.ping(1e6);
  await settle();
  assert.deepEqual([user.living(), idle()], [[], [false, false]]);
  await grant(2, 8);
  assert.deepEqual(user.living(), [8]);
  // Once it has said that it's idle, the cluster may take the baton at any time.
  user.off();
  await settle();
  await grant(2, 8);
  assert.deepEqual(lead(tab, "user").living(), []);
});

test("a tab keeps the user when another tab takes its idle device", async () => {
  const user = lead(await openTab(), "user");
  await grant(1, 5, true);
  await grant(2, 6);
  await say({
    revoke: { tab: 1, level: 1, epoch: 5, deadline_ms: 0, reason: "" },
  });
  assert.deepEqual(user.living(), [6]);
});

test("a term ends at once when its user is erased", async () => {
  const user = lead(await openTab(), "user");
  await grant(2, 6);
  relay.line.end(4205, "the user was erased");
  await settle();
  assert.deepEqual([user.terms.length, user.living()], [1, []]);
});

test("a page that led a slot stays closed when its user is erased", async () => {
  relay.on = (line, { open }) => {
    if (open?.slot) {
      const roles = { device_role: 2, group_role: 0, resumed: false };
      line.say({ state: { ...roles, tab: open.tab, session: 9, slot: true } });
    }
    return !!open?.slot;
  };
  const tab = await openTab();
  const terms: Pick<Term, "signal">[] = [];
  tab.lead("scans", (term) => void terms.push(term), { slots: 2 });
  await settle();
  const contender = relay.line.last("open")!.tab;
  await say({
    grant: {
      tab: contender,
      level: 1,
      epoch: 6,
      state,
      right_ms: 1e6,
      echoes: 0,
    },
  });
  assert.equal(terms.length, 1);
  relay.line.end(4205, "the user was erased");
  await pass(1000);
  assert.deepEqual([terms[0].signal.aborted, relay.lines.length], [true, 1]);
});

test("features are reported, and refused ones aren't kept", async () => {
  const tab = await openTab({ features: ["print"] });
  await tab.update({ features: ["print", "scan"] });
  relay.on = (line, { id, update }) => {
    if (update) {
      line.say({ re: id, status: 9, message: "not a name" });
    }
    return !!update;
  };
  await assert.rejects(tab.update({ features: ["?"] }), { status: "INVALID" });
  relay.line.end(1006, "");
  await pass(400);
  assert.deepEqual(
    relay.lines.map((line) => line.last("hello")!.tabs[0].features),
    [["print"], ["print", "scan"]],
  );
});

test("a hidden follower gives its lock back, and takes one when it leads", async () => {
  const tab = await openTab();
  const user = lead(tab, "user");
  page.hidden = true;
  for (let s = 0; s < 25; s++) {
    relay.ping();
    await pass(1000, 1000);
  }
  assert.equal(locks.size, 0);
  await grant(2, 7);
  // The host holds the closing lock of that one.
  assert.deepEqual([locks.size, user.living()], [2, [7]]);
  assert.equal(relay.line.last("leave"), undefined);
});

for (const where of ["another tab's host", "the next page"]) {
  test(`a goodbye that a closed socket didn't take is said by ${where}`, async () => {
    const alone = where == "the next page";
    const options = alone ? { webSocket: relay.socket } : {};
    const tab = await openTab(options);
    tab.lead("user", (term) => void (term.state = "line 7"));
    await grant(2, 7);
    if (!alone) {
      await openTab();
    }
    const closed = Object.assign(relay.line, { readyState: 2 });
    await tab.close();
    await settle();
    if (alone) {
      await openTab(options);
    } else {
      closed.end(1001, "");
      await pass(400);
    }
    const { got } = relay.line;
    const opens = got.flatMap(({ hello, open }) => hello?.tabs ?? open ?? []);
    const ghost = opens.find(({ session }) => session == 101)!;
    const leaves = got.flatMap(({ leave }) => leave ?? []);
    assert.deepEqual([ghost.idle, ghost.idle_group], [false, false]);
    assert.deepEqual(
      leaves.map(({ tab, state }) => [tab, new TextDecoder().decode(state)]),
      [[ghost.tab, '{"user":"line 7"}']],
    );
  });
}

test("a single feature needs no list", async () => {
  await openTab({ features: "print" as never });
  assert.deepEqual(relay.line.last("hello")!.tabs[0].features, ["print"]);
});

test("a grant that crosses an idle report doesn't make the tab contend again", async () => {
  const tab = await openTab();
  const { off } = lead(tab, "user");
  await settle();
  off();
  await settle();
  for (let epoch = 7; epoch < 12; epoch++) {
    await grant(1, epoch, true);
    await tab.update({ priority: epoch });
    await say({
      revoke: { tab: 1, level: 1, epoch, deadline_ms: 0, reason: "" },
    });
  }
  const reports = relay.line.got.filter((one) => one.update?.set_observer);
  const observes = reports.map(({ update }) => update!.observer);
  assert.deepEqual(observes, [false, true]);
});
