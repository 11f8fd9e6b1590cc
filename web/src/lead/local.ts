/* A device's own election while no relay is reachable, for lead() with
 * `local`. The tab that holds a Web Lock leads. A tab that leads by the
 * cluster's election holds the same lock, so the two kinds of term don't
 * overlap. */
import type { Run } from "./job.js";
import { Lead, type Owner } from "./lead.js";
import type { Core } from "../tab/core.js";
import type { LeadOptions, Term } from "../types.js";
import { digest } from "../bytes.js";
import { failure } from "../errors.js";
import { readHint, writeHint } from "../storage/local.js";
import { releasedPrefix } from "../storage/released.js";
import { LEVEL_DEVICE, INVALID, UNSUPPORTED } from "../wire/wire.js";

/** Lower than any epoch of the cluster, and not that of warm code. */
const LOCAL_EPOCH = -1;
/* The cluster's leader takes the lock from a tab that hangs for so long. */
const PATIENCE_MS = 1000;
/* A reconnect that takes less doesn't start a local term. */
const CALM_MS = 500;

/** A request for the lock, which lasts until `end` aborts. */
interface Hold {
  end: AbortController;
  got: Promise<void>;
}

/**
 * Each user has their own election. The browser's first one has the lock of
 * older libraries, whose pages may still be open.
 */
function lockOf(core: Core): string {
  const { store, claims } = core;
  const name = `${releasedPrefix(store.location)}/local`;
  const subject = core.subject || store.loginsFor(claims)[0]?.subject;
  if (!subject) {
    return name;
  }
  const own = digest(subject);
  const [first] = readHint<string[]>(name) ?? [];
  if (!first) {
    writeHint(name, [own]);
  }
  return (first ?? own) == own ? name : `${name}/${own}`;
}

class Election {
  readonly lead: Lead;
  readonly #core: Core;
  #local?: Hold;
  #cluster?: Hold;
  #terms = 0; // functions that run under the cluster's term
  #offline = false;
  #here = true;
  #calm?: ReturnType<typeof setTimeout>;

  constructor(core: Core) {
    this.#core = core;
    const owner: Owner = {
      hasWork: true,
      holds: false,
      hasLateTimers: false,
      ask: () => Promise.resolve(),
      changed: (why) => core.changed(`locally: ${why}`),
      report: () => this.check(),
      rested: () => this.check(),
      failed: (error) => core.failed(error),
      leeway: () => 0,
    };
    this.lead = new Lead("device", LEVEL_DEVICE, owner);
    core.on("status", ({ state }) => {
      if (state == "online" || state == "closed") {
        this.#setOffline(false);
      } else {
        this.#calm ??= setTimeout(() => this.#setOffline(true), CALM_MS);
      }
    });
    core.events.add("leave", () => {
      this.#here = false;
      this.#setOffline(false);
    });
    core.events.add("host", () => (this.#here = true));
  }

  #setOffline(offline: boolean): void {
    if (!offline) {
      clearTimeout(this.#calm);
      this.#calm = undefined;
    }
    this.#offline = offline;
    this.check();
  }

  /** Starts or ends this tab's candidacy in the local election. */
  check(): void {
    const { lead } = this;
    const eligible = this.#core.options.eligible?.tab != false;
    const wanted =
      eligible && this.#here && this.#offline && !this.#terms && lead.hasWork;
    if (!wanted) {
      const hold = this.#local;
      this.#local = undefined;
      lead.drop("the local election is over");
      hold?.end.abort();
    } else if (!this.#local) {
      const hold = (this.#local = this.#hold(false));
      const grant = {
        epoch: LOCAL_EPOCH,
        state: new Uint8Array(),
        idle: false,
      };
      const current = () => this.#local == hold;
      void hold.got.then(() => current() && lead.grant(grant, Infinity));
      hold.end.signal.addEventListener("abort", () => {
        if (current()) {
          // The cluster's leader has taken the lock: queue up behind it.
          this.#local = undefined;
          lead.drop("another tab leads");
          setTimeout(() => this.check(), CALM_MS);
        }
      });
    }
  }

  /** `got` also resolves if the browser refuses locks; then `end` aborts. */
  #hold(urgent: boolean): Hold {
    const end = new AbortController();
    const { signal } = end;
    const name = lockOf(this.#core);
    const ended = new Promise((done) => signal.addEventListener("abort", done));
    const got = new Promise<void>((resolve) => {
      const ask = (options: LockOptions) =>
        navigator.locks
          .request(name, options, () => {
            clearTimeout(timer);
            resolve();
            return ended;
          })
          .catch(() => end.abort());
      const timer = urgent
        ? setTimeout(() => void ask({ steal: true }), PATIENCE_MS)
        : undefined;
      void ended.then(() => {
        clearTimeout(timer);
        resolve();
      });
      void ask({ signal });
    });
    return { end, got };
  }

  /** Resolves when no local term runs, and keeps it so until the term ends. */
  exclude({ signal }: Term): Promise<void> {
    this.#terms++;
    this.check();
    const hold = (this.#cluster ??= this.#hold(true));
    signal.addEventListener("abort", () => {
      if (!--this.#terms) {
        this.#cluster = undefined;
        // After the app's listeners, which stop its work.
        queueMicrotask(() => {
          hold.end.abort();
          this.check();
        });
      }
    });
    return hold.got;
  }
}

const elections = new WeakMap<Core, Election>();

/** Lets `run`, or its warm code after ready(), start when it holds the lock. */
function guarded(election: Election, run: Run): Run {
  return async (term) => {
    const granted = term.ready.bind(term);
    let locked: Promise<void> | undefined;
    term.ready = () =>
      (locked ??= granted().then(async () => {
        term.signal.throwIfAborted();
        await election.exclude(term);
        term.signal.throwIfAborted();
      }));
    if (term.epoch) {
      await term.ready();
    }
    return run(term);
  };
}

export function leadLocally(
  core: Core,
  scope: string,
  run: Run,
  { warm }: LeadOptions,
): () => void {
  if (scope != "device") {
    throw failure(INVALID, 'only the scope "device" has a local election');
  }
  if (!globalThis.navigator?.locks) {
    const text = "a local election needs Web Locks, which need HTTPS";
    core.failed(failure(UNSUPPORTED, text));
    return core.lead(scope, run, { warm });
  }
  const election = elections.get(core) ?? new Election(core);
  elections.set(core, election);
  const offs = [
    core.lead(scope, guarded(election, run), { warm }),
    election.lead.handle((term) => run(Object.assign(term, { local: true }))),
  ];
  election.check();
  return () => {
    offs.forEach((off) => off());
    election.check();
  };
}
