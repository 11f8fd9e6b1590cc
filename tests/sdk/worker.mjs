// Takes the orders of workers.py with @baton/server.
import { readFileSync } from "node:fs";
import { Agent } from "node:https";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";

import {
  Baton,
  checkWebhook,
  HeldError,
  Room,
  signToken,
} from "../../sdk/node/dist/index.js";
import { now } from "../fault/records.mjs";

const { WORKER, TOKEN_FILE, IMPATIENT, REPORTS, OWN_CLIENT } = process.env;
const baton = new Baton({
  timeoutMs: IMPATIENT && 3000,
  token: TOKEN_FILE && token,
  agent: OWN_CLIENT ? new Agent({ keepAlive: true }) : undefined,
  onError: REPORTS && (({ message }) => note("report", 0, { message })),
});
const who = { page: WORKER, device: WORKER, pid: process.pid };
const ends = new Map();
const electors = new Map();
/** By order and partition. */
const terms = new Map();
const camel = (name) => name.replace(/_(.)/g, (_, c) => c.toUpperCase());

async function token() {
  const text = readFileSync(TOKEN_FILE, "utf8");
  return text == "hang" ? new Promise(() => {}) : text;
}

function note(what, n, fields) {
  const record = { what, n, at_us: now(), ...who, ...fields };
  const hex = (_, value) =>
    value?.type == "Buffer"
      ? { hex: Buffer.from(value).toString("hex") }
      : value;
  console.log(JSON.stringify(record, hex));
}

async function work(order, term) {
  const { n, job, group = job, options, state, hold_ms, stop_ms } = order;
  const { epoch, slot, key, attempt } = term;
  const names = { term: `${n}-${epoch}`, scope: `job/${group}/${slot}`, epoch };
  const last = now() + (hold_ms ?? Infinity) * 1000;
  let ended = false;
  terms.set(`${n}/0`, term);
  note("begins", n, { ...names, slot, key, attempt, state: term.state });
  term.state = state ?? term.state;
  if (order.nested) {
    await baton.lock(group, () => {});
  }
  if (order.block_ms) {
    const cell = new Int32Array(new SharedArrayBuffer(4));
    Atomics.wait(cell, 0, 0, order.block_ms);
    note("right_ends", n, names);
    if (order.exits) {
      process.exit(order.exits);
    }
    if (order.fails) {
      throw new Error("the work fails");
    }
    return;
  }
  const wake = new AbortController();
  term.signal.addEventListener("abort", () => wake.abort());
  ends.set(n, (left) => {
    term.state = left ?? term.state;
    ended = true;
    wake.abort();
  });
  try {
    while (!ended && now() < last) {
      if (order.quits && !term.right()) {
        return;
      }
      term.check();
      const until_us = now() + Math.floor(term.right() * 1000);
      note("right", n, { ...names, from_us: now(), until_us, by: "right()" });
      const pauseMs = (job || order.safe) && hold_ms ? hold_ms : Infinity;
      await sleep(Math.min(options.ttlMs / 40, pauseMs), 0, wake).catch(
        () => {},
      );
    }
    if (order.fails) {
      throw new Error("the work fails");
    }
  } finally {
    if (stop_ms && term.signal.aborted) {
      await sleep(stop_ms);
    }
    note("right_ends", n, names);
  }
}

async function serve(order, term) {
  const { n, group, options, state, stop_ms = 0 } = order;
  const { epoch, partition, signal } = term;
  const scope = `part/${group}/${partition}`;
  const names = { term: `${n}-${partition}-${now()}`, scope, epoch };
  terms.set(`${n}/${partition}`, term);
  note("takes", n, { ...names, partition, state: term.state });
  term.state = state ?? [WORKER, partition, epoch];
  try {
    if (order.fails || (partition == 0 && order.failures-- > 0)) {
      throw new Error("the work fails");
    }
    while (!order.returns) {
      const until_us = now() + Math.floor(term.right() * 1000);
      note("right", n, { ...names, from_us: now(), until_us, by: "right()" });
      await sleep(options.ttlMs / 4, 0, { signal });
    }
  } finally {
    if (stop_ms) {
      await sleep(stop_ms);
    }
    note("right_ends", n, names);
  }
}

const orders = {
  share(order) {
    const stopping = new AbortController();
    const options = { ...order.options, signal: stopping.signal };
    ends.set(order.n, () => stopping.abort());
    const each = (term) => serve(order, term);
    return baton.leadPartitions(order.group, order.count, each, options);
  },
  async lead(order) {
    const waiting = new AbortController();
    const options = { ...order.options, signal: waiting.signal };
    ends.set(order.n, () => waiting.abort({ status: "cancelled" }));
    if (order.handle) {
      const lock = await baton.lock(order.group, options);
      return work(order, lock).finally(() => lock.release());
    }
    if (order.safe) {
      return baton.lock(order.group, (term) => work(order, term), options);
    }
    do {
      await baton
        .lead(order.group, (term) => work(order, term), options)
        .catch(
          (error) => (order.hold_ms && error.reason) || Promise.reject(error),
        );
    } while (order.hold_ms);
  },
  async once(order) {
    const waiting = new AbortController();
    const options = {
      key: order.date,
      ...order.options,
      signal: waiting.signal,
    };
    ends.set(order.n, () => waiting.abort({ status: "cancelled" }));
    const each = (run) => work(order, run);
    return order.safe
      ? baton.once(order.job, options, each)
      : baton.once(order.job, each, options);
  },
  elect(order) {
    const elector = baton.elector(order.group, {
      ...order.options,
      onElected: (term) => work(order, term),
      onLost: () => note("lost", order.n),
    });
    return new Promise((resolve) => {
      const stop = () => resolve(elector.stop());
      electors.set(order.n, { elector: elector.start(), stop });
    });
  },
  end({ of, state }) {
    ends.get(of)?.(state);
    electors.get(of)?.stop();
  },
  term({ of, partition = 0, name, group, key, value }) {
    const term = terms.get(`${of}/${partition}`);
    return name == "set_state"
      ? baton.setState(group, key, value, { term })
      : term[name](value);
  },
  leading: ({ of }) => electors.get(of).elector.isLeader,
  async observe({ n, group, options }) {
    for await (const { epoch, value } of baton.observe(group, options)) {
      note("observed", n, { epoch, value });
    }
  },
  copy: async ({ group, key, to }) =>
    baton.setState(group, to, (await baton.getState(group, key)).value),
  keys: async ({ group }) =>
    (await baton.listState(group)).map(({ key }) => key),
  async watch({ n, options }) {
    for await (const event of baton.watch(options)) {
      note("event", n, { event });
    }
  },
  call: ({ name, args, cancel_ms, options: { member, ...options } }) =>
    baton[camel(name)](...(args.length ? args : [undefined]), {
      ...options,
      user: member,
      signal: cancel_ms && AbortSignal.timeout(cancel_ms),
    }),
  sign: ({ secret, keys, user }) =>
    signToken(secret ?? JSON.parse(keys), {
      user,
      namespace: "acme",
      permissions: ["baton:backend"],
    }),
  hook: ({ secret, header, body }) => checkWebhook(secret, header, body),
};

async function obey(line) {
  const order = JSON.parse(line, (_, value) =>
    value?.hex
      ? Buffer.from(value.hex, "hex")
      : value?.room
        ? new Room(value.room)
        : value,
  );
  order.options = Object.fromEntries(
    Object.entries(order.options ?? {}).map(([k, v]) => [camel(k), v]),
  );
  try {
    note("result", order.n, { value: await orders[order.do](order) });
  } catch (error) {
    const { status, reason, why, code, revision, message } = error;
    const said = {
      status:
        error instanceof HeldError ? "held" : (status ?? reason ?? "other"),
      why,
      code,
      revision,
      message,
    };
    note("result", order.n, { error: said });
  }
}

createInterface(process.stdin).on("line", obey);
