// An app's server, which uses the relays' HTTP API as docs/build/backend.md says. For
// each user, it writes a key, sends messages, contends for the baton, and reads
// the state, which gives the rules the cluster's truth. It does the same for each
// room, but doesn't contend there.
//
//   node backend.mjs SETTINGS
//
// SETTINGS is JSON; cast.py makes it.
import { history, now } from "../records.mjs";
import { about, obey, oneOf, pause, show, SLOWDOWN } from "./post.mjs";

const { base, relays, tokens } = JSON.parse(process.argv[2]);
const note = history(`${base}.jsonl`, { device: "backend" });
const { Agent, request } = await import(
  `node:${Object.values(relays)[0].split(":")[0]}`
);
const agent = new Agent({ keepAlive: true });
/* Short, so that a paused relay is left with a request that was repeated. */
const TIMEOUT_MS = 1000;
/* The share of requests that try another relay without a reason. */
const ROAMS = 0.2;
/* More than the versions that the cluster keeps of a key. */
const BACKLOG = 12;

let resting = false;
const views = {};

/** Resolves with the answer and its `code`, which is 0 if none came. */
function post(url, token, body, timeout_ms) {
  return new Promise((resolve) => {
    const headers = { Authorization: `Bearer ${token}` };
    const signal = AbortSignal.timeout(timeout_ms);
    const lost = () => resolve({ code: 0 });
    request(url, { method: "POST", agent, headers, signal })
      .on("error", lost)
      .on("response", (answer) => {
        let text = "";
        answer.on("error", lost).on("data", (part) => (text += part));
        answer.on("end", () =>
          resolve({ ...JSON.parse(text), code: answer.statusCode }),
        );
      })
      .end(JSON.stringify(body));
  });
}

/** One line of work for a user: one request at a time. */
class Worker {
  #relay = oneOf(Object.keys(relays));

  constructor(user) {
    this.user = user;
    this.name = `backend.${user}`;
    const [, room, name] = user.match(/\/(baton-room:)?(.*)/);
    this.group = room ? { room: name } : { user: name };
  }

  note(what, fields) {
    note(what, { page: this.name, user: this.user, ...fields });
  }

  /** Asks once. After a failure, the next request goes to another relay. */
  async once(path, body, timeout_ms = 2 * TIMEOUT_MS) {
    const asked_us = now();
    const relay = this.#relay;
    const group = body.session ? {} : this.group;
    const url = relays[relay] + path;
    const token = tokens[this.user];
    const answer = await post(url, token, { ...group, ...body }, timeout_ms);
    const { code, error, message } = answer;
    if (code && code != 200) {
      const call = `${path} ${body.op ?? ""}`.trim();
      this.note("failed", { call, asked_us, code, status: error, message });
    }
    if (code != 200 || Math.random() < ROAMS) {
      this.#relay = oneOf(
        Object.keys(relays).filter((other) => other != relay),
      );
    }
    return { ...answer, asked_us, relay };
  }

  /** Repeats the request until it's done, with patience for a busy machine. */
  async ask(path, body) {
    for (let ms = TIMEOUT_MS; ; ms = Math.min(2 * ms, 8 * TIMEOUT_MS)) {
      const answer = await this.once(path, body, ms);
      if (answer.code == 200) {
        return answer;
      }
      await pause(100);
    }
  }

  async call(call, n, fields, path, body) {
    this.note("asks", { call, n, ...fields });
    await this.ask(path, { id: `${call}-${n}`, ...body });
    this.note("done", { call, n });
  }

  data(n) {
    return { user: this.user, writer: this.name, n };
  }
}

/**
 * Works off a backlog after a timeout, so that the cluster has dropped the
 * repeated write's version when a paused relay sends its copy.
 */
async function write(worker) {
  for (let n = 1, backlog = 0; !resting; n++) {
    const began = now();
    await worker.call("set", n, { key: "backend" }, "/v1/state", {
      op: "set",
      key: "app/backend",
      value: worker.data(n),
    });
    if (backlog) {
      backlog--;
    } else if (now() - began > SLOWDOWN * TIMEOUT_MS * 1000) {
      backlog = BACKLOG;
    } else {
      await about(400);
    }
  }
}

async function send(worker) {
  for (let n = 1; ; n++) {
    await worker.call("send", n, { to: "" }, "/v1/send", {
      data: { ...worker.data(n), resting },
    });
    await about(1500);
  }
}

/** Reads all keys, and in turns their versions: a write may last only briefly. */
async function read(worker) {
  for (let turn = 0; ; turn++) {
    const { keys, asked_us } = await worker.ask("/v1/state", {
      op: "list",
      prefix: "app/",
    });
    const state = Object.fromEntries(
      keys.map(({ key, value }) => [key.slice("app/".length), value]),
    );
    worker.note("read", { asked_us, state });
    views[worker.user].state = state;
    const written = Object.keys(state).filter((key) => key != "count");
    for (const key of new Set(["backend", written[turn % written.length]])) {
      if (key in state) {
        const { versions } = await worker.ask("/v1/state", {
          op: "versions",
          key: `app/${key}`,
        });
        const values = versions.reverse().map(({ value }) => value);
        worker.note("versions", {
          key,
          writes: values.map(({ writer, n }) => [writer, n]),
        });
      }
    }
    await about(1000);
  }
}

/** Keeps one session for a while. Some outrank the pages, most don't. */
async function contend(worker, term) {
  const ends = now() + (10 + 20 * Math.random()) * 1e6;
  const priority = oneOf([-100, -100, -100, 100]);
  const names = { scope: worker.user, term };
  let answer = await worker.ask("/v1/sessions", { op: "open", priority });
  const { session } = answer;
  const view = views[worker.user];
  while (answer.code != 410 && !resting && now() < ends) {
    Object.assign(view, { leads: !!answer.leads_ms, relay: answer.relay });
    if (answer.leads_ms) {
      worker.note("right", {
        ...names,
        epoch: Number(answer.epoch),
        from_us: now(),
        until_us: answer.asked_us + answer.leads_ms * 1000,
        by: "leads_ms",
      });
    }
    await about(1000);
    answer = await worker.once("/v1/sessions", { op: "renew", session });
  }
  view.leads = false;
  if (answer.code != 410) {
    worker.note("right_ends", names);
    await worker.once("/v1/sessions", { op: "close", session });
  }
}

async function lead(worker) {
  for (let term = 1; !resting && worker.group.user; term++) {
    await contend(worker, term);
    await about(2000);
  }
}

process.on("SIGTERM", () => process.exit(0));
obey(base, { rest: () => (resting = true) });
setInterval(() => show(base, Object.values(views)), 500);
for (const user of Object.keys(tokens)) {
  const page = new Worker(user).name;
  const view = { page, user, device: "backend", sends: true, resting: false };
  views[user] = view;
  send(new Worker(user));
  read(new Worker(user));
  Promise.all([write(new Worker(user)), lead(new Worker(user))]).then(
    () => (view.resting = true),
  );
}
