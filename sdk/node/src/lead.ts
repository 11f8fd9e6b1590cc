// A candidate is a session with one part, which ends with its first term.
import { hostname } from "node:os";

import { now } from "./clock.js";
import { TermEnded } from "./errors.js";
import type { Relays } from "./relays.js";
import { type Job, type Role, Session } from "./session.js";
import { type HeldTerm, unwrapped } from "./term.js";

export class Candidate extends Session {
  /** A session in each slot, until one of them has won. */
  #contenders: Role[] = [];
  #closing?: Promise<unknown>;

  constructor(relays: Relays, job: Job) {
    const ours = job.slots ? undefined : `${hostname()}-${process.pid}`;
    super(relays, { ...job, device: job.device ?? ours });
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
      failed(role) ? { ...role, session: sessions[slot] } : { ...role, slot },
    );
    const grants = roles.filter((role) => role.leads);
    const won = grants.find((role) => "state" in role) ?? grants.at(0);
    this.#contenders = roles.filter((role) => role != won);
    if (won) {
      // The next renewal brings the right, and begins the work.
      this.session = won.session;
      this.parts.set(0, won);
      await this.#closeContenders();
    } else if (answer.crowded || (!waits && roles.some(failed))) {
      await this.pause();
    }
  }

  protected async serve(term: HeldTerm): Promise<void> {
    try {
      this.outcome = { value: await this.work(term) };
    } catch (error) {
      this.outcome = { error: unwrapped(error, term) };
    }
    term.end(new TermEnded("closed"));
    // The close overtakes the waiting renewal, which saves its connection. So a
    // late answer may still show the grant, and must not begin the work again.
    this.leaving = this.spent = true;
    const refused = await this.finish(term);
    if (refused && "value" in this.outcome) {
      this.outcome = { error: refused };
    }
  }

  /** A grant without a term passes its state on, too. */
  protected finish(term?: HeldTerm): Promise<unknown> {
    const { state } = term ?? this.parts.get(0) ?? {};
    return (this.#closing ??= this.session
      ? this.close({ session: this.session, state })
      : this.#closeContenders());
  }

  /** Passes on the states of further granted slots. */
  async #closeContenders(): Promise<void> {
    const sessions = [];
    for (const { session, state } of this.#contenders) {
      if (state != undefined) {
        await this.close({ session, state });
      } else if (session) {
        sessions.push(session);
      }
    }
    if (sessions.length) {
      await this.close({ sessions });
    }
  }
}

const failed = (role: Role) => Boolean(role.error);
