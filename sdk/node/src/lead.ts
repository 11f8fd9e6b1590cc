// A candidate is a session with one part, which ends with its first term.
import { now } from "./clock.js";
import { HeldError, TermEnded } from "./errors.js";
import { withOwnExit } from "./exit.js";
import { describeScope } from "./group.js";
import { WaitLimit } from "./limit.js";
import type { Relays } from "./relays.js";
import { type Job, processName, type Role, Session } from "./session.js";
import { type Grant, type HeldTerm, mustErase, unwrapped } from "./term.js";
import type { Term } from "./types.js";
import type { Fields } from "./wire.js";

/** With this `seen`, a close leaves a grant's state to the next holder. */
const NOTHING_SEEN = "0.0.0";
/** A lock that is released within this time costs no renewal. */
const BRIEF_MS = 20;

/** Opens sessions until one has had a term. Returns or throws what the work does. */
export async function lead<T>(
  relays: Relays,
  job: Job<T>,
  limit = new WaitLimit(relays, job.waitMs),
): Promise<T> {
  let outcome;
  while (!outcome) {
    job.signal?.throwIfAborted();
    outcome = await new Candidate(relays, job, limit).run(job.signal);
  }
  return outcome.value as T;
}

/** Wraps work whose success completes the job, unlike an elector's callback. */
export function toCompletion<T>(work: Job<T>["work"]): Job<T>["work"] {
  return async (term) => {
    const succeed = () => term.noteSuccess();
    const value = await withOwnExit(() => work(term), succeed);
    succeed();
    return value;
  };
}

class Candidate extends Session {
  /** A session in each slot, until one of them has won. */
  #contenders: Role[] = [];
  #closing?: Promise<unknown>;
  readonly #limit: WaitLimit;
  /** Unlike the part's, it stays after the work. */
  #term?: HeldTerm;
  /** Another may have led, so the term's state is outdated. */
  #hasMoved = false;

  constructor(relays: Relays, job: Job, limit: WaitLimit) {
    const isUnnamed = !job.slots && job.device == undefined;
    const device = isUnnamed ? processName() : job.device;
    const optional = {
      inOrder: isUnnamed || undefined,
      try: !limit.leftMs || undefined,
    };
    super(relays, { ...job, device }, optional);
    this.#limit = limit;
  }

  scopeOf({ slot }: Term): Fields {
    const { user, room, role, slots, pool } = this.opening;
    return slots ? { user, slot, pool } : { user, room, role };
  }

  override get isWorking(): boolean {
    return (
      super.isWorking && !this.#closing && !this.#term?.finish?.hasReturned
    );
  }

  get #isWaiting(): boolean {
    return !this.#term && !this.leaving;
  }

  protected override get longestWaitMs(): number {
    const leftMs = this.#isWaiting ? this.#limit.leftMs : Infinity;
    return Math.min(super.longestWaitMs, leftMs);
  }

  protected async step(): Promise<void> {
    const { term, over } = this.parts.get(0) ?? {};
    // Renewals after a loss or an expiry would keep the baton from the others.
    if (term ? over == "lost" || now() >= this.until : over || this.leaving) {
      this.spent = true;
    } else if (this.opening.slots && !this.session) {
      await this.#contend();
    } else {
      await this.renew();
      this.#checkLimit(this.parts.size ? "a grant came too late" : undefined);
      if (!term && this.#term) {
        await this.pause(BRIEF_MS);
      } else if (this.isTooSlow && this.parts.size && !this.#term) {
        this.spent = true; // the grant is of no use here, so pass it on
      }
    }
  }

  protected override take(grants: Grant[], until: number, read: unknown) {
    if (this.#term && grants.at(0)?.epoch != this.#term.epoch) {
      this.#hasMoved = true;
    }
    super.take(grants, until, read);
  }

  /** Follows an answer. Without a `doubt`, that has shown another holder. */
  #checkLimit(doubt?: string): void {
    if (!this.#isWaiting || this.#limit.leftMs) {
      return;
    }
    if (!doubt) {
      throw new HeldError(
        `another worker holds ${describeScope(this.opening)}`,
      );
    }
    this.#limit.failed(doubt);
  }

  protected override async recover(error: unknown): Promise<void> {
    if (
      error instanceof HeldError ||
      (this.#isWaiting && this.#limit.hasGivenUp)
    ) {
      throw error;
    }
    await super.recover(error);
    if (this.#isWaiting) {
      this.#limit.failed(error);
    }
  }

  /** Sends no `seen`, so each answer with a grant also has its state. */
  async #contend(): Promise<void> {
    const sessions = this.#contenders.map((role) => role.session);
    const waits = sessions.length > 0 && !this.#contenders.some(failed);
    // A repeated `open` renews the living sessions, and replaces the others.
    const fields = waits ? { op: "renew", sessions } : this.opening;
    const answer = await this.post<Role & { sessions: Role[] }>(fields, waits);
    const roles = answer.sessions.map((role, slot) =>
      failed(role) ? { ...role, session: sessions[slot] } : { slot, ...role },
    );
    const grants = roles.filter((role) => role.leads);
    const won = grants.find((role) => "state" in role) ?? grants.at(0);
    this.#contenders = roles.filter((role) => role != won);
    if (won) {
      // The next renewal brings the right, and begins the work.
      this.session = won.session;
      this.parts.set(0, won);
      await this.#closeAll(closesOf(this.#contenders));
      this.#contenders = [];
    } else if (!this.#limit.leftMs) {
      this.#checkLimit(roles.find(failed)?.error);
    } else if (answer.crowded || (!waits && roles.some(failed))) {
      await this.pause();
    }
  }

  protected async serve(term: HeldTerm): Promise<void> {
    this.#term = term;
    try {
      this.outcome = { value: await this.work(term) };
    } catch (error) {
      this.outcome = { error: unwrapped(error, term) };
    }
    term.end(new TermEnded("closed"));
    // The close overtakes the waiting renewal, which saves its connection. So a
    // late answer may still show the grant, and must not begin the work again.
    this.leaving = this.spent = true;
    const refused = await this.finish();
    if (refused && "value" in this.outcome) {
      this.outcome = { error: refused };
    }
  }

  protected finish(): Promise<unknown> {
    return (this.#closing ??= this.#handOver());
  }

  async #handOver(): Promise<unknown> {
    const save = this.#lastSave();
    if (save) {
      await this.saveLast(save);
    }
    return this.#closeAll(this.#closes());
  }

  #lastSave(): Fields | undefined {
    const { epoch, hadState, storedState } = this.#term ?? {};
    const state = storedState ?? undefined;
    return mustErase({ state, hadState }) && !this.#hasMoved
      ? this.numbered({ op: "save", epoch, state })
      : undefined;
  }

  /** A second close follows each one with a state, which may be refused. */
  protected lastRequests(): Fields[] {
    const closes = this.#closes()
      .flatMap((one) =>
        one.state == undefined ? [one] : [one, { session: one.session }],
      )
      .map((fields) => ({ ...fields, op: "close" }));
    return [
      this.#term?.finish?.fields ?? [],
      this.#lastSave() ?? [],
      closes,
    ].flat();
  }

  #closes(): Fields[] {
    const { session } = this;
    if (this.#hasMoved) {
      return closesOf([{ session }]);
    }
    if (!this.#term) {
      return closesOf([{ ...this.parts.get(0), session }, ...this.#contenders]);
    }
    const { storedState: state, epoch, isFinished } = this.#term;
    return state == undefined
      ? [{ session }]
      : [{ session, state, epoch, finished: isFinished || undefined }];
  }

  /** Returns the refusal of a state. */
  async #closeAll(closes: Fields[]): Promise<unknown> {
    // A caller that has given up on the relays waits for only one more attempt.
    const mostMs = this.#limit.hasGivenUp && !this.#term ? 0 : undefined;
    const all = closes.map((fields) => this.close(fields, mostMs));
    return (await Promise.all(all)).find(Boolean);
  }
}

/** Sessions without a term pass on the states of their grants, seen or not. */
function closesOf(roles: Partial<Role>[]): Fields[] {
  const closes: Fields[] = [];
  const sessions = [];
  for (const { session, state, epoch } of roles) {
    if (state != undefined) {
      closes.push({ session, state, epoch });
    } else if (session) {
      sessions.push({ session, seen: NOTHING_SEEN });
    }
  }
  return sessions.length ? [...closes, { sessions }] : closes;
}

const failed = (role: Role) => Boolean(role.error);
