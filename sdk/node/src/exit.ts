// Closes the open sessions when the process exits, as by process.exit(). The
// event loop has ended then, so another thread must send the requests while
// this one blocks. A session whose work may still act is left to expire.
import { AsyncLocalStorage } from "node:async_hooks";
import * as http from "node:http";
import * as https from "node:https";
import { Worker } from "node:worker_threads";

import { findActor, loneThreadId } from "./actors.js";
import { messageOf } from "./errors.js";

/** Silent relays delay an exit for this time, or half of a client's timeout. */
const EXIT_MS = 5000;
const TLS_OPTIONS =
  /^(ca|cert|crl|key|passphrase|pfx|rejectUnauthorized|servername)$/;

/** The last requests of one session. */
export interface LastRequests {
  /** In the order in which to try them. */
  urls: string[];
  token?: string;
  agent?: http.Agent;
  timeoutMs: number;
  /** `olderBody` is for a relay that refuses a field of `body`. */
  requests: {
    path: string;
    body: string;
    olderBody?: string;
    mayFail: boolean;
  }[];
}

export interface Exiting {
  /** True while the app's work runs. */
  readonly isWorking: boolean;
  /** Ends the terms. */
  exit(hasFailed: boolean): LastRequests;
}

/** The thread's program. As text, it survives bundlers and coverage tools. */
const SENDER = `
const { threadId, workerData } = require("node:worker_threads");
const { all, loneId, result } = workerData;
const post = (url, options, body) => new Promise((resolve) => {
  const request = require("node:" + url.split(":")[0]).request(url, options);
  request.on("response", (answer) => resolve(answer.resume().statusCode));
  request.on("timeout", () => request.destroy());
  request.on("error", () => resolve(503)).end(body);
});
async function send({ urls, options, requests }) {
  let accepted = true;
  for (const { path, body, olderBody, mayFail } of requests) {
    let code;
    while (urls.length) {
      const timeout = urls.length > 1 ? 1500 : 0;
      code = await post(urls[0] + path, { ...options, timeout }, body);
      if (code == 400 && olderBody) {
        code = await post(urls[0] + path, { ...options, timeout }, olderBody);
      }
      if (code < 500) break;
      urls.shift();
    }
    accepted &&= code == 200 || mayFail;
  }
  return accepted;
}
const safe = all.filter((one) => !one.isWorking || threadId == loneId);
Promise.allSettled(safe.map(send)).then((each) => {
  Atomics.store(result, 0, each.every((one) => one.value) ? 1 : -1);
  Atomics.notify(result, 0);
});`;

const sessions = new Set<Exiting>();
/** The runs that can succeed by an exit. */
const runs = new Set<object>();
/** Work may take further locks, so a context can be inside several runs. */
const context = new AsyncLocalStorage<{ succeed(): void }[]>();

/** Marks `noteError`, also for other copies of this library in the process. */
const OBSERVER = Symbol.for("baton.observer");
const REJECTION = "unhandledRejection";

/** The exit that follows an uncaught error is its handler's, not the work's. */
const noteError = Object.assign(
  () => enclosingRuns().forEach((run) => runs.delete(run)),
  { [OBSERVER]: true },
);
const isApps = (listener: object) => !(OBSERVER in listener);

/** Node itself listens for a terminal's new size. */
const isSignal = (event: string | symbol) =>
  /^SIG(?!WINCH)/.test(String(event));

/** Returns a function that withdraws the session. */
export function closeAtExit(session: Exiting): () => void {
  if (!sessions.size) {
    listen("on");
    observeRejections();
  }
  sessions.add(session);
  return () => {
    sessions.delete(session);
    if (!sessions.size) {
      listen("off");
      process.off(REJECTION, noteError);
    }
  };
}

function listen(how: "on" | "off"): void {
  const events: NodeJS.EventEmitter = process;
  events[how]("exit", closeAll);
  events[how]("uncaughtExceptionMonitor", noteError);
  events[how]("newListener", noteListener);
  events[how]("removeListener", noteRemoval);
}

/**
 * Rejections have no monitor, and any listener keeps them from ending the
 * process. So `noteError` listens only while the app does, and before it.
 */
function observeRejections(): void {
  if (process.listeners(REJECTION).some(isApps)) {
    process.off(REJECTION, noteError).prependListener(REJECTION, noteError);
  }
}

function noteRemoval(event: string | symbol): void {
  if (event == REJECTION && !process.listeners(REJECTION).some(isApps)) {
    process.off(REJECTION, noteError);
  }
}

/**
 * Calls `succeed` if the work itself exits with 0. A signal's handler can run in
 * the work's context, too, so no exit counts in an app that has one. Nor does
 * an exit count after an uncaught error in that context.
 */
export async function withOwnExit<T>(
  work: () => T | Promise<T>,
  succeed: () => void,
): Promise<T> {
  const run = { succeed };
  if (process.eventNames().some(isSignal)) {
    return work();
  }
  runs.add(run);
  try {
    return await context.run([...enclosingRuns(), run], work);
  } finally {
    runs.delete(run);
    if (!runs.size) {
      context.disable();
    }
  }
}

const enclosingRuns = () =>
  context.getStore()?.filter((run) => runs.has(run)) ?? [];

function noteListener(event: string | symbol, listener: object): void {
  if (isSignal(event)) {
    runs.clear();
  } else if (event == REJECTION && isApps(listener)) {
    // Node adds the listener after this event, and reports rejections after the microtasks.
    queueMicrotask(() => sessions.size && observeRejections());
  } else if (event == "exit" && listener != closeAll) {
    // The app's listeners may still work, so they must run before the hand-over.
    queueMicrotask(() => {
      if (sessions.size) {
        process.off("exit", closeAll).on("exit", closeAll);
      }
    });
  }
}

function closeAll(code: number): void {
  if (code == 0) {
    enclosingRuns().forEach((run) => run.succeed());
  }
  // Packages such as signal-exit wrap `emit`, to run after all listeners.
  const isLast =
    process.listeners("exit").at(-1) == closeAll &&
    process.emit == Object.getPrototypeOf(process).emit;
  // By convention, a higher status names the signal that has stopped the process.
  const hasFailed = code > 0 && code < 128;
  const problems = new Set<string>();
  const all: Errand[] = [];
  for (const session of sessions) {
    try {
      const last = session.exit(hasFailed);
      if (last.requests.length) {
        all.push(forThread(last, session.isWorking));
      }
    } catch (error) {
      problems.add(messageOf(error));
    }
  }
  // This comes after the terms' ends, whose listeners can start something.
  const actor = isLast ? findActor() : "a later exit listener";
  const safe = all.filter((one) => !one.isWorking || !actor);
  if (safe.length < all.length) {
    problems.add(`${actor} may still do the work`);
  }
  try {
    send(safe, problems);
  } catch (error) {
    problems.add(messageOf(error));
  }
  for (const problem of problems) {
    console.warn(`baton: the hand-over at the exit is incomplete: ${problem}`);
  }
}

type Errand = ReturnType<typeof forThread>;

/** A thread can't share an agent, and must not evade an agent's proxy. */
function forThread(
  { token, agent, ...rest }: LastRequests,
  isWorking: boolean,
) {
  const kind = agent?.constructor ?? http.Agent;
  if (kind != http.Agent && kind != https.Agent) {
    throw new Error("your agent works only before it, so stop the work first");
  }
  const own = Object.entries((agent as https.Agent)?.options ?? {});
  const tls = Object.fromEntries(own.filter(([key]) => TLS_OPTIONS.test(key)));
  const headers = {
    Authorization: `Bearer ${token}`,
    "Content-Type": "application/json",
  };
  return { ...rest, isWorking, options: { ...tls, method: "POST", headers } };
}

function send(all: Errand[], problems: Set<string>): void {
  if (!all.length) {
    return;
  }
  const result = new Int32Array(new SharedArrayBuffer(4));
  // The app's preloaded modules must not run in the thread.
  const bare = { execArgv: [], env: {} };
  const workerData = { all, loneId: loneThreadId(), result };
  const { threadId } = new Worker(SENDER, { ...bare, eval: true, workerData });
  if (threadId != workerData.loneId && all.some((one) => one.isWorking)) {
    problems.add("a thread may still do the work");
  }
  const limits = all.map((one) => one.timeoutMs / 2);
  Atomics.wait(result, 0, 0, Math.max(EXIT_MS, ...limits));
  if (Atomics.load(result, 0) != 1) {
    problems.add("a request was refused, or got no answer");
  }
}
