/* One tab's candidacy in one scope.
 *
 *    --offer--> (warm code prepares) --ready--> --grant--> leads
 *       leads --revoke with deadline--> yields, with its state
 *       leads --revoke, or the right ended--> over
 *
 * The right to lead ends by itself at `until` on this tab's clock, before the
 * relay lets another tab lead.
 *
 * User code runs when a job starts or stops. It may call any function of Baton
 * there, so check the state again after these calls. */
import { warn } from "../arguments.js";
import { clock } from "../tab/clock.js";
import { parseJson, toUtf8 } from "../bytes.js";
import type { Ask } from "../host/protocol.js";
import { Job, type Run } from "./job.js";
import { Overruns } from "./overruns.js";
import { failure } from "../errors.js";
import type {
  BatonError,
  EndReason,
  Handler,
  LeadOptions,
  Scope,
} from "../types.js";
import { describeLoss } from "../values.js";
import {
  INVALID,
  LIMIT,
  type Grant,
  type Offer,
  type Revoke,
} from "../wire/wire.js";

type Granted = Pick<Grant, "epoch" | "state" | "idle">;

/** The functions of its tab that a Lead uses. */
export interface Owner {
  /** lead() has a function, for any scope. */
  readonly hasWork: boolean;
  /** The tab holds a baton, or is giving it up. */
  readonly holds: boolean;
  /** The tab's timers may fire a second late. */
  readonly hasLateTimers: boolean;
  /** With the option `encrypt`, a goodbye needs term.state in advance. */
  readonly cipher?: { prepare(): void };
  /** A local election lengthens the lease of a tab that overruns it. */
  readonly adaptsLease?: boolean;
  /** term.right() promises no more, because a longer lease may shrink again. */
  readonly certainMs?: number;
  /** Why a right runs out if nothing renews it, as for Lead.end(). */
  readonly lapse: [string, EndReason];
  ask(frame: Ask): Promise<unknown>;
  /** Calls user code only after the caller has finished. */
  changed(why: string): void;
  /** The tab may hold something else now, so its report may change. */
  report(): void;
  /** A function for that scope has ended, or rests. */
  rested(scope: Scope): void;
  failed(error: unknown): void;
  /**
   * The time between the abort and the end of the right, for late timers and
   * for the cleanup after the abort.
   */
  leeway(): number;
}

/* limits that keep the frame within its maximum size */
const STATE_BYTES = 65_000;
const REASON_MAX = 100;
/* The length of "{}". */
const NO_STATE_BYTES = 2;

/**
 * Encodes the states of both scopes, because they travel together when a tab
 * closes. A state that can't be sent is left out and reported; the baton must
 * move on anyway.
 */
export function pack(
  state: Partial<Record<Scope, unknown>>,
  owner: Pick<Owner, "failed">,
): Uint8Array {
  const fail = (status: number, why: string) =>
    owner.failed(failure(status, `term.state wasn't handed over: ${why}`));
  try {
    const json = JSON.stringify(state);
    for (const part of Object.values(state)) {
      warn(owner, describeLoss("term.state", part, json));
    }
    const bytes = toUtf8(json);
    const { length } = bytes;
    if (length > STATE_BYTES) {
      fail(
        LIMIT,
        `it has ${length} bytes, the limit is ${STATE_BYTES}: leave where to find it`,
      );
    } else if (length > NO_STATE_BYTES) {
      return bytes;
    }
  } catch (error) {
    fail(INVALID, `${String(error)}: use what JSON can say`);
  }
  return new Uint8Array();
}

export class Lead {
  leads = false;
  epoch = 0;
  until = 0;
  /**
   * The epoch of the grant until it's known to be over. If the right runs out,
   * the next ping may renew it.
   */
  held = 0;
  /** The functions of a term share this; each term has a new one. */
  shared: { state?: unknown } = {};
  /** From term.respond(). */
  readonly handlers = new Set<{ handler: Handler }>();
  readonly scope: Scope;
  /** For the log and the signal's reason. A contender has its role's name here. */
  name: string;
  readonly owner: Owner;
  readonly #level: number;
  readonly #above?: Lead;
  readonly #jobs = new Set<Job>();
  readonly #overruns = new Overruns();
  /** The start of the term, by performance.now(). */
  #enteredAt = 0;
  /** The offer that waits for warm code. */
  #offer = 0;
  /** The relay was told that the tab has no work for this scope. */
  #idle = false;
  #grant?: Granted;
  /**
   * The epoch that was given up. Until the relay answers, a grant of it is
   * outdated.
   */
  #gave = 0;
  /**
   * The scope below was given up; until the relay answers, all grants are
   * outdated.
   */
  #shut = false;
  /** The term is over, but its yield or resignation has no answer yet. */
  #isPassing = false;

  /**
   * `above` is the user's scope for a device's: a tab that gives up its device
   * gives up both.
   */
  constructor(scope: Scope, level: number, owner: Owner, above?: Lead) {
    this.name = this.scope = scope;
    this.#level = level;
    this.owner = owner;
    this.#above = above;
  }

  get hasWork(): boolean {
    return [...this.#jobs].some((job) => !job.rests);
  }

  /** All its functions rest after failures. */
  get isFailing(): boolean {
    return this.#jobs.size > 0 && !this.hasWork;
  }

  get holds(): boolean {
    return !!(this.held || this.#gave);
  }

  /** A goodbye must contain the state, because it may overtake a resignation. */
  get owesState(): boolean {
    return !!this.held || this.#isPassing;
  }

  /** It has no work, but a state to pass on, which an idle tab can't. */
  get hasOnlyState(): boolean {
    return !this.hasWork && this.holds && this.state !== undefined;
  }

  get state(): unknown {
    return this.shared.state;
  }

  /** The newest handler answers, but only while the tab has the right. */
  get handler(): Handler | undefined {
    this.check();
    return this.leads ? [...this.handlers].at(-1)?.handler : undefined;
  }

  /** A holder whose functions have ended or failed answers nothing for its role. */
  handlerOr(ofTab?: Handler): Handler | undefined {
    const { handler } = this;
    const works = this.leads && [...this.#jobs].some((job) => job.term);
    return works ? (handler ?? ofTab) : undefined;
  }

  handle(run: Run, { warm }: LeadOptions = {}): () => void {
    const job = new Job(this, run, warm);
    this.#jobs.add(job);
    if (this.leads) {
      job.start();
    }
    return () => {
      if (this.#jobs.delete(job)) {
        job.end();
        this.answerOffer();
      }
    };
  }

  /**
   * Returns whether to tell the relay that the tab is idle for this scope. If
   * the relay `knows` that word, the cluster may then take the baton at any
   * time, so only a later grant counts.
   */
  reportIdle(knows: boolean): boolean {
    const idle = !this.hasWork && !this.hasOnlyState;
    this.#idle = idle && knows;
    if (this.#idle) {
      this.hold();
      this.end("it has no work", "idle");
    }
    return idle;
  }

  /**
   * Accepts at once, unless warm code has to prepare first. Declines if lead()
   * has no function.
   */
  offer({ offer }: Pick<Offer, "offer">): void {
    this.#offer = offer;
    this.#jobs.forEach((job) => job.warm && !job.rests && job.start());
    this.answerOffer();
  }

  answerOffer(): void {
    const offer = this.#offer;
    if (offer && ![...this.#jobs].some((job) => job.prepares)) {
      this.#offer = 0;
      const ready = { level: this.#level, offer, accept: this.owner.hasWork };
      this.ignoreHarmless(this.owner.ask({ ready }));
    }
  }

  grant(grant: Granted, until: number): void {
    if (this.#shut || grant.epoch == this.#gave) {
      return;
    }
    if (this.#gave && grant.epoch > this.#gave) {
      this.forgetResignation();
    }
    this.#grant = grant.idle || this.#idle ? undefined : grant;
    this.held = grant.epoch;
    if (this.epoch != grant.epoch) {
      this.#offer = 0;
      this.end("a new term");
    }
    if (!this.#grant && this.epoch != this.held) {
      this.shared = {}; // the state of an earlier term must not pass on
    }
    this.renew(until);
  }

  /**
   * A grant may come with too little right to start. The right may also lapse
   * for a while. In both cases, the next ping can start the term.
   */
  renew(until: number): void {
    this.check(0); // after a sleep the right is over, and the term starts again
    if (this.#grant) {
      this.until = this.leads ? Math.max(until, this.until) : until;
      if (!this.leads && this.#left(this.owner.leeway()) > 0) {
        this.#enter(this.#grant);
      }
    }
  }

  #enter({ epoch, state }: Granted): void {
    // After giving up device and user together, the state has both parts.
    this.shared = {
      state:
        epoch == this.epoch
          ? this.state
          : (parseJson(state) as Record<Scope, unknown> | undefined)?.[
              this.scope
            ],
    };
    this.leads = true;
    this.#enteredAt = performance.now();
    this.epoch = epoch;
    this.owner.changed(`leads ${this.name}, epoch ${epoch}`);
    this.#jobs.forEach((job) => this.leads && !job.rests && job.start());
  }

  /**
   * The connection changed: the right lasts until its time is over, but only a
   * new grant can extend it.
   */
  hold(): void {
    this.#grant = undefined;
  }

  /** Ends the offer or term for good. */
  drop(sentence: string, why?: EndReason): void {
    this.hold();
    this.held = this.#offer = 0;
    this.end(sentence, why);
    this.#jobs.forEach((job) => job.stop(why)); // also ends waiting warm code
  }

  /** Ends the term, whatever the user's code is doing. */
  end(sentence: string, why?: EndReason): void {
    if (this.leads) {
      this.leads = false;
      const tooBusy = this.#overruns.count(
        this.name,
        performance.now() - this.#enteredAt,
        this.#left(0) <= 0 && !this.owner.adaptsLease,
      );
      const text = `doesn't lead ${this.name} any more: ${sentence}`;
      const reason = new DOMException(`this tab ${text}`, "AbortError");
      this.#jobs.forEach((job) => job.stop(why, reason));
      this.owner.changed(text);
      if (tooBusy) {
        this.owner.failed(tooBusy);
      }
    }
  }

  async revoke(
    {
      epoch,
      deadline_ms,
      reason,
    }: Pick<Revoke, "epoch" | "deadline_ms" | "reason">,
    why?: EndReason,
  ): Promise<void> {
    if (epoch != this.held) {
      return;
    }
    if (deadline_ms) {
      const above = this.#dropAll(reason, why);
      const jobs = [...this.#jobs, ...(above ? above.#jobs : [])];
      // Gives cleanup after the signal some time.
      let timer: ReturnType<typeof setTimeout> | undefined;
      await Promise.race([
        Promise.all(jobs.map((job) => job.done)),
        new Promise((done) => (timer = setTimeout(done, deadline_ms * 0.8))),
      ]);
      clearTimeout(timer);
      const yielded = { level: this.#level, epoch, state: this.#packed(above) };
      this.ignoreHarmless(this.#give(epoch, { yielded }));
    } else {
      // The tab may keep the user; if not, the relay revokes that, too.
      this.drop(reason, why);
      this.owner.report();
    }
  }

  async resign(why = "", to_device = ""): Promise<void> {
    const epoch = this.held;
    if (epoch) {
      const reason = why.slice(0, REASON_MAX);
      const level = this.#level;
      if (to_device) {
        // The named device is asked first; this tab leads until it's ready.
        await this.owner.ask({ resign: { level, epoch, to_device, reason } });
        return;
      }
      const state = this.#packed(
        this.#dropAll(reason || "resigned", "resigned"),
      );
      await this.#give(epoch, { resign: { level, epoch, reason, state } });
    }
  }

  /**
   * Ignores errors that don't matter to the user: the term is over already, or
   * there's no successor. Reports a state that the cluster refused.
   */
  ignoreHarmless(asked: Promise<unknown>): void {
    asked.catch((error: BatonError) => {
      if (/INVALID|LIMIT/.test(error.status)) {
        this.owner.failed(error);
      }
    });
  }

  /** Returns the scope above if this tab held it. */
  #dropAll(sentence: string, why?: EndReason): Lead | undefined {
    const above = this.#above?.held ? this.#above : undefined;
    this.#isPassing = true;
    if (above) {
      above.#isPassing = true;
    }
    above?.drop(sentence, why);
    this.drop(sentence, why);
    return above;
  }

  async #give(epoch: number, frame: Ask): Promise<void> {
    this.#stopped(epoch);
    try {
      await this.owner.ask(frame);
    } finally {
      if (this.#gave == epoch) {
        this.#stopped(0); // otherwise a later request is pending
      }
      this.owner.report();
    }
  }

  /** The baton that it gave up has moved on, though no answer has said so yet. */
  forgetResignation(): void {
    this.#stopped(0);
  }

  #stopped(epoch: number): void {
    this.#gave = epoch;
    this.#isPassing &&= epoch != 0;
    if (this.#above) {
      this.#above.#isPassing &&= !!(epoch || this.#above.#gave);
      this.#above.#shut = epoch != 0;
    }
  }

  #packed(above?: Lead): Uint8Array {
    return pack(
      {
        [this.scope]: this.state,
        ...(above && { user: above.state }),
      },
      this.owner,
    );
  }

  #left(leeway: number): number {
    return this.until - leeway - clock();
  }

  /** Ends the term in time. Returns the ms until the next check. */
  check(leeway = this.owner.leeway()): number {
    const left = this.#left(leeway);
    if (left <= 0) {
      this.end(...this.owner.lapse);
    }
    return this.leads ? left : Infinity;
  }
}
