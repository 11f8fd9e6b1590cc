/* A few seconds of the simulation. It runs in a process of its own, because it
 * counts each unhandled rejection, and the test runner's hooks slow it down. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { test } from "node:test";

/** Seeds that have found a bug, by its symptom. A new kind of step changes their plans. */
const KEPT_SEEDS: Record<string, number> = {
  "a saved write is lost with a new list of relays": 88,
  "messages come twice after a killed browser": 61,
  "a room's messages pass each other between tabs": 5933,
  "a frozen tab misses another tab's message": 19,
  "send() hangs after a dialog": 15747,
  "the activity is gone after a dialog": 93,
  "a frozen tab blocks set()": 6,
  "a removed member's write is rejected, yet applied": 968,
  "a tab that was frozen first restores an old activity": 11296,
  "a second host restores an old activity": 11563,
  "a tab misses presence while it follows another host": 11470,
  "a hosting tab posts to a closed channel": 17,
  "no tab leads after a freeze during resign()": 5016,
  "a room's message comes again at renamed relays": 5188,
  "a page ends between a refusal and its rejection": 2370,
  "a saved write is lost with the power": 111,
  "a room's activity is gone after a freeze": 112,
  "a frozen tab misses a sign-out": 2168,
  "a write overtakes an earlier one of a tab with another host": 2196,
  "a frozen tab misses a sign-out that knew no user": 20293,
  "a new write counts as passed after the clock has gone back": 41470,
  "a replaced write is rejected, yet applied": 40610,
  "a write to a key with a short history counts as outdated": 40651,
  "a write follows a later one that has passed it in a stall": 30591,
  "another tab sends a replaced write during a stall": 30828,
  "a tab sends its write again after a dialog, over later ones": 140,
  "a tab sends another's message for their user, and misses it": 51245,
  "a blocked tab's write goes first after the clock has gone back": 51103,
  "the activity is gone after its tab's name was refused": 52084,
  "a reloaded page loses its room to the former page's end": 56407,
  "a frozen tab sends a write again that another has confirmed": 55737,
  "two tabs name their device differently after a loss of power": 59979,
  "stored messages pass one that a stall has kept in memory": 56529,
  "a hosting tab stays offline after a former host's greeting": 55891,
  "a loss of power brings back a write that later ones had passed": 51949,
  "a tab that froze in the first visit starts after the device's cursor": 57642,
  "a write passes a later one at renamed relays, and is reported": 11000434,
  "an update follows another tab's later write after a stall": 18027029,
  "a tab without a token signs out another scope's user": 21000056,
  "a browser gets a message under its other name": 21003150,
  "a blocked tab takes its own pause for a stall, and repeats a write": 30000165,
  "a write passes an ended tab's later one at renamed relays": 32022143,
};
const OFFLINE_FAULTS = "offline-start,reload,kill,offline";
const OFFLINE_SEEDS: Record<string, number> = {
  "a saved write is lost with its successor at a reload": 2,
  "a saved write is lost at a kill after the first visit": 50,
  "messages are lost after an offline start": 10,
  "messages pass each other in a tab that opens offline": 25,
};
const DISK_FAULTS = "busy-disk,reload,power,offline-start,busy-disk";
const DISK_SEEDS: Record<string, number> = {
  "messages come again after a reload with stalled storage": 60,
  "a confirmed write is sent again, and replaces later ones": 56,
};
const PAUSE_FAULTS = "block,freeze,busy-disk,reload,stall,reset";
const PAUSE_SEEDS: Record<string, number> = {
  "a tab drops its host's messages after a former host has woken": 157,
  "calls hang after the late refusal of an earlier open": 537,
  "a write to a new key counts as outdated": 103,
};
const ROLE_SEEDS: Record<string, number> = {
  "local state stays empty after storage has stalled": 25,
  "a holder that blocks while it renews is replaced late": 192,
  "a goodbye overtakes a resignation, and lacks its state": 7430270,
  "a sign-out erases a state during its hand-off": 16002650,
  "a tab misses a message while the relay refuses its name": 17005102,
  "a clock jump lengthens a hidden holder's lease": 23005740,
  "a tab crashes while its resign() waits for the cluster": 27002344,
  "a tab misses its room's roll call while it follows a former host": 27004521,
  "a read from before a freeze cancels the retry of a later one": 35010636,
};
const NO_LOCKS_SEEDS: Record<string, number> = {
  "calls hang after the SharedWorker has crashed": 9000004,
  "an ended tab is shown as the holder": 9000190,
  "an update is redone after a later write of its page": 14001387,
  "terms overlap after the clock was set forward": 9000453,
  "a tab freezes while it creates the database of locks": 14001410,
  "a request goes to another user's crashed holder": 17002491,
  "a successor waits for a lost state after an eviction": 16003943,
  "a tab freezes for good while it creates the database of locks": 17009472,
  "a takeover is late because many tabs share a slow disk": 17007449,
  "a resumed tab's write goes first while the clock is behind": 18001995,
  "tabs miss the local write of a tab that crashes during its commit": 18004991,
  "an update follows a later write at renamed relays, and is reported": 18008942,
  "a longer lease outlasts its killed browser": 18020916,
  "a tab drops its requests when a clock jump has cost it its locks": 18031465,
  "a tab seems alive because another has closed at the same time": 22008717,
  "a term outlasts its tab's eviction from another role": 22011524,
  "a first visit's write fails although a later one has replaced it": 25009736,
  "a tab crashes just after it has lengthened its lease": 25009987,
  "a blocked tab's term outlasts its eviction by a new rival": 25011971,
  "a tab notices too late that the SharedWorker has crashed": 32009773,
  "a host repeats an activity, which arrives after a later one": 31023865,
};

function simulate(...words: (string | number)[]) {
  // The optimizing compiler costs more than it saves in so short a run.
  const command = ["--no-opt", "web/test/sim/run.mjs", ...words.map(String)];
  return spawnSync(process.execPath, command, {
    encoding: "utf8",
    maxBuffer: 1 << 28,
  });
}

/** Returns the lines that begin with a simulated time, with their indented details. */
const logOf = (...words: (string | number)[]): string[] =>
  simulate("--log", "all", ...words).stdout.match(
    /^ *\d+\.\d{4} .*(\n\t.*)*/gm,
  ) ?? [];

function assertPasses(...words: (string | number)[]): void {
  const { status, stdout, stderr } = simulate(...words);
  assert.equal(status, 0, stdout + stderr);
}

test("the kept seeds break no rule", () =>
  assertPasses(...Object.values(KEPT_SEEDS)));

test("the kept seeds of offline pages break no rule", () =>
  assertPasses("--only", OFFLINE_FAULTS, ...Object.values(OFFLINE_SEEDS)));

test("the kept seeds of failing disks break no rule", () =>
  assertPasses("--only", DISK_FAULTS, ...Object.values(DISK_SEEDS)));

test("the kept seeds of paused tabs break no rule", () =>
  assertPasses("--only", PAUSE_FAULTS, ...Object.values(PAUSE_SEEDS)));

test("the kept seeds of roles break no rule", () =>
  assertPasses("--roles", ...Object.values(ROLE_SEEDS)));

test("bursts, contended updates and cursors break no rule", () =>
  assertPasses("--bursts", "--only", "block,reload,busy-disk,reset", "1-3"));

test("a saved write may replace one that a closing page has only sent", () =>
  assertPasses("--bursts", 83));

test("a blocked tab gets a gap if answers have overtaken the relay's gap", () =>
  assertPasses("--bursts", 17007220));

test("a page that can't read its cursor gets a gap when it connects later", () =>
  assertPasses("--bursts", 18015250));

test("the conflict for a closed page's batch shows each of its updates", () =>
  assertPasses("--bursts", 23003422));

test("another host's older activity loses after the clock has gone back", () =>
  assertPasses("--bursts", 22016788));

test("tabs wait for each other's updates while storage is slow", () =>
  assertPasses("--bursts", 32000948));

test("a tab waits for the new update of a tab with another host", () =>
  assertPasses("--bursts", 35015000));

test("a tab that wakes in a stall doesn't compute its applied updates again", () =>
  assertPasses("--bursts", 36000518));

test("a closed tab's write doesn't replace a later one that took other relays", () =>
  assertPasses("--roles", 37003332));

test("a tab that freezes during its second claim doesn't send the write again", () =>
  assertPasses(40002217));

test("a host hears the activity of a host whose relay names no cluster", () =>
  assertPasses("--bursts", 39003199));

test("tabs wait only once for a closed page with many updates", () =>
  assertPasses("--bursts", 32010856));

test("a frozen tab's update resolves with the value that was applied", () =>
  assertPasses("--bursts", 31015032));

test("an update whose function throws is reported after its browser's end", () =>
  assertPasses("--bursts", 32017071));

test("the cluster recognizes a repeat from a second connection at once", () =>
  assertPasses("--bursts", 32029122));

test("a tab subscribes although its session came before its host's status", () =>
  assertPasses("--bursts", 33011013));

test("a former host that wakes passes on no message out of order", () =>
  assertPasses("--bursts", 34010946));

test("a request that a former host has delivered doesn't count as unsent", () =>
  assertPasses("--roles", "--slow-apps", 33001291));

test("a message with `latest` may come twice after a broken connection", () =>
  assertPasses("--bursts", 18025756));

test("roles break no rule while tabs block and the network goes", () =>
  assertPasses("--roles", "--only", "block,offline", 9, 10, 11, 13));

test("slow apps finish their work", () =>
  assertPasses("--roles", "--slow-apps", "1-2"));

test("a tab shows the holder if the app listens while it rejoins", () =>
  assertPasses("--roles", "--slow-apps", 9110212));

test("a blocked tab's terms end as soon as a new rival has evicted it", () =>
  assertPasses("--roles", "--slow-apps", 16000802));

test("a task keeps its longer lease while the shorter one is being written", () =>
  assertPasses("--roles", "--slow-apps", 17003344));

test("a tab whose rival has closed begins its terms with the longer lease", () =>
  assertPasses("--roles", "--slow-apps", 16007893));

test("a role waits for the longer lease of a tab that blocks while it writes it", () =>
  assertPasses("--roles", "--slow-apps", 18008342, 18012876));

test("a tab takes a new name although a repeat of its old one was accepted", () =>
  assertPasses("--roles", "--slow-apps", 18027897));

test("a tab that crashes just after resign() owes no state", () =>
  assertPasses("--roles", "--slow-apps", 18024333));

test("a tab that resigns just after its term has lapsed is no candidate", () =>
  assertPasses("--roles", "--slow-apps", 20001731));

test("a new tab keeps the connection of frozen tabs open", () =>
  assertPasses("--roles", "--slow-apps", 21004775));

test("a holder that blocks while its rival opens is replaced in time", () =>
  assertPasses("--roles", "--slow-apps", 23001168));

test("a blocked tab that repeats its open begins no term by an old grant", () =>
  assertPasses("--roles", "--slow-apps", 23004065));

test("a blocked tab gets a gap if it joins a host that has no cursor", () =>
  assertPasses("--roles", "--slow-apps", 25001393));

test("the kept seeds without Web Locks break no rule", () => {
  const seeds = Object.values(NO_LOCKS_SEEDS);
  assertPasses("--roles", "--no-locks", "--without", "busy-disk", ...seeds);
});

test("a tab takes no request to a role after the end of its lead()", () =>
  assertPasses(
    "--roles",
    "--only",
    "block,freeze,hide,crash,reload,clock,kill,silence,freeze-for-good",
    1022,
  ));

test("a hosting tab doesn't take a former host's status", () =>
  assertPasses("--only", "clock,block,freeze,reload,kill,offline", 399));

test("in WebKit, a tab takes a blocked tab's writes over in their order", () =>
  assertPasses("--webkit", "--only", "block,freeze,kill,reload,block", 18));

test("a seed gives the same log after other seeds, and with isolated realms", () => {
  const alone = logOf("--isolated", 11);
  const afterOthers = logOf(2, 11).slice(-alone.length);
  assert.ok(alone.length > 500, `the log has only ${alone.length} lines`);
  alone.forEach((line, i) => assert.equal(afterOthers[i], line));
});

test("the built library gives the same log as its source", () => {
  const seeds = ["--roles", "--bursts", 1, 2];
  const source = logOf(...seeds);
  const built = logOf("--library", "build/web/client.js", ...seeds);
  assert.ok(source.length > 500, `the log has only ${source.length} lines`);
  source.forEach((line, i) => assert.equal(built[i], line));
});
