/* The rights of one tab of a tunnel: the page's own, or a contender for a role.
 * rights.ts tells the story, and passes on the messages about that tab. */
import * as F from "./fields.js";
import type { Message } from "./message.js";
import type { Scope, Term } from "./types.js";

/** By enum Level, less one. */
export const SCOPES: Scope[] = ["device", "user"];
/* For a late timer; the page stops as much earlier. */
const LEEWAY_MS = 100;
/* An echo that is forgotten only shortens a right. */
const ECHOES_MAX = 64;

class Right {
  epoch = 0;
  until = 0;
  /** Pings prolong it. */
  renews = false;
  /** The page has no work for this scope, so the baton may move at any time. */
  idle = false;
  /** Until `id` is answered, grants of that epoch, or all, are outdated. */
  given?: { id: number; epoch?: number };

  end(): void {
    this.epoch = this.until = 0;
    this.renews = false;
  }
}

export class TabRights {
  readonly #clock: () => number;
  readonly #of = { device: new Right(), user: new Right() };
  #observer = false;
  #session = 0;
  /** For good: a page that returns opens another tunnel. */
  #left = false;
  /** Rights start here: the relay has heard the tab no earlier. */
  #heard: number;
  /** When the tab first asked for its next session. */
  #opened?: number;
  #uncounted: { n: number; at: number }[] = [];

  constructor(clock: () => number, connected: number) {
    this.#clock = clock;
    this.#heard = connected;
  }

  term(scope: Scope, device: string): Term | undefined {
    const { epoch, until } = this.#of[scope];
    const right = until - LEEWAY_MS - this.#clock();
    return epoch && right > 0 ? { epoch, device, right } : undefined;
  }

  #each(act: (right: Right, scope: Scope) => void): void {
    SCOPES.forEach((scope) => act(this.#of[scope], scope));
  }

  #rightIn(message: Message): Right | undefined {
    return this.#of[SCOPES[message.number(F.ABOUT.level) - 1]];
  }

  // --- from the page ---

  #rests(right: Right): boolean {
    return right.idle || this.#observer || this.#left;
  }

  #endResting(): void {
    this.#each((right) => this.#rests(right) && right.end());
  }

  /** The tunnel's echo number `n` names this tab. */
  echo(n: number): void {
    this.#uncounted.push({ n, at: this.#clock() });
    this.#uncounted = this.#uncounted.slice(-ECHOES_MAX);
  }

  leave(): void {
    this.#left = true;
    this.#endResting();
  }

  open(open: Message): void {
    this.#session ||= open.long(F.OPEN.session);
    this.#opened ??= this.#clock();
    this.#observer = !!(
      open.number(F.OPEN.observer) || open.number(F.OPEN.idle)
    );
    this.#each((right, scope) => {
      right.renews = false;
      right.idle = !!open.number(F.OPEN[scope]);
    });
    this.#endResting();
  }

  update(update: Message): void {
    if (update.number(F.UPDATE.setObserver)) {
      this.#observer = !!update.number(F.UPDATE.observer);
    }
    if (update.number(F.UPDATE.setIdle)) {
      this.#each((one, scope) => (one.idle = !!update.number(F.UPDATE[scope])));
    }
    this.#endResting();
  }

  give(message: Message, id: number): void {
    const right = this.#rightIn(message);
    if (right) {
      right.end();
      const epoch = right.given ? undefined : message.long(F.ABOUT.epoch);
      right.given = { id, epoch };
    }
    if (right == this.#of.device) {
      this.#of.user.end();
      this.#of.user.given = { id };
    }
  }

  // --- from the relay ---

  answered(re: number): void {
    this.#each((right) => {
      if (re == right.given?.id) {
        right.given = undefined;
      }
    });
  }

  ping(ping: Message): void {
    const until = this.#count(ping, F.PING);
    this.#each((right) => {
      if (right.renews) {
        right.until = Math.max(right.until, until);
      }
    });
  }

  /** Returns the end of the right in a ping or grant. */
  #count(message: Message, fields: typeof F.PING): number {
    const counted = message.number(fields.echoes);
    while (this.#uncounted.length && this.#uncounted[0].n <= counted) {
      this.#heard = Math.max(this.#heard, this.#uncounted.shift()!.at);
    }
    return this.#heard + message.number(fields.right);
  }

  state(state: Message): void {
    const session = state.long(F.STATE.session);
    const same = session == this.#session;
    if (!same) {
      this.#session = session;
      this.#heard = Math.max(this.#heard, this.#opened ?? 0);
      this.#opened = undefined;
    }
    if (!same || !session) {
      this.#each((right) => right.end());
    }
  }

  grant(grant: Message): void {
    const right = this.#rightIn(grant);
    const epoch = grant.long(F.ABOUT.epoch);
    const until = this.#count(grant, F.GRANT);
    if (!right || (right.given && (right.given.epoch ?? epoch) == epoch)) {
      return;
    }
    if (this.#rests(right) || grant.number(F.GRANT.idle)) {
      right.end();
    } else {
      right.until = Math.max(until, epoch == right.epoch ? right.until : 0);
      right.epoch = epoch;
      right.renews = true;
    }
  }

  revoke(revoke: Message): void {
    const right = this.#rightIn(revoke);
    if (right?.epoch == revoke.long(F.ABOUT.epoch)) {
      const deadline = this.#clock() + revoke.number(F.REVOKE.deadline);
      right.until = Math.min(right.until, deadline);
      right.renews = false;
    }
  }
}
