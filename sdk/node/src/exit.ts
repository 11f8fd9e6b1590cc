// Closes the open sessions when the process exits, as by process.exit(). The
// event loop has ended then, so no work of this thread acts any more. For the
// same reason, another thread must send the requests while this one blocks.
import * as http from "node:http";
import * as https from "node:https";
import { Worker } from "node:worker_threads";

import { messageOf } from "./errors.js";

/** Silent relays delay an exit for at most this time. */
const EXIT_MS = 5000;
/** These handles stand for a child process and a thread. */
const ACTORS = ["ProcessWrap", "MessagePort"];
const TLS_OPTIONS =
  /^(ca|cert|crl|key|passphrase|pfx|rejectUnauthorized|servername)$/;

/** The last requests of one session. */
export interface LastRequests {
  /** In the order in which to try them. */
  urls: string[];
  token?: string;
  agent?: http.Agent;
  bodies: string[];
}

export interface Exiting {
  /** True while the app's work runs. */
  readonly isWorking: boolean;
  /** Ends the terms. */
  exit(): LastRequests;
}

/** The thread's program. As text, it survives bundlers and coverage tools. */
const SENDER = `
const { all, result } = require("node:worker_threads").workerData;
const post = (url, options, body) => new Promise((resolve) => {
  const request = require("node:" + url.split(":")[0]).request(url, options);
  request.on("response", (answer) => resolve(answer.resume().statusCode));
  request.on("timeout", () => request.destroy());
  request.on("error", () => resolve(503)).end(body);
});
async function send({ urls, options, bodies }) {
  let accepted = true;
  for (const body of bodies) {
    let code;
    while (urls.length) {
      const timeout = urls.length > 1 ? 1500 : 0;
      code = await post(urls[0], { ...options, timeout }, body);
      if (code < 500) break;
      urls.shift();
    }
    accepted &&= code == 200;
  }
  return accepted;
}
Promise.allSettled(all.map(send)).then((each) => {
  Atomics.store(result, 0, each.every((one) => one.value) ? 1 : -1);
  Atomics.notify(result, 0);
});`;

const sessions = new Set<Exiting>();

/** Returns a function that withdraws the session. */
export function closeAtExit(session: Exiting): () => void {
  if (!sessions.size) {
    process.on("exit", closeAll);
  }
  sessions.add(session);
  return () => {
    sessions.delete(session);
    if (!sessions.size) {
      process.off("exit", closeAll);
    }
  };
}

function closeAll(): void {
  const resources = process.getActiveResourcesInfo();
  const hasActors = resources.some((name) => ACTORS.includes(name));
  const problems = new Set<string>();
  const all = [];
  for (const session of sessions) {
    try {
      const requests = session.exit();
      if (session.isWorking && hasActors) {
        problems.add("a child process or a thread may still do the work");
      } else if (requests.bodies.length) {
        all.push(forThread(requests));
      }
    } catch (error) {
      problems.add(messageOf(error));
    }
  }
  try {
    send(all);
  } catch (error) {
    problems.add(messageOf(error));
  }
  for (const problem of problems) {
    console.warn(`baton: the hand-over at the exit is incomplete: ${problem}`);
  }
}

/** A thread can't share an agent, and must not evade an agent's proxy. */
function forThread({ urls, token, agent, bodies }: LastRequests) {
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
  return { urls, bodies, options: { ...tls, method: "POST", headers } };
}

function send(all: object[]): void {
  if (!all.length) {
    return;
  }
  const result = new Int32Array(new SharedArrayBuffer(4));
  // The app's preloaded modules must not run in the thread.
  const bare = { execArgv: [], env: {} };
  new Worker(SENDER, { ...bare, eval: true, workerData: { all, result } });
  Atomics.wait(result, 0, 0, EXIT_MS);
  if (Atomics.load(result, 0) != 1) {
    throw new Error("a request was refused, or got no answer");
  }
}
