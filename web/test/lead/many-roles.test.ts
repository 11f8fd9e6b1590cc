/* The cost of named roles grows only with their number. These tests count the
 * messages between the tabs and their worker, because time depends on the machine. */
import assert from "node:assert/strict";
import { test } from "node:test";

import { FEATURE_ROLES, LEVEL_DEVICE } from "../../src/wire/wire.js";
import {
  locks,
  openTab,
  page,
  relay,
  say,
  traffic,
  useDevice,
} from "../device.js";
import { pass, settle, type Incoming, type Line } from "../kit.js";

useDevice();

type Open = NonNullable<Incoming["open"]>;

/** Makes the relay grant each role to its oldest contender. */
function electOldest(): void {
  let contenders: Open[] = [];
  let epoch = 0;
  const rivals = (slot: string) => contenders.filter((one) => one.slot == slot);
  const grant = (line: Line, { tab, name, slot }: Open) => {
    const role = { name: slot.split("/")[0], is_role: true, epoch: ++epoch };
    line.say(
      { grant: { tab, level: LEVEL_DEVICE, epoch, right_ms: 1e6 } },
      { view: { roles: [{ ...role, device: "phone", tab: name }] } },
    );
  };
  relay.features |= FEATURE_ROLES;
  relay.on = (line, { open, leave }) => {
    const left = contenders.find(({ tab }) => tab == leave?.tab);
    if (open?.slot) {
      const session = ++relay.sessions;
      line.say({ state: { tab: open.tab, session, slot: true } });
      contenders.push(open);
      if (rivals(open.slot).length == 1) {
        grant(line, open);
      }
    } else if (left) {
      const [holder, heir] = rivals(left.slot);
      contenders = contenders.filter((one) => one != left);
      if (left == holder && heir) {
        grant(line, heir);
      }
    }
    return !!open?.slot;
  };
}

/** Three tabs contend for the roles, and the holder closes. Returns the traffic. */
async function failOver(roles: number) {
  const before = { ...traffic };
  const tabs = [await openTab(), await openTab(), await openTab()];
  const terms = [0, 0, 0];
  for (const [at, tab] of tabs.entries()) {
    for (let role = 0; role < roles; role++) {
      tab.lead(`document-${role}`, (term) => (term.state = ++terms[at]));
    }
    await settle();
  }
  await say({ ping: { seq: 1, right_ms: 1e6, next_ms: 1e6 } });
  // Each page has a lock and a closing lock, however many roles it has.
  assert.equal(locks.size, 2 * tabs.length);
  page.dispatchEvent(new Event("beforeunload"));
  await settle();
  await tabs[0].close();
  await pass(100);
  assert.deepEqual(terms, [roles, roles, 0]);
  const messages = traffic.messages - before.messages;
  const bytes = traffic.bytes - before.bytes;
  await Promise.all(tabs.map((tab) => tab.close()));
  await pass(100);
  return { messages, bytes };
}

test("four times as many roles cost about four times the messages and bytes", async () => {
  electOldest();
  const few = await failOver(5);
  const many = await failOver(20);
  for (const unit of ["messages", "bytes"] as const) {
    assert.ok(
      many[unit] < 4.2 * few[unit],
      `${unit}: ${few[unit]} for 5 roles, ${many[unit]} for 20`,
    );
  }
});

test("a tab that replaces its roles again and again stays within the relay's rate", async () => {
  electOldest();
  relay.messages_per_second = 10;
  const tab = await openTab();
  const ends: (() => void)[] = [];
  let terms = 0;
  for (let round = 0; round < 3; round++) {
    ends.splice(0).forEach((end) => end());
    await pass(1);
    terms = 0;
    for (let role = 0; role < 25; role++) {
      ends.push(tab.lead(`document-${round}-${role}`, () => terms++));
    }
    await settle();
  }
  await pass(8000, 20);
  assert.deepEqual([relay.lines[0].ended, terms], [undefined, 25]);
});
