// Keeps the locks of `lock` and `once` while the event loop is blocked, as by
// execSync(). The event loop renews them as usual, and writes a heartbeat into
// shared memory. One thread watches that heartbeat, and renews the held locks
// while it is missing. So a short lock costs only two messages to the thread.
//
// The thread never renews a waiter, whose work couldn't begin anyway.
import * as http from "node:http";
import * as https from "node:https";
import {
  MessageChannel,
  type MessagePort,
  receiveMessageOnPort,
  Worker,
} from "node:worker_threads";

import { noteOwnThread } from "./actors.js";
import { now } from "./clock.js";
import { messageOf } from "./errors.js";
import { BEAT_MS, PROGRAM, SHARED } from "./keeper-thread.js";
import type { Role } from "./machine/session.js";
import type { Relays } from "./relays.js";
import type { Session } from "./session.js";

/** The thread ends after this time without a lock. */
const IDLE_MS = 60_000;
/** After a block of this length, idle connections may be dead. */
const STALE_MS = 2000;

/** The answer to the thread's last renewal of a lock. */
interface News {
  sent: number;
  role: Role;
}

/** What the thread does if the loop is blocked at the maximum run time. */
interface Limit {
  at: number;
  requests: { path: string; body: string }[];
  message: string;
}

export interface KeptLock {
  takeNews(): News | undefined;
  hasRenewedSince(time: number): boolean;
  limit(limit: Limit | undefined): void;
  drop(): void;
}

/** A client's locks of one kind, which the thread renews together. */
interface Group {
  key: string;
  relays: Relays;
  /** By the session's handle. */
  locks: Map<string, { session: Session; news?: News }>;
  /** The relay and token that the thread knows. */
  access?: string;
}

type Report = { key: string; sent: number; roles?: Role[]; problem?: string };

let keeper: Keeper | undefined;

/** Returns undefined, with a warning, if no thread can renew this lock. */
export function keep(
  session: Session,
  kind: string,
  grant: { session: string; epoch: number },
): KeptLock | undefined {
  try {
    checkAgent(session.relays.agent);
    return (keeper ??= new Keeper()).add(session, kind, grant);
  } catch (error) {
    warnOfNoThread(session.relays, error);
  }
}

function warnOfNoThread(relays: Relays, error: unknown): void {
  const message = `lock() and once() can't renew while the event loop is blocked: ${messageOf(error)}. Keep blocking calls shorter than ttlMs`;
  relays.alert(message, { quietMs: Infinity });
}

/** The thread builds its own agent, and must not evade a proxy or a certificate check. */
function checkAgent(agent?: http.Agent): void {
  if (!agent) {
    return;
  }
  const { options = {}, constructor: kind } = agent as https.Agent;
  if (
    (kind != http.Agent && kind != https.Agent) ||
    Object.hasOwn(agent, "createConnection") ||
    options.secureContext ||
    Object.values(options).some((value) => typeof value == "function")
  ) {
    throw new Error("another thread can't use your agent");
  }
}

class Keeper {
  readonly #shared = new BigInt64Array(new SharedArrayBuffer(3 * 8));
  readonly #port: MessagePort;
  readonly #thread: Worker;
  readonly #groups = new Map<string, Group>();
  #reportsRead = 0n;
  #clockOffset = -Infinity;
  #beating?: NodeJS.Timeout;
  #idling?: NodeJS.Timeout;

  constructor() {
    const { port1, port2: port } = new MessageChannel();
    const { NODE_TLS_REJECT_UNAUTHORIZED = "1" } = process.env;
    this.#port = port1;
    this.#thread = new Worker(PROGRAM, {
      eval: true,
      // The app's preloaded modules must not run in the thread.
      execArgv: [],
      env: { NODE_TLS_REJECT_UNAUTHORIZED },
      workerData: { port, shared: this.#shared },
      transferList: [port],
    });
    this.#thread.on("error", (error) => {
      this.#groups.forEach(({ relays }) => warnOfNoThread(relays, error));
      this.#end();
    });
    this.#thread.unref();
    noteOwnThread(this.#thread);
  }

  add(
    session: Session,
    kind: string,
    grant: { session: string; epoch: number },
  ): KeptLock {
    const { relays } = session;
    const key = `${relays.id} ${kind}`;
    const group = this.#groups.get(key) ?? { key, relays, locks: new Map() };
    const lock: { session: Session; news?: News } = { session };
    const post = (type: string, fields?: object) =>
      this.#port.postMessage({ type, key, ...grant, ...fields });
    let taken: News | undefined;
    this.#postAccess(group, session);
    this.#groups.set(key, group);
    group.locks.set(grant.session, lock);
    if (!this.#beating) {
      clearTimeout(this.#idling);
      this.#beating = setInterval(() => this.#beat(), BEAT_MS).unref();
      this.#beat();
    }
    post("add");
    return {
      takeNews: () => {
        this.#readReports();
        return lock.news == taken ? undefined : (taken = lock.news);
      },
      hasRenewedSince: (time) => (lock.news?.sent ?? -Infinity) > time,
      limit: (limit) => post("limit", { limit }),
      drop: () => group.locks.delete(grant.session) && post("drop"),
    };
  }

  #beat(): void {
    const time = now();
    // An offset that is too small only shortens the rights that the thread gets.
    const offset = Math.floor(time - Number(process.hrtime.bigint()) / 1e6);
    this.#clockOffset = Math.max(this.#clockOffset, offset);
    Atomics.store(this.#shared, SHARED.clockOffset, BigInt(this.#clockOffset));
    Atomics.store(this.#shared, SHARED.beatAt, BigInt(Math.floor(time)));
    this.#readReports();
    for (const [key, group] of this.#groups) {
      const [lock] = group.locks.values();
      if (lock) {
        this.#postAccess(group, lock.session);
      } else {
        this.#groups.delete(key);
        this.#port.postMessage({ type: "forget", key });
      }
    }
    if (!this.#groups.size) {
      clearInterval(this.#beating);
      this.#beating = undefined;
      this.#idling = setTimeout(() => this.#end(), IDLE_MS).unref();
    }
  }

  /** The thread can't call the token function, so it gets each new token. */
  #postAccess(group: Group, { route, ttlMs }: Session): void {
    const { urls, token, agent } = route.describe();
    const access = `${urls[0]} ${token}`;
    if (access != group.access) {
      const agentOptions = (agent as https.Agent | undefined)?.options;
      const fields = { key: group.key, urls, token, ttlMs, agentOptions };
      this.#port.postMessage({ type: "access", ...fields });
      group.access = access;
    }
  }

  /** Needs no event loop, so blocking work sees its right grow, or its term end. */
  #readReports(): void {
    const count = Atomics.load(this.#shared, SHARED.reports);
    for (; this.#reportsRead < count; this.#reportsRead++) {
      const report: Report = receiveMessageOnPort(this.#port)?.message ?? {};
      const { key, sent, roles = [], problem } = report;
      const group = this.#groups.get(key);
      if (problem) {
        group?.relays.alert(
          `a renewal failed while the event loop was blocked: ${problem}`,
        );
      }
      for (const role of roles) {
        const lock = group?.locks.get(role.session);
        if (lock) {
          lock.news = { sent, role };
        }
      }
      // The loop hasn't seen which connections the relay has closed meanwhile.
      if (now() - sent > STALE_MS) {
        group?.relays.closeIdle();
      }
    }
  }

  #end(): void {
    if (keeper == this) {
      keeper = undefined;
    }
    void this.#thread.terminate();
  }
}
