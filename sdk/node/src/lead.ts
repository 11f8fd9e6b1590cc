// A candidate waits for a grant, renews its right, and closes its session.
import { hostname } from "node:os";

import { now } from "./clock.js";
import { TermEnded } from "./errors.js";
import { hasCode, PATIENCE_MS, type Relays, Route } from "./relays.js";
import { PATH, type Role, Session } from "./session.js";
import { guard, HeldTerm, unwrapped } from "./term.js";
import type { LeadOptions, Term } from "./types.js";

interface Roles {
  sessions: Role[];
  crowded?: boolean;
}

/** Has one session, or one in each slot until it has won one. */
export class Candidate extends Session {
  readonly #signal?: AbortSignal;
  readonly #sessions = new Map<number, string>();
  #leaving = false;

  constructor(relays: Relays, user: string, options: LeadOptions) {
    const { signal, ttlMs, ...rest } = options;
    const ours = rest.slots ? undefined : `${hostname()}-${process.pid}`;
    const device = rest.device ?? ours;
    super(new Route(relays, signal), { ...rest, user, device }, ttlMs);
    this.#signal = signal;
  }

  async lead<T, State>(work: (term: Term<State>) => T | Promise<T>) {
    const [won, until] = await this.#win().catch(async (error) => {
      await this.#closeOthers();
      throw error;
    });
    const term = new HeldTerm<State>(won, until);
    void guard(() => [term], term.signal);
    const stop = () => term.end(this.#signal?.reason);
    this.#signal?.addEventListener("abort", stop);
    // Renewals outlast that signal, because the work needs its right while it stops.
    const renewing = new AbortController();
    const { relays, relay } = this.route;
    this.route = new Route(relays, renewing.signal, relay);
    void this.#keep(term, won);
    let result: T;
    let refused: unknown;
    try {
      this.#signal?.throwIfAborted();
      result = await work(term);
    } catch (error) {
      throw unwrapped(error, term);
    } finally {
      this.#signal?.removeEventListener("abort", stop);
      term.end(new TermEnded("closed"));
      // The close overtakes the waiting renewal, which saves its connection.
      this.#leaving = true;
      refused = await this.#leave(won.session, term.state);
      renewing.abort();
    }
    if (refused) {
      throw refused;
    }
    return result;
  }

  /**
   * Also renews the living sessions. No signal aborts it, because only its
   * answer tells which sessions to close.
   */
  async #open(): Promise<Roles> {
    const answer = await this.route.post<Role | Roles>(
      PATH,
      this.opening,
      PATIENCE_MS,
      { signal: undefined },
    );
    const sessions = "sessions" in answer ? answer.sessions : [answer];
    sessions.forEach(({ error, session }, slot) => {
      if (!error) {
        this.#sessions.set(slot, session);
      }
    });
    return { sessions };
  }

  /** Sends no `seen`, so each answer with a grant also has its state. */
  #await(): Promise<Roles> {
    const sessions = Array.from({ length: this.#sessions.size }, (_, slot) =>
      this.#sessions.get(slot),
    );
    return this.route.post(
      PATH,
      { op: "renew", sessions, waitMs: this.waitMs },
      this.waitMs + this.patienceMs,
    );
  }

  /** Returns a grant and the end of its right. Only its session is left then. */
  async #win(): Promise<[Role, number]> {
    for (let complete = false; ;) {
      this.#signal?.throwIfAborted();
      const sent = now();
      const opens: boolean = !complete;
      let answer: Roles;
      try {
        answer = await (opens ? this.#open() : this.#await());
      } catch (error) {
        await this.route.retry(error);
        continue;
      }
      const roles = answer.sessions.map((role, slot) => ({ ...role, slot }));
      const grants = roles.filter((role) => role.leads);
      const won = grants.find((role) => "state" in role) ?? grants.at(0);
      if (won) {
        await this.#closeOthers(won, roles);
        const until = this.rightUntil(sent, won);
        if (until - now() > this.waitMs) {
          return [won, until];
        }
      }
      complete = !won && !roles.some((role) => role.error);
      if (won || answer.crowded || (opens && !complete)) {
        await this.pause();
      }
    }
  }

  /** Renews until the work has returned, or the baton is gone. */
  async #keep(term: HeldTerm<unknown>, last: Role): Promise<void> {
    // The grant's right may have begun a whole wait ago.
    for (let waitMs = 0; !this.#leaving && term.left() > 0;) {
      if (last.yieldMs) {
        term.end(new TermEnded("handoff"));
      }
      const sent = now();
      const { session, seen } = last;
      try {
        last = await this.route.post<Role>(
          PATH,
          { op: "renew", session, seen, waitMs: waitMs || undefined },
          waitMs + this.patienceMs,
        );
      } catch (error) {
        if (this.#leaving || hasCode(error, 410)) {
          return term.end(new TermEnded("lost"));
        }
        // The right outlasts any error, and another relay may renew it.
        await this.route.moveOn(error);
        waitMs = 0;
        continue;
      }
      if (last.epoch != term.epoch) {
        return term.end(new TermEnded("lost"));
      }
      term.extend(this.rightUntil(sent, last));
      waitMs = this.waitMs;
      if (last.crowded && !last.yieldMs) {
        await this.pause();
      }
    }
  }

  /** Closes a session even if its state is refused, and returns that error. */
  async #leave(session: string, state: unknown): Promise<unknown> {
    const refused = await this.close({ session, state });
    if (refused && state != undefined) {
      await this.close({ session });
      return refused;
    }
  }

  /** Passes on the states of further slots that were granted. */
  async #closeOthers(kept?: Role, roles: Role[] = []): Promise<void> {
    const sessions = [];
    for (const [slot, session] of this.#sessions) {
      if (slot !== kept?.slot) {
        this.#sessions.delete(slot);
        if (roles[slot]?.state != undefined) {
          await this.#leave(session, roles[slot].state);
        } else {
          sessions.push(session);
        }
      }
    }
    if (sessions.length) {
      await this.close({ sessions });
    }
  }
}
