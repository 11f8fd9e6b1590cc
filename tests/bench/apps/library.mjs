/* The works of works.py that use the library.
 *
 *   node tests/bench/apps/library.mjs WORK JSON
 *
 * prints the work's figures as JSON. */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { createRequire } from "node:module";
import { setTimeout as pause } from "node:timers/promises";

import { page } from "./page.mjs";
import {
  cpuClock,
  each,
  given,
  gradually,
  join,
  lead,
  now,
  online,
  open,
  paced,
  proxy,
  range,
  Tally,
  timed,
  until,
} from "./rig.mjs";

const WORK_MS_MAX = 1000 * (60 + (given.seconds ?? 0));
const ROUND_TRIP_MS = 100;
/** For the work that follows a delivery, such as acknowledgements. */
const TAIL_MS = 300;

// --- processor time ---

/**
 * The senders take turns, with up to 100 messages a second in all. Each waits
 * until all have the last one, or a slow library would save by reading batches.
 * Returns the processor time for a delivery, after a warm-up for the compiler.
 */
async function deliveryCost(tally, send) {
  const { count, members, senders, servers } = given;
  async function talk(messages) {
    const calls = [];
    for (const n of range(messages)) {
      const turn = [tally.deliveries(members - 1), pause(10)];
      calls.push(send(n % senders, tally.next(n % senders)));
      await Promise.all(turn);
    }
    await Promise.all(calls);
  }
  await talk(count / 2);
  const clocks = [cpuClock([process.pid]), cpuClock(servers)];
  await talk(count);
  await pause(TAIL_MS);
  assert(tally.isComplete());
  return clocks.map((used) => used() / count / (members - 1));
}

async function messages() {
  const tally = new Tally();
  const rooms = await gradually(given.members, async (n) => {
    const room = await join("board", `member${n}`);
    const hear = tally.listener(n);
    room.on("message", ({ data }) => hear(data));
    // Its answer follows the subscription to messages.
    await room.state("notes").set(`here${n}`, true);
    return room;
  });
  const cost = (options) =>
    deliveryCost(tally, (n, data) => rooms[n].send("all", data, options));
  const [direct_us, direct_servers_us] = await cost({ keep: false });
  const [kept_us, kept_servers_us] = await cost();
  return { direct_us, direct_servers_us, kept_us, kept_servers_us };
}

async function socketIo() {
  const { io } = await import("socket.io-client");
  const { version } = createRequire(import.meta.url)(
    "socket.io-client/package.json",
  );
  const tally = new Tally();
  const sockets = await gradually(given.members, async (n) => {
    const socket = io(`wss://${given.address}`, {
      transports: ["websocket"],
      forceNew: true,
    });
    await socket.on("said", tally.listener(n)).emitWithAck("join", "board");
    return socket;
  });
  const [rival_us] = await deliveryCost(tally, (n, data) =>
    sockets[n].emit("say", data),
  );
  return { rival_us, socket_io: version };
}

async function leaders() {
  const { users, seconds, relay } = given;
  const terms = await gradually(users, async (n) =>
    lead(await open(`user${n}`)),
  );
  await pause(1000);
  const used = cpuClock([relay]);
  const ms = await timed(() => pause(1000 * seconds));
  assert(!terms.some(({ lost }) => lost), "an idle leader lost its term");
  return { percent: used() / ms / 10 };
}

// --- round trips ---

async function burst() {
  const [sender, receiver] = await each(2, async (n) =>
    online(await open("ann", { device: `pc${n}` })),
  );
  const tally = new Tally();
  const hear = tally.listener();
  receiver.on("message", ({ data }) => hear(data));
  await receiver.state("notes").set("here", true);
  async function send(count) {
    await each(count, () => sender.send("all", tally.next(0)));
    await tally.complete();
  }
  await send(1);
  return { ms: await timed(() => send(120)) };
}

async function keys() {
  const { address } = await proxy(ROUND_TRIP_MS);
  const state = (await open("ann", { address })).state("notes");
  await state.set("here", true);
  const ms = await timed(() => each(200, (n) => state.set(`k${n}`, n)));
  const copy = (await open("ann", { device: "phone" })).state("notes");
  await until("another device has all keys", () =>
    range(200).every((n) => copy.get(`k${n}`) === n),
  );
  return { trips: ms / ROUND_TRIP_MS };
}

async function update() {
  const { address } = await proxy(ROUND_TRIP_MS);
  const states = await each(10, async (n) => {
    const state = (await join("poll", `voter${n}`, { address })).state("poll");
    await state.set(`here${n}`, true);
    return state;
  });
  const ms = await timed(() =>
    each(50, (n) =>
      states[n % 10].update("votes", (votes) => (votes ?? 0) + 1),
    ),
  );
  await until("all members count 50", () =>
    states.every((state) => state.get("votes") === 50),
  );
  return { trips: ms / ROUND_TRIP_MS };
}

// --- backlogs and idle devices ---

/** Returns the age of the shown position at the end, and a write's time. */
async function moveCursor(name, options) {
  const [ann, bob] = await each(2, (n) => join(name, `${name}${n}`));
  const shown = [];
  bob.on("message", ({ data }) => shown.push(data));
  await ann.state("notes").set("a", 0);
  await ann.send("all", { n: -1, at: now() }, options);
  await until("the first position arrives", () => shown.length);
  const accepted = [];
  const sends = await paced(144 * given.seconds, 144, (n) =>
    ann.send("all", { n, at: now() }, options).then(
      () => accepted.push(n),
      // The relay's limit is below 144 a second, so the queue can fill.
      (error) =>
        assert(
          !options.latest && ["BUSY", "LIMIT"].includes(error.status),
          error,
        ),
    ),
  );
  const lagMs = now() - shown.at(-1).at;
  const writeMs = await timed(() => ann.state("notes").set("a", 1));
  await Promise.all(sends);
  const last = Math.max(...accepted);
  await until("the last position arrives", () => shown.at(-1).n >= last);
  assert(
    shown.every(({ n }, at) => !at || n > shown[at - 1].n),
    "the cursor went back",
  );
  const arrived = new Set(shown.map(({ n }) => n));
  assert(
    options.latest || accepted.every((n) => arrived.has(n)),
    "a position was lost",
  );
  return { [`${name}_lag_ms`]: lagMs, [`${name}_write_ms`]: writeMs };
}

async function cursor() {
  const [latest, every] = await Promise.all([
    moveCursor("latest", { keep: false, latest: true }),
    moveCursor("every", { keep: false }),
  ]);
  return { ...latest, ...every };
}

async function encrypt() {
  const key = new Uint8Array(randomBytes(32));
  const [leader, sender] = await each(2, async (n) =>
    online(await open("ann", { device: `pc${n}`, encrypt: key })),
  );
  const tally = new Tally();
  const hear = tally.listener();
  let lag_ms = 0;
  leader.on("message", ({ data }) => {
    hear(data);
    lag_ms = Math.max(lag_ms, now() - data.at);
  });
  const terms = await lead(leader);
  // Blocks the event loop as a computation would, but leaves the cores free.
  const cell = new Int32Array(new SharedArrayBuffer(4));
  const busy = setInterval(() => Atomics.wait(cell, 0, 0, 25), 16);
  const sends = await paced(60 * given.seconds, 60, () =>
    sender.send("all", { ...tally.next(0), at: now() }, { keep: false }),
  );
  clearInterval(busy);
  await Promise.all(sends);
  await tally.complete();
  return { lost: terms.lost, lag_ms };
}

async function packetsPerMinute(user, options) {
  const way = await proxy(0);
  const terms = await lead(
    await open(user, { address: way.address, ...options }),
  );
  await pause((1000 * given.seconds) / 12); // until the start's frames are over
  way.chunks = 0;
  await pause(1000 * given.seconds);
  assert.equal(terms.lost, 0, "an idle leader lost its term");
  return (way.chunks * 60) / given.seconds;
}

async function radio() {
  const [quiet, usual] = await Promise.all([
    packetsPerMinute("ann", { failover: 60_000 }),
    packetsPerMinute("bob"),
  ]);
  return { quiet, usual };
}

const works = {
  burst,
  cursor,
  encrypt,
  keys,
  leaders,
  messages,
  page,
  radio,
  socketIo,
  update,
};
setTimeout(() => assert.fail(`no end within ${WORK_MS_MAX} ms`), WORK_MS_MAX);
console.log(JSON.stringify(await works[process.argv[2]]()));
process.exit(0);
