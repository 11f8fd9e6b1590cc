/* The server's count of a page's right, with frames of the page's own codec. */
import assert from "node:assert/strict";
import { test } from "node:test";

import { encode } from "../../../web/src/wire/codec.js";
import { LEVEL_DEVICE, LEVEL_GROUP } from "../../../web/src/wire/wire.js";
import { Message } from "../src/message.js";
import { Rights } from "../src/rights.js";
import { SCOPES } from "../src/tab-rights.js";

/**
 * A frame of the page or the relay, a new time, or the expected ends of the
 * device's and the user's right, or of two roles: 0 if the page doesn't lead.
 */
type Step = { page: object } | { relay: object } | number | [number, number];

const page = (frame: object): Step => ({ page: frame });
const relay = (frame: object): Step => ({ relay: frame });
const echo = (...tabs: number[]) => page({ echo: { seq: 1, tabs } });
const ping = (echoes: number) => relay({ ping: { echoes, right_ms: 3100 } });
const state = (session: number) => relay({ state: { tab: 1, session } });
const grant = (level: number, more = {}) =>
  relay({ grant: { tab: 1, level, epoch: 7, right_ms: 3100, ...more } });
const revoke = (level: number, deadline_ms: number) =>
  relay({ revoke: { tab: 1, level, epoch: 7, deadline_ms } });
const give = (how: string, level: number, more = {}) =>
  page({ id: 5, [how]: { tab: 1, level, epoch: 7, ...more } });
const update = (fields: object) => page({ update: { tab: 1, ...fields } });

const hello = (session = 0) => page({ hello: { tabs: [{ tab: 1, session }] } });
const leading = [hello(), state(4), grant(LEVEL_DEVICE), grant(LEVEL_GROUP)];

// prettier-ignore
const scripts: Record<string, Step[]> = {
  "a right counts from the hello, not from its grant": [
    hello(), 2000, state(4), grant(LEVEL_DEVICE), [3000, 0], 3000, [0, 0],
  ],
  "a ping prolongs it from the last echo that the relay has counted": [
    ...leading, 1000, echo(1), 2000, echo(1), 2500, ping(1), [4000, 4000],
    ping(2), [5000, 5000],
  ],
  "an echo of another tab prolongs nothing": [
    ...leading, 1000, echo(2), ping(1), [3000, 3000],
  ],
  "a right that has lapsed goes on with the next ping": [
    ...leading, 3500, [0, 0], echo(1), ping(1), [6500, 6500],
  ],
  "a revocation ends it for good": [
    ...leading, revoke(LEVEL_GROUP, 0), [3000, 0], 1000, echo(1), ping(1), [4000, 0],
  ],
  "a hand-off ends it at the deadline, or when the page yields": [
    ...leading, revoke(LEVEL_DEVICE, 2100), echo(1), ping(1), [2000, 3000],
    give("yielded", LEVEL_DEVICE), [0, 0],
  ],
  "a grant that crosses a resignation is outdated, until that is refused": [
    ...leading, give("resign", LEVEL_DEVICE), grant(LEVEL_DEVICE),
    grant(LEVEL_GROUP, { epoch: 8 }), [0, 0], relay({ re: 5, status: 7 }),
    grant(LEVEL_DEVICE), [3000, 0],
  ],
  "a page that names its successor leads on": [
    ...leading, give("resign", LEVEL_GROUP, { to_device: "phone" }), [3000, 3000],
  ],
  "a page without work doesn't lead": [
    ...leading, update({ set_idle: true, idle_group: true }), grant(LEVEL_GROUP),
    [3000, 0], update({ set_idle: true }), grant(LEVEL_GROUP, { idle: true }),
    [3000, 0], update({ set_observer: true, observer: true }), [0, 0],
  ],
  "a new session counts from its open": [
    ...leading, state(0), 5000, page({ open: { tab: 1 } }), 5500, state(9),
    grant(LEVEL_DEVICE), [8000, 0],
  ],
  "after a goodbye, no grant counts": [
    ...leading, page({ leave: { tab: 1 } }), [0, 0], page({ open: { tab: 1 } }),
    state(4), grant(LEVEL_DEVICE), [0, 0], state(9), grant(LEVEL_DEVICE), [0, 0],
  ],
  "the answer to an earlier frame with its id doesn't refuse a resignation": [
    ...leading, page({ id: 5, open: { tab: 1 } }), give("resign", LEVEL_GROUP),
    relay({ re: 5 }), grant(LEVEL_GROUP), [3000, 0],
  ],
  "a second resignation doesn't take back the first": [
    ...leading, give("resign", LEVEL_GROUP),
    page({ id: 6, resign: { tab: 1, level: LEVEL_GROUP, epoch: 99 } }), grant(LEVEL_GROUP),
    [3000, 0], relay({ re: 6, status: 7 }), grant(LEVEL_GROUP), [3000, 3000],
  ],
  "it ends with the session": [...leading, state(0), ping(0), [0, 0]],
  "a resumed session may get its grant before its state": [
    hello(4), grant(LEVEL_DEVICE), state(4), [3000, 0],
  ],
  "a page can say goodbye for an earlier one": [
    ...leading, page({ open: { tab: 2, secret: Uint8Array.of(1) } }),
    page({ leave: { tab: 2 } }), [3000, 3000],
  ],
  "a slot isn't the device": [
    hello(), page({ open: { tab: 2, slot: "uploads/1" } }),
    grant(LEVEL_DEVICE, { tab: 2 }), [0, 0],
  ],
};

const ROLES = [{ role: "sync" }, { role: "ring" }];
const contend = (tab: number, slot: string, more = {}) =>
  page({ open: { tab, slot, secret: Buffer.from(`${tab}`), ...more } });
const wins = (tab: number) => grant(LEVEL_DEVICE, { tab });
const leave = (tab: number) => page({ leave: { tab } });
const syncing = [hello(), contend(2, "sync/0"), wins(2)];
const manyTerms = Array.from({ length: 600 }, (_, n) => [
  contend(n + 3, "ring/0"),
  leave(n + 3),
]).flat();

// prettier-ignore
const roleScripts: Record<string, Step[]> = {
  "each role has its own right": [
    ...syncing, [3000, 0], contend(3, "ring/0"), wins(3), 1000, echo(1, 3), ping(1),
    [3000, 4000], give("resign", LEVEL_DEVICE, { tab: 3 }), [3000, 0], leave(2), [0, 0],
  ],
  "a later contender counts the tunnel's echoes": [
    hello(), echo(1), echo(1), 5000, contend(2, "sync/0"),
    relay({ state: { tab: 2, session: 9 } }), wins(2), 6000, echo(1, 2), ping(2),
    [8000, 0], ping(3), [9000, 0],
  ],
  "another slot and a device's role aren't the user's role": [
    hello(), contend(2, "sync/1"), wins(2), contend(3, "ring/0", { per_device: true }),
    wins(3), [0, 0],
  ],
  "a contender can't change its role": [
    ...syncing, contend(2, "sync/0"), [3000, 0], contend(2, "ring/0"), wins(2), [0, 0],
  ],
  "a contender's right ends when it moves to another number": [
    ...syncing, contend(3, "sync/0", { secret: Buffer.from("2") }), [0, 0],
  ],
  "a late grant doesn't count for the next tab with that number": [
    ...syncing, leave(2), contend(2, "ring/0"), wins(2), [0, 0], ...manyTerms,
    contend(2, "ring/0"), wins(2), [0, 0], contend(700, "ring/0"), wins(700), [0, 3000],
  ],
};

const message = (type: string, frame: object) =>
  new Message(Buffer.from(encode(type, frame)));

for (const [title, steps] of Object.entries({ ...scripts, ...roleScripts })) {
  const scopes = title in scripts ? SCOPES : ROLES;
  test(title, () => {
    let now = 0;
    const rights = new Rights(() => now);
    steps.forEach((step, at) => {
      if (typeof step == "number") {
        now = step;
      } else if (Array.isArray(step)) {
        const terms = scopes.map((scope) => rights.term(scope));
        const ends = terms.map((term) => (term ? now + term.right : 0));
        assert.deepEqual(ends, step, `step ${at} gives ${ends}`);
      } else if ("page" in step) {
        rights.fromPage(message("TabFrame", step.page));
      } else {
        rights.fromRelay(message("RelayFrame", step.relay));
      }
    });
  });
}

test("malformed frames are refused", () => {
  for (const hex of [
    "1a05",
    "08",
    "0b",
    "9a8080801000",
    "08" + "80".repeat(11),
  ]) {
    assert.throws(() => new Message(Buffer.from(hex, "hex")), RangeError, hex);
  }
});

test("frames that a relay would read differently are refused", () => {
  for (const [what, hex] of Object.entries({
    "an echo that an update replaces": "2204080110013202 0801",
    "a resignation in two parts": "52020801 520410021807",
    "a tab's number that wraps to 1": "520a 088180808010 10021807",
    "a level that wraps to 2": "520a 0801 108280808010 1807",
    "a tab's number as bytes": "5209 0801 0a0102 10021807",
    "a successor as a number": "5208 080110021807 2001",
    "the own tab under another number": "1a0e 2a050801320161 2a050802320161",
    "the own tab with another secret": "1a0e 2a050801320161 2a050801320162",
    "too many fields": "0801".repeat(2000),
  })) {
    const data = Buffer.from(hex.replaceAll(" ", ""), "hex");
    const read = () => new Rights(() => 0).fromPage(new Message(data));
    assert.throws(read, RangeError, what);
  }
});

test("a replaced field leaves unknown ones as they are", () => {
  const before = new Message(Buffer.from("1a0161f807011a0162", "hex"));
  assert.equal(
    before.with(3, Buffer.from("c")).toString("hex"),
    "f807011a0163",
  );
});
