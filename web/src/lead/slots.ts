/* A page's candidacy for the slots of one name: lead() with `slots`, or a named
 * role, which is a single slot. Each slot is a scope of its own, and the page has
 * a contender for each: a Tab that reaches the host through the page's tab. While
 * one contender leads, the others are closed. */
import type { Run } from "./job.js";
import { checkSlots } from "./names.js";
import type { Link, Receive } from "../tab/link.js";
import type { Tab } from "../tab/tab.js";
import { failure } from "../errors.js";
import type { Responder, RoleOptions, Scope, Term } from "../types.js";
import {
  FEATURE_ROLES,
  FEATURE_SLOTS,
  NOT_ALLOWED,
  UNSUPPORTED,
} from "../wire/wire.js";

/* A function that failed is retried in its slot. Winning another slot meanwhile
 * would cut its pauses short. */
const FAILED_MS = 30_000;

/** A function given to lead(). */
interface Work extends RoleOptions {
  run: Run;
}

interface Contender {
  tab: Tab;
  /** The functions that it runs, each with the way to end it. */
  running: Map<Work, () => void>;
  /** The values that it has from the page, as JSON. */
  reported: string;
}

export class Pool {
  readonly name: string;
  /** Set for a named role. "device": it only announces a local term. */
  readonly per?: Scope;
  readonly #page: Tab;
  readonly #work = new Set<Work>();
  readonly #contenders: (Contender | undefined)[];
  #holder?: Contender;
  #refill?: ReturnType<typeof setTimeout>;
  #hasReportedRefusal = false;
  /** It has neither functions nor contenders any more. */
  onEmpty?: () => void;

  constructor(page: Tab, name: string, slots: number, per?: Scope) {
    checkSlots(name, slots);
    this.#page = page;
    this.name = `${name}`;
    this.per = per;
    this.#contenders = Array.from({ length: slots });
  }

  /** By slot. */
  get tabs(): (Tab | undefined)[] {
    return this.#contenders.map((contender) => contender?.tab);
  }

  get isEmpty(): boolean {
    return !this.#work.size && !this.#contenders.some(Boolean);
  }

  add(run: Run, options: RoleOptions): () => void {
    const work = { ...options, run };
    this.#work.add(work);
    this.fill();
    return () => {
      this.#work.delete(work);
      this.fill();
    };
  }

  /** The functions whose feature the page has. */
  get #possible(): Work[] {
    const { features } = this.#page.reporter.given;
    return [...this.#work].filter(
      ({ feature }) => !feature || features.includes(feature),
    );
  }

  /** Of several functions' priorities, the highest counts. */
  get #report() {
    const { capabilities, features } = this.#page.reporter.given;
    const own = this.#possible.flatMap(({ priority }) => priority ?? []);
    const priority = own.length ? Math.max(...own) : capabilities.priority;
    return { capabilities: { ...capabilities, priority }, features };
  }

  /** Brings the contenders up to the page's functions, values and session. */
  fill(): void {
    if (this.#possible.length) {
      this.#open();
    } else if (this.per == "user") {
      // A caller that ends one function and starts another at once keeps the baton.
      setTimeout(() => this.#possible.length || this.leave(), 0);
    } else {
      this.leave();
    }
    this.#contenders.forEach((one, slot) => one && this.#update(one, slot));
  }

  /**
   * Contends for every slot, unless it holds one. A new contender would make
   * the host connect again after the relay has closed it for good.
   */
  #open(): void {
    const { status, features, linkOptions, tab, isPresent } = this.#page;
    if (!isPresent || status.state == "closed") {
      return;
    }
    if (this.per && (this.tabs[0]?.tab ?? tab) != tab) {
      this.leave(); // the page has a new name, which messages must find
    }
    if (this.#holder) {
      return;
    }
    if (!(features & (linkOptions.room ? FEATURE_ROLES : FEATURE_SLOTS))) {
      this.#refuse();
      return;
    }
    this.#contenders.forEach((contender, slot, all) => {
      all[slot] = contender ?? this.#contend(slot);
    });
  }

  /** The page's next session tries again, perhaps with a newer relay. */
  #refuse(): void {
    this.leave();
    if (!this.#hasReportedRefusal) {
      this.#hasReportedRefusal = true;
      const what = this.per ? "named roles" : "slots";
      this.#failed(failure(UNSUPPORTED, `${what} need a newer relay`));
    }
  }

  /** A device's role works without its announcement. */
  #failed(error: unknown): void {
    if (this.per == "device") {
      this.#page.note(`can't announce ${this.name}: ${String(error)}`);
    } else {
      this.#page.failed(error);
    }
  }

  /** A relay that knows no slots opens an ordinary session. */
  #link(receive: Receive): Link {
    return this.#page.named.links.add((message) => {
      const state = message.frame?.state;
      if (state?.session && !state.slot) {
        this.#refuse();
      } else {
        receive(message);
      }
    });
  }

  #contend(slot: number): Contender {
    const page = this.#page;
    const report = this.#report;
    const tab = page.newTab(
      { ...page.options, ...report, queue: "memory", signal: undefined },
      {
        slot: `${this.name}/${slot}`,
        per: this.per,
        connect: (_, receive) => this.#link(receive),
      },
    );
    tab.leads[0].name = this.name;
    let isStarted = false;
    tab.events.add("error", (error) => this.#failed(error));
    tab.events.add("status", ({ state, code, reason }) => {
      // With a code, the whole connection is closed, which the page's status shows.
      if (state == "closed" && !code && isStarted) {
        this.#failed(failure(NOT_ALLOWED, reason));
      }
    });
    tab.start().then(
      () => (isStarted = true),
      (error) => this.#failed(error),
    );
    return { tab, running: new Map(), reported: JSON.stringify(report) };
  }

  #update(contender: Contender, slot: number): void {
    const { tab, running } = contender;
    const report = this.#report;
    if (contender.reported != JSON.stringify(report)) {
      contender.reported = JSON.stringify(report);
      const changes = { ...report.capabilities, features: report.features };
      tab.reporter.change(changes).catch(() => undefined); // the page's update() reports it
    }
    // A function may call lead() or its result while it starts or stops.
    for (const work of this.#work) {
      if (!running.has(work) && this.#possible.includes(work)) {
        const run: Run = (term) => this.#lead(contender, slot, work, term);
        running.set(work, () => {});
        running.set(work, tab.lead("device", run, { warm: work.warm }));
      }
    }
    running.forEach((off, work) => {
      if (!this.#possible.includes(work)) {
        running.delete(work);
        off();
      }
    });
  }

  async #lead(
    contender: Contender,
    slot: number,
    { run }: Work,
    term: Term & Responder,
  ) {
    if (this.per) {
      return run(Object.assign(term, { scope: this.name }));
    }
    let pause = 0;
    clearTimeout(this.#refill);
    this.#holder = contender;
    this.#close(contender);
    term.signal.addEventListener("abort", () => {
      this.#holder = undefined;
      if (this.#contenders[slot] == contender) {
        this.#refill = setTimeout(() => this.fill(), pause);
      }
    });
    try {
      await run(Object.assign(term, { scope: this.name, slot }));
    } catch (error) {
      pause = FAILED_MS;
      throw error;
    }
  }

  /** A goodbye passes a slot on with its state, and has no cooldown. */
  #close(except?: Contender): void {
    this.#contenders.forEach((contender, slot, all) => {
      if (contender != except) {
        all[slot] = undefined;
        contender?.tab.closeNow();
      }
    });
  }

  /** Closes all contenders, until the next fill(). */
  leave(): void {
    clearTimeout(this.#refill);
    this.#close();
    if (this.isEmpty) {
      this.onEmpty?.();
    }
  }
}
