// The program of the keeper's thread: see keeper.ts. As text, it survives bundlers
// and coverage tools. It only sends renewals; the lock's machine judges the answers.

export const BEAT_MS = 100;
/** The indexes in the shared memory. */
export const SHARED = { beatAt: 0, clockOffset: 1, reports: 2 };

export const PROGRAM = String.raw`
const { port, shared } = require("node:worker_threads").workerData;
const BLOCKED_MS = 250;
const LIST_MAX = 1024;
const groups = new Map();
let timer;

const read = (index) => Number(Atomics.load(shared, index));
const now = () => Number(process.hrtime.bigint()) / 1e6 + read(${SHARED.clockOffset});

port.on("message", ({ type, key, session, epoch, limit, ...access }) => {
  const group = groups.get(key) ?? { key, locks: new Map(), agents: {}, timeouts: 0 };
  const lock = group.locks.get(session);
  if (type == "access") {
    groups.set(key, Object.assign(group, access));
  } else if (type == "add") {
    group.locks.set(session, { session, epoch, dueAt: 0 });
  } else if (type == "limit" && lock) {
    lock.limit = limit;
  } else if (type == "drop") {
    group.locks.delete(session);
  } else if (type == "forget") {
    Object.values(group.agents).forEach((agent) => agent.destroy());
    groups.delete(key);
  }
  timer = groups.size ? (timer ?? setInterval(look, ${BEAT_MS})) : clearInterval(timer);
});

function look() {
  const time = now();
  if (time - read(${SHARED.beatAt}) < BLOCKED_MS) return;
  for (const group of groups.values()) {
    const due = [];
    for (const lock of group.locks.values()) {
      // The delay lets the message of work that returned just in time arrive.
      if (time > lock.limit?.at + ${BEAT_MS}) giveUp(group, lock);
      else if (time >= lock.dueAt) due.push(lock);
    }
    while (due.length) renew(group, due.splice(0, LIST_MAX));
  }
}

async function renew(group, locks) {
  const sent = now();
  const sessions = locks.map(({ session, seen }) => ({ session, seen }));
  locks.forEach((lock) => (lock.dueAt = Infinity));
  const answer = await post(group, "/v1/sessions", JSON.stringify({ op: "renew", sessions }));
  const roles = [];
  let problem;
  locks.forEach((lock, n) => {
    const item = answer.sessions?.[n] ?? answer;
    if (item.epoch == undefined && item.error != "EXPIRED") {
      problem = item.message ?? "the answer is no relay's";
      lock.dueAt = now() + Math.min(group.ttlMs / 40, 500);
      return;
    }
    const { epoch, leads_ms: leadsMs, yield_ms: yieldMs, end_reason: endReason } = item;
    roles.push({ session: lock.session, epoch, leadsMs, yieldMs, endReason });
    lock.seen = item.seen;
    lock.dueAt = epoch == lock.epoch ? sent + group.ttlMs / 10 : Infinity;
  });
  // Reports pile up until the loop runs again, so a lasting problem is sent once.
  if (roles.length || !group.hasProblem) {
    port.postMessage({ key: group.key, sent, roles, problem });
    Atomics.add(shared, ${SHARED.reports}, 1n);
  }
  group.hasProblem = Boolean(problem);
}

/** If no relay takes these requests, the session expires. */
async function giveUp(group, { session, limit }) {
  group.locks.delete(session);
  // The console of a thread needs the blocked loop.
  require("node:fs").write(2, "baton: " + limit.message + "\n", () => {});
  const close = {
    path: "/v1/sessions",
    body: JSON.stringify({ op: "close", session, end_reason: "failed" }),
    olderBody: JSON.stringify({ op: "close", session }),
  };
  const end = now() + group.ttlMs;
  for (let { path, body, olderBody = body } of [...limit.requests, close]) {
    for (let answer; (answer = await post(group, path, body)).mayRetry && now() < end; ) {
      body = answer.isInvalid ? olderBody : body;
      await new Promise((resolve) => setTimeout(resolve, 250));
    }
  }
}

/** Makes one attempt. After a failure, the next one goes to the next relay. */
async function post(group, path, body) {
  const [url] = group.urls;
  const scheme = url.split(":")[0];
  const http = require("node:" + scheme);
  const usualMs = Math.min(group.ttlMs / 10 + 500, 2000);
  const signal = AbortSignal.timeout(Math.ceil(Math.min(usualMs * 2 ** group.timeouts, 10000)));
  const headers = { Authorization: "Bearer " + group.token, "Content-Type": "application/json" };
  let isInvalid = false;
  try {
    const agent = (group.agents[scheme] ??= new http.Agent({ ...group.agentOptions, keepAlive: true }));
    const sent = now();
    const response = await new Promise((resolve, reject) => {
      const options = { method: "POST", agent, headers, signal };
      http.request(url + path, options, resolve).on("error", reject).end(body);
    });
    const answer = await require("node:stream/consumers").json(response);
    isInvalid = response.statusCode == 400;
    if (![200, 409, 410].includes(response.statusCode)) throw new Error(answer.message);
    if (now() - sent < usualMs) group.timeouts = 0;
    return { ...answer };
  } catch (error) {
    if (signal.aborted) group.timeouts++;
    if (group.urls[0] == url) group.urls.push(group.urls.shift());
    // A load balancer chooses another relay only for a new connection.
    Object.values(group.agents[scheme]?.freeSockets ?? {}).flat().forEach((socket) => socket.destroy());
    return { mayRetry: true, isInvalid, message: url + ": " + (signal.aborted ? "timeout" : error.message) };
  }
}
`;
