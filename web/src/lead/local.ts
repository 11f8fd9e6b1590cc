/* lead() with `local`: while the cluster is out of reach, the device's tabs hold a
 * local election (local/tabs.ts). A term of either kind runs only while its tab has
 * one Web Lock, the guard. So the kinds don't overlap, also with pages of 0.4.0,
 * which elect by that lock alone. */
import type { Run } from "./job.js";
import type { Core } from "../tab/core.js";
import type { LeadOptions, Term } from "../types.js";
import { digest } from "../bytes.js";
import { isPlainNode } from "../engine.js";
import { failure } from "../errors.js";
import { pageLocks } from "../local/page-locks.js";
import { Hold } from "../local/platform.js";
import { LocalTabs } from "../local/tabs.js";
import { readHint, writeHint } from "../storage/local.js";
import { releasedPrefix } from "../storage/released.js";
import { INVALID, UNSUPPORTED } from "../wire/wire.js";

const NEEDS_LOCKS = "the option `local` needs Web Locks, which need HTTPS";
/* The cluster's leader takes the guard from a tab that hangs for so long. */
const PATIENCE_MS = 1000;
/* A reconnect that takes less doesn't start a local term. */
const CALM_MS = 500;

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

/** The guard, for all functions of one term. */
class Guard {
  /** Also resolves at release(), and if the browser refuses locks. */
  readonly got: Promise<void>;
  users = 0;
  readonly #name: string;
  readonly #lost?: () => void;
  /** A local term also holds this, so that its successor may take the guard. */
  readonly #mark?: Hold;
  #hold?: Hold;
  #resolve!: () => void;

  /** `lost` is given for a local term, which ends with its guard. */
  constructor(name: string, lost?: () => void) {
    this.#name = name;
    this.#lost = lost;
    this.got = new Promise((resolve) => (this.#resolve = resolve));
    if (lost) {
      this.#mark = new Hold(pageLocks(), `${name}/elected`, "shared");
      void this.#insist();
    }
    this.#take("exclusive");
    const timer = setInterval(() => void this.#insist(), PATIENCE_MS);
    void this.got.then(() => clearInterval(timer));
  }

  release(): void {
    this.#hold?.release();
    this.#mark?.release();
  }

  #take(mode: "exclusive" | "steal"): void {
    this.#hold?.release();
    const hold = new Hold(pageLocks(), this.#name, mode, this.#lost);
    const settled = () => hold == this.#hold && this.#resolve();
    this.#hold = hold;
    hold.granted.then(settled, settled);
  }

  /** A local term takes the guard only from another, whose right is over. */
  async #insist(): Promise<void> {
    const may = !this.#mark || (await this.#isMarked().catch(() => false));
    if (may && this.users && this.#hold!.state == "waiting") {
      this.#take("steal");
    }
  }

  async #isMarked(): Promise<boolean> {
    const { held = [] } = await pageLocks().query();
    const holder = held.find(({ name }) => name == this.#name)?.clientId;
    const mark = `${this.#name}/elected`;
    return held.some(
      ({ name, clientId }) => name == mark && clientId == holder,
    );
  }
}

class Election {
  readonly #core: Core;
  readonly #works = new Set<{ run: Run; off?: () => void }>();
  readonly #guards: { local?: Guard; cluster?: Guard } = {};
  /** While this tab takes part in the local election. */
  #local?: { tabs: LocalTabs; end: AbortController };
  #offline = false;
  #here = true;
  #calm?: ReturnType<typeof setTimeout>;

  constructor(core: Core) {
    this.#core = core;
    core.on("status", ({ state, stale }) => {
      if ((state == "online" && !stale) || state == "closed") {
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

  add(run: Run): () => void {
    const work = { run, off: this.#local?.tabs.lead("device", run) };
    this.#works.add(work);
    this.#check();
    return () => {
      this.#works.delete(work);
      work.off?.();
      this.#check();
    };
  }

  /** Resolves when the tab has the guard, and keeps it until the term ends. */
  exclude({ signal, local }: Term): Promise<void> {
    const kind = local ? "local" : "cluster";
    // The term's end makes the tab a candidate again, behind the thief.
    const lost = () => this.#withdraw();
    const guard = (this.#guards[kind] ??= new Guard(
      lockOf(this.#core),
      local ? lost : undefined,
    ));
    guard.users++;
    signal.addEventListener("abort", () => {
      if (!--guard.users) {
        this.#guards[kind] = undefined;
        // After the app's listeners, which stop its work.
        queueMicrotask(() => {
          guard.release();
          this.#check();
        });
      }
    });
    this.#check();
    return guard.got;
  }

  #setOffline(offline: boolean): void {
    if (!offline) {
      clearTimeout(this.#calm);
      this.#calm = undefined;
    }
    this.#offline = offline;
    this.#check();
  }

  /** Starts or ends this tab's candidacy in the local election. */
  #check(): void {
    const core = this.#core;
    if (
      !this.#here ||
      !this.#offline ||
      this.#guards.cluster ||
      !this.#works.size
    ) {
      this.#withdraw();
    } else if (!this.#local) {
      const end = new AbortController();
      const { eligible, lifecycle } = core.options;
      // No tab is better than another, because a hand-off would lose the state.
      const capabilities = { visible: null };
      const owner = {
        options: { scope: lockOf(core), eligible, lifecycle, capabilities },
        device: core.device,
        tab: core.tab,
        closed: end.signal,
        changed: (why: string) => core.changed(`locally: ${why}`),
        failed: (error: unknown) => core.failed(error),
      };
      const tabs = new LocalTabs(owner, "fallback");
      this.#local = { tabs, end };
      this.#works.forEach((work) => (work.off = tabs.lead("device", work.run)));
    }
  }

  #withdraw(): void {
    const local = this.#local;
    this.#local = undefined;
    local?.end.abort();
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
        term.right(); // the tab may have got the guard while it was frozen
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
  if (!globalThis.navigator?.locks || isPlainNode()) {
    core.failed(failure(UNSUPPORTED, NEEDS_LOCKS));
    return core.lead(scope, run, { warm });
  }
  const election = elections.get(core) ?? new Election(core);
  elections.set(core, election);
  const offs = [
    core.lead(scope, guarded(election, run), { warm }),
    election.add(guarded(election, run)),
  ];
  return () => offs.forEach((off) => off());
}
