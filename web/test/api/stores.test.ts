/* The stores, and Vue's composables. tests/apps has them in real components. */
import assert from "node:assert/strict";
import { test } from "node:test";

import { effectScope, ref, shallowRef } from "vue";

import type { Baton, RoleTerm, Store } from "../../src/types.js";
import { useLeader, useStore } from "../../src/vue.js";
import { CLOSE_FORBIDDEN } from "../../src/wire/wire.js";
import { pass, settle } from "../kit.js";
import { baton, collect, open, relay, useRelay } from "../page.js";
import { Rooms } from "../rooms/kit.js";

useRelay();

function valuesOf<T>(store: Store<T>): T[] {
  const values: T[] = [];
  store.subscribe((value) => values.push(value));
  assert.equal(values.length, 1);
  return values;
}

test("a store calls back at once, and then only for its own changes", async () => {
  await open();
  const leaders = valuesOf(baton.stores.leader());
  const others = valuesOf(baton.stores.leader("other"));
  const statuses = valuesOf(baton.stores.status);
  let calls = 0;
  baton.stores.leader().subscribe(() => calls++)();
  baton.lead("user", () => {});
  relay.grant(2, 9);
  await settle();
  assert.equal(leaders.map(({ epoch }) => epoch).join(), "0,9");
  relay.line.end(CLOSE_FORBIDDEN, "refused");
  await settle();
  assert.equal(statuses.map(({ state }) => state).join(), "online,closed");
  assert.deepEqual([others.length, others[0].holder, calls], [1, "", 1]);
});

test("a room's stores have the room's values", async () => {
  const rooms = new Rooms(relay);
  await open();
  const room = await baton.join("board");
  const leaders = valuesOf(room.stores.leader());
  const states = valuesOf(room.stores.state("aura"));
  assert.deepEqual(valuesOf(room.stores.presence), [[]]);
  room.lead(() => {});
  void room.state("aura").set("colour", "red");
  await pass(100, 10);
  rooms.grant(2, 9);
  await settle();
  assert.deepEqual(states, [{}, { colour: "red" }]);
  assert.equal(leaders.at(-1)!.user, "alice");
});

test("Vue's composables follow their refs, and end with their scope", async () => {
  await open();
  const client = shallowRef<Baton>();
  const name = ref("one");
  const terms: RoleTerm[] = [];
  const scope = effectScope();
  const [leads, status] = scope.run(() => [
    useLeader(client, name, (term) => terms.push(term), { per: "device" }),
    useStore(() => client.value?.stores.status),
  ])!;
  const after = async (change: () => unknown) => {
    change();
    await pass(100, 10);
    const running = terms.filter(({ signal }) => !signal.aborted);
    return [leads.value, ...running.map((term) => term.scope)];
  };
  assert.equal(status.value, undefined);
  assert.deepEqual(await after(() => (client.value = baton)), [true, "one"]);
  assert.deepEqual(status.value, baton.debug.snapshot().status);
  assert.deepEqual(await after(() => (name.value = "two")), [true, "two"]);
  assert.deepEqual(await after(() => scope.stop()), [false]);
});

test("without a client, Vue's useLeader elects in this browser", async () => {
  const scope = effectScope();
  const leads = scope.run(() => useLeader("sync"))!;
  await pass(100, 10);
  assert.ok(leads.value);
  scope.stop();
});

test("close() shows in the status store, but isn't an event", async () => {
  new Rooms(relay);
  await open();
  const room = await baton.join("board");
  const events = collect("status");
  const stores = [baton.stores.status, room.stores.status];
  const early = stores.map(valuesOf);
  await settle();
  await baton.close();
  await settle();
  for (const values of [...early, ...stores.map(valuesOf)]) {
    assert.equal(values.at(-1)!.state, "closed");
  }
  assert.equal(events.map(({ state }) => state).join(), "online");
});
