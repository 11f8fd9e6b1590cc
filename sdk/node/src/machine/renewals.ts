// Combines the renewals of many locks into a few requests. A client has one such
// machine for the holders of each TTL, and one for the waiters.

/**
 * `requests` may be pending before renewals have to gather. News for one session
 * ends the wait of its whole list, and waiters expect news, so their lists are
 * short.
 */
const HOLDERS = { requests: 4, sessions: 1024 };
const WAITERS = { requests: 32, sessions: 64 };
const GATHER_MS = 20;

export type RenewalsEvent<Lock> =
  | { type: "add"; lock: Lock; sessions: number; answerBy: number }
  | { type: "remove"; lock: Lock }
  | { type: "settled"; sent: number; sessions: number }
  | { type: "tick" };

export type RenewalsAction<Lock> = {
  type: "send";
  locks: Lock[];
  waitMs: number;
};

export class RenewalsMachine<Lock> {
  readonly #gridMs: number;
  readonly #holders: boolean;
  readonly #limits: typeof HOLDERS;
  /** In the order of arrival. */
  readonly #queue = new Map<Lock, { sessions: number; answerBy: number }>();
  #queuedAt = 0;
  /** The earliest `answerBy` since the queue was empty. */
  #dueAt = Infinity;
  #restUntil = 0;
  #pending = 0;

  constructor(options: { waitMs: number; holders?: boolean }) {
    this.#gridMs = Math.min(options.waitMs, 1000);
    this.#holders = Boolean(options.holders);
    this.#limits = options.holders ? HOLDERS : WAITERS;
  }

  get state(): "idle" | "prompt" | "gathering" {
    if (this.#pending >= this.#limits.requests) {
      return "gathering";
    }
    return this.#pending || this.#queue.size ? "prompt" : "idle";
  }

  /** Only a `tick` sends, so the locks of one answer stay in one list. */
  get wakeAt(): number {
    if (!this.#queue.size) {
      return Infinity;
    }
    const gatherMs = this.state == "gathering" ? GATHER_MS : 0;
    const restUntil = Math.min(this.#restUntil, this.#dueAt);
    return Math.max(this.#queuedAt + gatherMs, restUntil);
  }

  step(now: number, event: RenewalsEvent<Lock>): RenewalsAction<Lock>[] {
    switch (event.type) {
      case "add":
        if (!this.#queue.size) {
          this.#queuedAt = now;
          this.#dueAt = Infinity;
        }
        this.#queue.set(event.lock, event);
        this.#dueAt = Math.min(this.#dueAt, event.answerBy);
        return [];
      case "remove":
        this.#queue.delete(event.lock);
        return [];
      case "settled":
        this.#pending--;
        if (this.#holders) {
          // Each release ends the wait of a list. Without a rest, frequent
          // releases would have all the other locks renewed continuously.
          const restMs = Math.floor(event.sessions / 2);
          this.#restUntil = Math.max(this.#restUntil, event.sent + restMs);
        }
        return [];
      case "tick": {
        const actions = [];
        const isDue = now >= this.wakeAt;
        while (isDue && this.#queue.size) {
          actions.push(this.#nextList(now));
        }
        return actions;
      }
    }
  }

  #nextList(now: number): RenewalsAction<Lock> {
    const locks = [];
    let room = this.#limits.sessions;
    let end = Infinity;
    for (const [lock, { sessions, answerBy }] of this.#queue) {
      if (locks.length && sessions > room) {
        break;
      }
      locks.push(lock);
      room -= sessions;
      end = Math.min(end, answerBy);
      this.#queue.delete(lock);
    }
    // Short lists end on a common grid, so they return together and merge.
    const isShort = room > this.#limits.sessions / 2;
    if (this.state == "gathering" && isShort) {
      end = Math.min(end, now - (now % this.#gridMs) + this.#gridMs);
    }
    this.#pending++;
    return { type: "send", locks, waitMs: Math.max(Math.ceil(end - now), 0) };
  }
}
