// Clients and instruments for library.mjs.
import assert from "node:assert/strict";
import { createHmac } from "node:crypto";
import { readdirSync, readFileSync } from "node:fs";
import { setTimeout as pause } from "node:timers/promises";

import { startLink } from "../../browser/link.mjs";

const PATIENCE_MS = 30_000;

/** The servers and the sizes, from Works.library() in works.py. */
export const given = JSON.parse(process.argv[3]);

export const now = () => performance.now();
export const range = (n) => [...Array(n).keys()];
export const each = (n, act) => Promise.all(range(n).map((at) => act(at)));

/** Like each(), four at a time: one process can't make all handshakes at once. */
export async function gradually(n, act) {
  const results = [];
  const waiting = range(n).values();
  await each(4, async () => {
    for (const at of waiting) {
      results[at] = await act(at);
    }
  });
  return results;
}

export async function until(what, holds) {
  const deadline = now() + PATIENCE_MS;
  while (!(await holds())) {
    assert(now() < deadline, `${what}: not within ${PATIENCE_MS} ms`);
    await pause(10);
  }
}

/** Returns the milliseconds that `work` takes. */
export async function timed(work) {
  const began = now();
  await work();
  return now() - began;
}

/** Calls `act` by the clock, and returns its results without awaiting them. */
export async function paced(count, perSecond, act) {
  const began = now();
  const results = [];
  for (const n of range(count)) {
    const early = began + (1000 * n) / perSecond - now();
    if (early > 0) {
      await pause(early);
    }
    results.push(act(n));
  }
  return results;
}

export function tokenOf(sub) {
  const claims = {
    sub,
    ns: given.ns,
    exp: Math.floor(Date.now() / 1000) + 3600,
    baton_rooms: { "*": "read write send lead" },
  };
  const text = [{ alg: "HS256" }, claims]
    .map((part) => Buffer.from(JSON.stringify(part)).toString("base64url"))
    .join(".");
  const mac = createHmac("sha256", given.secret).update(text);
  return `${text}.${mac.digest("base64url")}`;
}

export async function open(user, { address = given.address, ...more } = {}) {
  const { connect } = await import(`${given.web}/node.js`);
  const options = { token: tokenOf(user), device: "pc", ...more };
  return connect(`wss://${address}`, options);
}

/** Resolves once a client or a room is online. */
export const online = (scope) =>
  new Promise((done) =>
    scope.on("status", ({ state }) => state == "online" && done(scope)),
  );

export const join = async (room, user, options) =>
  online(await (await open(user, options)).join(room));

/** Resolves once the client leads, with a count of the terms that it loses. */
export function lead(client) {
  const terms = { lost: 0 };
  return new Promise((done) =>
    client.lead("user", ({ signal }) => {
      signal.addEventListener("abort", () => terms.lost++);
      done(terms);
    }),
  );
}

/** A way to the relay that delays packets, and counts those with data. */
export async function proxy(roundTripMs) {
  const [host, port] = given.address.split(":");
  const link = await startLink(port, { rtt_ms: roundTripMs, handshakes: 0 });
  return Object.assign(link, { address: `${host}:${link.port}` });
}

/** A browser's processes and threads come and go. */
function unlessEnded(read) {
  try {
    return read();
  } catch (error) {
    assert(["ENOENT", "ESRCH"].includes(error.code), error);
  }
}

/** Returns the nanoseconds of each thread. */
function threadTimes(pids) {
  const times = new Map();
  for (const pid of pids) {
    const folder = `/proc/${pid}/task`;
    for (const id of unlessEnded(() => readdirSync(folder)) ?? []) {
      const file = `${folder}/${id}/schedstat`;
      unlessEnded(() => times.set(id, parseInt(readFileSync(file, "ascii"))));
    }
  }
  return times;
}

/** Returns a function for the processes' processor time from now on, in µs. */
export function cpuClock(pids) {
  const before = threadTimes(pids);
  return () =>
    [...threadTimes(pids)].reduce(
      (sum, [id, ns]) => sum + (ns - (before.get(id) ?? 0)) / 1000,
      0,
    );
}

/** Checks that each receiver gets each sender's messages once, and in order. */
export class Tally {
  #sent = [];
  #receivers = [];
  #heard = () => {};

  /**
   * Returns a sender's next message. The load generator's clients want at least
   * 64 bytes, and take zeros for a sender that is idle.
   */
  next(from) {
    this.#sent[from] = (this.#sent[from] ?? 0) + 1;
    return { from, n: this.#sent[from], text: "0".repeat(64) };
  }

  /** Returns a receiver's listener. `own`: its number as a sender. */
  listener(own) {
    const got = [];
    this.#receivers.push({ own, got });
    return ({ from, n }) => {
      // A library may catch the errors of its listeners, so none is thrown.
      got[from] = n == (got[from] ?? 0) + 1 ? n : NaN;
      this.#heard();
    };
  }

  /** Resolves after so many further deliveries. */
  deliveries(count) {
    return new Promise((done) => (this.#heard = () => --count || done()));
  }

  isComplete() {
    return this.#receivers.every(({ own, got }) => {
      assert(!got.includes(NaN), "a message was skipped or repeated");
      return this.#sent.every((n, from) => from === own || got[from] == n);
    });
  }

  complete() {
    return until("all messages arrive", () => this.isComplete());
  }
}
