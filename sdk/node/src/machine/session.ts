// What the machines for a lock and for partitions share. Nothing in this folder
// does I/O or reads a clock: see docs/internals/server-libraries.md.

/** A baton, slot or partition in a relay's answer. */
export interface Grant {
  epoch: number;
  slot?: number;
  partition?: number;
  state?: unknown;
  stateBytes?: number;
  yieldMs?: number;
}

/** A relay's answer about one session. */
export interface Role extends Grant {
  session: string;
  error?: string;
  leads: boolean;
  leadsMs: number;
  partitions?: Grant[];
  seen: string;
  endReason?: string;
}

/** The body of a request to /v1/sessions. The driver numbers each `save`. */
export type Request = { op: string } & Record<string, unknown>;

/** What the work leaves behind. */
export interface Result {
  /** Undefined if the work left no state, or an empty one. */
  state?: unknown;
  /** The term began with a state or saved one, which the cluster may still have. */
  hadState?: boolean;
  /** The work succeeded while its term lasted. */
  finished?: boolean;
  /** It threw, exited with an error or ran too long while its term lasted. */
  failed?: boolean;
}

export type EndReason = "handoff" | "lost" | "expired" | "stopped";

/** A yield or close without a state would leave the saved state in place. */
export const mustErase = ({ state, hadState }: Result): boolean =>
  Boolean(hadState) && state == undefined;

/** One late answer may be due to a pause or an election. */
const LATE_ANSWERS = 2;

/** The durations that follow from a session's TTL, and the speed of its link. */
export class Timing {
  /** How long a renewal waits for news. */
  readonly waitMs: number;
  /** Spaces the requests that a relay doesn't let wait. */
  readonly pauseMs: number;
  #lateAnswers = 0;

  /** A session's TTL is a quarter longer than the caller's. */
  constructor(readonly ttlMs: number) {
    this.waitMs = Math.floor(ttlMs / 10);
    this.pauseMs = Math.min(this.waitMs, 1000);
  }

  /** A right counts from the request, and leaves a margin for late timers. */
  rightUntil(sent: number, { leadsMs = 0 }: Role): number {
    return sent + leadsMs - this.ttlMs / 100;
  }

  /** True if a right is long enough to begin a term. */
  isFresh(now: number, until: number): boolean {
    return until - now > this.waitMs;
  }

  /** Returns true for a late answer. A right must last for two requests. */
  noteLatency(tookMs: number): boolean {
    const isLate = tookMs > this.ttlMs / 2;
    if (isLate) {
      this.#lateAnswers++;
    } else if (tookMs < this.ttlMs / 3) {
      this.#lateAnswers = 0;
    }
    return isLate;
  }

  /** True while answers take too long to renew a right before it expires. */
  get isTooSlow(): boolean {
    return this.#lateAnswers >= LATE_ANSWERS;
  }
}
