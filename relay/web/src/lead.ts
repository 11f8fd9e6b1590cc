/* One tab's part in one scope.
 *
 *    --offer--> (warm code prepares) --ready--> --grant--> leads
 *       leads --revoke with deadline--> yields, with its state
 *       leads --revoke, or the right ended--> over
 *
 * The right to lead ends by itself at `until` on this tab's clock, before the
 * relay lets another tab lead.
 *
 * User code runs within end(), by listeners of the signal, and at the end of
 * #start(). It may call any function of Baton there, so check the state again
 * after these calls. */
import { clock } from "./clock.js";
import { failure } from "./requests.js";
import type { BatonError, LeadOptions, Scope, Term } from "./types.js";
import {
  CONFLICT,
  INVALID,
  LIMIT,
  type Grant,
  type Offer,
  type Revoke,
  type TabFrame,
} from "./wire.js";

type Run = (term: Term) => unknown;
type OpenTerm = { -readonly [K in keyof Term]: Term[K] };

/** The functions of its tab that a Lead uses. */
export interface Owner {
  /** lead() has a function, for any scope. */
  readonly hasWork: boolean;
  /** The tab holds a baton, or is giving it up. */
  readonly holds: boolean;
  /** The tab's timers may ring a second late. */
  readonly late: boolean;
  ask(frame: TabFrame): Promise<unknown>;
  /** Calls user code only after the caller has finished. */
  changed(why: string): void;
  /** The tab may hold something else now, so its report may change. */
  report(): void;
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

/**
 * Encodes the states of both scopes, because they travel together when a tab
 * closes. A state that can't be sent is left out and reported; the baton must
 * move on anyway.
 */
export function pack(
  state: Partial<Record<Scope, unknown>>,
  owner: Pick<Owner, "failed">,
): Uint8Array {
  const fail = (status: number, why: string) => {
    owner.failed(failure(status, `term.state wasn't handed over: ${why}`));
    return new Uint8Array();
  };
  if (Object.values(state).every((part) => part === undefined)) {
    return new Uint8Array();
  }
  try {
    const bytes = new TextEncoder().encode(JSON.stringify(state));
    const { length } = bytes;
    return length <= STATE_BYTES
      ? bytes
      : fail(
          LIMIT,
          `it has ${length} bytes, the limit is ${STATE_BYTES}: leave where to find it`,
        );
  } catch (error) {
    return fail(INVALID, `${String(error)}: use what JSON can say`);
  }
}

export function parse(data: Uint8Array): unknown {
  try {
    return JSON.parse(new TextDecoder().decode(data)) as unknown;
  } catch {
    return undefined;
  }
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
  readonly #scope: Scope;
  readonly #level: number;
  readonly #owner: Owner;
  readonly #above?: Lead;
  #run?: Run;
  #warm?: boolean;
  #term?: OpenTerm;
  #abort = new AbortController();
  #done?: Promise<unknown>;
  #granted = (): void => undefined;
  #isReady?: () => void;
  /** The warm code is ready, so offers are accepted immediately. */
  #waits = false;
  #grant?: Grant;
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

  /**
   * `above` is the user's scope for a device's: only a device's holder can lead
   * the user, so both are given up together.
   */
  constructor(scope: Scope, level: number, owner: Owner, above?: Lead) {
    this.#scope = scope;
    this.#level = level;
    this.#owner = owner;
    this.#above = above;
  }

  get hasWork(): boolean {
    return !!this.#run;
  }

  get holds(): boolean {
    return !!(this.held || this.#gave);
  }

  get term(): Term | undefined {
    return this.leads ? this.#term : undefined;
  }

  get state(): unknown {
    return this.#term?.state;
  }

  handle(run: Run, { warm }: LeadOptions = {}): () => void {
    if (this.#run) {
      throw failure(
        CONFLICT,
        `lead("${this.#scope}") has a function already: end that one first`,
      );
    }
    this.#run = run;
    this.#warm = warm;
    if (this.leads) {
      this.#start();
    }
    return () => {
      if (this.#run == run) {
        this.#run = undefined;
        this.#abort.abort();
      }
    };
  }

  #begin(): OpenTerm {
    const abort = (this.#abort = new AbortController());
    this.#waits = false;
    const granted = new Promise<void>((resolve, reject) => {
      this.#granted = resolve;
      abort.signal.addEventListener("abort", () =>
        reject(abort.signal.reason as Error),
      );
    });
    granted.catch(() => undefined);
    return (this.#term = {
      scope: this.#scope,
      epoch: 0,
      signal: abort.signal,
      state: undefined,
      right: () => {
        const left = this.check();
        return this.leads && !abort.signal.aborted ? left : 0;
      },
      ready: () => {
        this.#waits = true;
        this.#isReady?.();
        return granted;
      },
    });
  }

  #start(): void {
    const { epoch, state } = this;
    const term = this.#abort.signal.aborted
      ? Object.assign(this.#begin(), { epoch, state })
      : this.#term!;
    if (this.leads) {
      this.#granted();
    }
    this.#done = (async () => this.#run?.(term))().catch((error: unknown) => {
      if (!term.signal.aborted) {
        this.#owner.failed(error);
        this.#quietly(this.resign("it failed"));
        // end warm code too; the next offer or grant starts again
        this.#abort.abort();
      }
    });
  }

  /**
   * Accepts at once, unless warm code has to prepare first. Declines if lead()
   * has no function.
   */
  offer({ offer }: Offer): void {
    const answer = () => {
      this.#isReady = undefined;
      const accept = this.#owner.hasWork;
      const ready = { level: this.#level, offer, accept };
      this.#quietly(this.#owner.ask({ ready }));
    };
    const open = this.#term && !this.#abort.signal.aborted;
    if (!this.#warm || !this.#run || (open && this.#waits)) {
      answer();
      return;
    }
    this.#isReady = answer;
    if (!open) {
      this.#begin();
      this.#start();
    }
  }

  grant(grant: Grant, until: number): void {
    if (this.#shut || grant.epoch == this.#gave) {
      return;
    }
    this.#grant = grant;
    this.held = grant.epoch;
    if (this.epoch != grant.epoch) {
      this.end("a new term");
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
      if (!this.leads && this.#left(this.#owner.leeway()) > 0) {
        this.#enter(this.#grant);
      }
    }
  }

  #enter({ epoch, state }: Grant): void {
    const warm = this.#term && !this.#term.epoch && !this.#abort.signal.aborted;
    const before = this.state;
    const term = warm ? this.#term! : this.#begin();
    // After giving up device and user together, the state has both parts.
    term.state =
      epoch == this.epoch
        ? before
        : (parse(state) as Record<Scope, unknown> | undefined)?.[this.#scope];
    this.leads = true;
    this.epoch = term.epoch = epoch;
    this.#owner.changed(`leads ${this.#scope}, epoch ${epoch}`);
    if (warm) {
      this.#granted();
    } else {
      this.#start();
    }
  }

  /**
   * The connection changed: the right lasts until its time is over, but only a
   * new grant can extend it.
   */
  hold(): void {
    this.#grant = undefined;
  }

  /** Ends the part for good. */
  drop(why: string): void {
    this.hold();
    this.held = 0;
    this.end(why);
    this.#abort.abort(); // also ends waiting warm code
  }

  /** Ends the term, whatever the user's code is doing. */
  end(why: string): void {
    if (this.leads) {
      this.leads = false;
      const text = `doesn't lead ${this.#scope} any more: ${why}`;
      this.#abort.abort(new DOMException(`this tab ${text}`, "AbortError"));
      this.#owner.changed(text);
    }
  }

  async revoke({ epoch, deadline_ms, reason }: Revoke): Promise<void> {
    if (epoch != this.held) {
      return;
    }
    const above = this.#dropAll(reason);
    if (deadline_ms) {
      // Gives cleanup after the signal some time.
      await Promise.race([
        Promise.all([this.#done, above && above.#done]),
        new Promise((done) => setTimeout(done, deadline_ms * 0.8)),
      ]);
      const yielded = { level: this.#level, epoch, state: this.#packed(above) };
      this.#quietly(this.#give(epoch, { yielded }));
    } else {
      this.#owner.report();
    }
  }

  async resign(why = "", to_device = ""): Promise<void> {
    const epoch = this.held;
    if (epoch) {
      const reason = why.slice(0, REASON_MAX);
      const level = this.#level;
      if (to_device) {
        // The named device is asked first; this tab leads until it's ready.
        await this.#owner.ask({ resign: { level, epoch, to_device, reason } });
        return;
      }
      const state = this.#packed(this.#dropAll(reason || "resigned"));
      await this.#give(epoch, { resign: { level, epoch, reason, state } });
    }
  }

  /** Gives up a scope that has no function here, like resign(). */
  pass(to_device?: string): void {
    if (!this.#run) {
      this.#quietly(this.resign("nobody to do the work", to_device));
    }
  }

  /**
   * Ignores errors that don't matter to the user: the term is over already, or
   * there's no successor. Reports a state that the cluster refused.
   */
  #quietly(asked: Promise<unknown>): void {
    asked.catch((error: BatonError) => {
      if (/INVALID|LIMIT/.test(error.status)) {
        this.#owner.failed(error);
      }
    });
  }

  /** Returns the scope above if this tab held it. */
  #dropAll(why: string): Lead | undefined {
    const above = this.#above?.held ? this.#above : undefined;
    above?.drop(why);
    this.drop(why);
    return above;
  }

  async #give(epoch: number, frame: TabFrame): Promise<void> {
    this.#stopped(epoch);
    try {
      await this.#owner.ask(frame);
    } finally {
      if (this.#gave == epoch) {
        this.#stopped(0); // otherwise a later request is pending
      }
      this.#owner.report();
    }
  }

  #stopped(epoch: number): void {
    this.#gave = epoch;
    if (this.#above) {
      this.#above.#shut = epoch != 0;
    }
  }

  #packed(above?: Lead): Uint8Array {
    return pack(
      {
        [this.#scope]: this.state,
        ...(above && { user: above.state }),
      },
      this.#owner,
    );
  }

  #left(leeway: number): number {
    return this.until - leeway - clock();
  }

  /** Ends the term in time. Returns the ms until the next check. */
  check(leeway = this.#owner.leeway()): number {
    const left = this.#left(leeway);
    if (left <= 0) {
      this.end("the relay doesn't answer");
    }
    return this.leads ? left : Infinity;
  }
}
