/* Tabs that share a connection. The test decides which one gets the lock, and
 * when it learns of that. */
import assert from "node:assert/strict";
import { afterEach, beforeEach, mock, test } from "node:test";

import type { LinkOptions } from "../../src/tab/link.js";
import { TabHost } from "../../src/host/tab-host.js";
import type { HostPort, ToTab } from "../../src/host/protocol.js";
import { pass, settle, useClock } from "../kit.js";

/** Grants the lock to each waiting tab, in order. */
const asked: (() => void)[] = [];
const tabs: TabHost[] = [];

beforeEach(() => {
  useClock();
  const request = (_name: string, _options: LockOptions, have: () => void) =>
    new Promise(() => asked.push(have));
  const value = { locks: { request } };
  Object.defineProperty(globalThis, "navigator", { value, configurable: true });
});
afterEach(() => {
  tabs.splice(0).forEach((tab) => tab.close());
  asked.length = 0;
  Reflect.deleteProperty(globalThis, "navigator");
  mock.timers.reset();
});

function join() {
  const heard: ToTab[] = [];
  /** The other tabs, if this one is the host. */
  const guests: HostPort[] = [];
  const start = () => ({
    add: (port: HostPort) => {
      port.onmessage = () => undefined;
      guests.push(port);
    },
    post: () => undefined,
    close: () => undefined,
  });
  const tab = new TabHost(
    { name: "neighbours" } as LinkOptions,
    (message) => void heard.push(message),
    () => assert.fail("there are locks"),
    start,
  );
  tabs.push(tab);
  return { tab, heard, guests };
}

test("tabs ignore a replaced host that doesn't know it yet", async () => {
  const [old, next, guest] = [join(), join(), join()];
  const frames = () => guest.heard.flatMap(({ frame }) => frame?.re ?? []);
  asked[0]();
  guest.tab.post({});
  await settle();
  old.guests[0].postMessage({ frame: { re: 1 } });
  await settle();
  assert.deepEqual(frames(), [1]);
  asked[1]();
  await settle();
  guest.tab.post({});
  await settle();
  old.guests[0].postMessage({ frame: { re: 2 } });
  next.guests[0].postMessage({ frame: { re: 3 } });
  await settle();
  assert.deepEqual(frames(), [1, 3]);
});

test("a tab's messages to its host don't reach the other tabs", async (t) => {
  const [host, guest] = [join(), join()];
  const all: unknown[] = [];
  const ear = new BroadcastChannel("neighbours");
  t.after(() => ear.close());
  ear.onmessage = ({ data }) => void all.push(data);
  asked[0]();
  guest.tab.post({});
  await settle();
  host.guests[0].postMessage({});
  await settle();
  const before = all.length;
  assert.ok(before > 0, "the tabs found each other");
  guest.tab.post({ echo: 1 });
  await settle();
  assert.equal(all.length, before);
});

test("a tab changes channels only when the host has read all its messages", async (t) => {
  const [host, guest] = [join(), join()];
  const common: number[] = [];
  const ear = new BroadcastChannel("neighbours");
  t.after(() => ear.close());
  ear.onmessage = ({ data: { data } }) => data.echo && common.push(data.echo);
  asked[0]();
  guest.tab.post({ echo: 1 });
  await settle();
  host.guests[0].postMessage({});
  guest.tab.post({ echo: 2 });
  await settle();
  guest.tab.post({ echo: 3 });
  await settle();
  host.guests[0].postMessage({});
  await settle();
  guest.tab.post({ echo: 4 });
  await settle();
  assert.deepEqual(common, [1, 2, 3]);
});

test("a host drops a message that a later one has passed, and tells the tab", async (t) => {
  const host = join();
  const common = new BroadcastChannel("neighbours");
  const own = new BroadcastChannel("neighbours/guest");
  t.after(() => [common, own].forEach((channel) => channel.close()));
  const served: unknown[] = [];
  const told: ToTab[] = [];
  const write = async (channel: BroadcastChannel, number: number) => {
    const data = { echo: number };
    channel.postMessage({ to: "", from: "guest", data, number });
    await settle();
  };
  own.onmessage = ({ data }) => void told.push(data.data);
  asked[0]();
  await write(common, 1);
  host.guests[0].onmessage = ({ data }) => void served.push(data.echo);
  await write(common, 3);
  await write(own, 2);
  await write(own, 4);
  assert.deepEqual(served, [3, 4]);
  assert.deepEqual(told, [{ rollCall: true }]);
});

test("a late message of the replaced host doesn't silence the new one", async (t) => {
  const [host, guest] = [join(), join()];
  const replaced = new BroadcastChannel("neighbours");
  t.after(() => replaced.close());
  const tell = async (re: number) => {
    guest.tab.post({});
    await settle();
    host.guests[0].postMessage({ frame: { re } });
    await settle();
    return guest.heard.flatMap(({ frame }) => frame?.re ?? []);
  };
  asked[0]();
  assert.deepEqual(await tell(1), [1]);
  replaced.postMessage({ to: "*", from: "replaced", data: { rollCall: true } });
  await settle();
  assert.deepEqual(await tell(2), [1]);
  await pass(1000);
  assert.deepEqual(await tell(3), [1, 3]);
});

test("a tab that gets the lock by waiting doesn't steal it from itself", async () => {
  join();
  await pass(3500);
  assert.equal(asked.length, 1, "it waits for an answer");
  asked[0]();
  await pass(5000);
  assert.equal(asked.length, 1);
});

test("a closed page doesn't become the host, even if it had requested the lock", async () => {
  const { tab, heard } = join();
  await pass(5000);
  assert.equal(asked.length, 2, "without an answer, it takes the lock");
  tab.close();
  asked[1]();
  assert.deepEqual(heard, []);
});
