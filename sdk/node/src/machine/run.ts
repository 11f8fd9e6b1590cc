// One call of `once`. The relay decides whether the key is due, and keeps the
// records. The job's lock is a LockMachine, which the driver runs for this one.
import type { LockOutcome } from "./lock.js";

/** A caller that may skip asks about its key at these intervals while it waits. */
const POLL_MS = { first: 50, longest: 1000 };
/** A run's end is retried for so many of the client's timeouts, even without a right. */
const FINISH_TIMEOUTS = 6;

export type RunState =
  | "asking"
  | "pausing"
  | "locking"
  | "beginning"
  | "running"
  | "finishing"
  | "unlocking"
  | "done";

/** How the work ended. `interrupted`: it returned after it was told to stop. */
export type WorkEnd = "succeeded" | "threw" | "interrupted" | "overran";

export type RunOutcome =
  // This caller ran the work.
  | WorkEnd
  | "unrecorded"
  // The key's status left nothing to run.
  | "finished"
  | "failed"
  | "running"
  // The call ended before the work.
  | "held"
  | "unavailable"
  | "refused"
  | "cancelled";

export interface RunOptions {
  relays: number;
  timeoutMs: number;
  waitUntil?: number;
  retryUntil?: number;
  skip?: boolean;
  skipBusy?: boolean;
  /** Interrupted work is a failed attempt. */
  safe?: boolean;
}

/** A relay's answer to `begin`. The answer to `finish` is empty. */
export interface JobAnswer {
  status?: "finished" | "failed" | "running" | "due" | "begun";
  retryMs?: number;
  busy?: boolean;
  warnings?: { code: string; message: string }[];
}

export type RunFailure = "retry" | "stale" | "refused";

export type RunEvent =
  | { type: "start" | "tick" | "stop" | "locked" | "ended" }
  | ({ type: "answered" } & JobAnswer)
  | { type: "failed"; failure: RunFailure; holds?: boolean }
  | { type: "returned"; how: WorkEnd }
  | { type: "unlocked"; outcome: LockOutcome };

export type RunAction =
  | { type: "ask" | "begin" | "work" | "unlock" | "report" }
  | { type: "lock"; waitUntil: number }
  | { type: "finish"; how: WorkEnd }
  | { type: "warn"; code: string; message?: string }
  | { type: "done"; outcome: RunOutcome };

export class RunMachine {
  state: RunState = "asking";
  /** When the machine needs a `tick`. */
  wakeAt = Infinity;
  readonly #options: RunOptions;
  readonly #warned = new Set<string>();
  /** The time spent in backoff, which doesn't count against the wait's limit. */
  #pausedMs = 0;
  /** Requests in a row without an answer. */
  #failures = 0;
  /** Terms that were lost before their attempt was recorded. */
  #falseStarts = 0;
  #pollMs = 0;
  /** The wait for the lock has reached its limit. */
  #wasHeld = false;
  #how: WorkEnd = "succeeded";
  #finishUntil = 0;
  /** Without an outcome, the machine asks again after the unlock. */
  #outcome?: RunOutcome;
  #now = 0;
  #actions: RunAction[] = [];

  constructor(options: RunOptions) {
    this.#options = options;
  }

  step(now: number, event: RunEvent): RunAction[] {
    this.#now = now;
    this.#actions = [];
    switch (event.type) {
      case "start":
        this.#enter("asking", { type: "ask" });
        break;
      case "tick":
        if (now >= this.wakeAt) {
          const state = this.state == "locking" ? "locking" : "asking";
          this.#enter(state, { type: "ask" });
        }
        break;
      case "answered":
        this.#onAnswer(event);
        break;
      case "failed":
        this.#onFailure(event.failure, event.holds);
        break;
      case "locked":
        if (this.state == "locking") {
          this.#enter("beginning", { type: "begin" });
        }
        break;
      case "ended":
        if (this.state == "beginning") {
          this.#startOver();
        }
        break;
      case "returned":
        if (this.state == "running") {
          this.#onReturn(event.how);
        }
        break;
      case "unlocked":
        this.#onUnlocked(event.outcome);
        break;
      case "stop":
        this.#onStop();
    }
    return this.#actions;
  }

  #onAnswer(answer: JobAnswer): void {
    const outcome = this.#outcomeOf(answer);
    this.#failures = 0;
    answer.warnings?.forEach(({ code, message }) => this.#warn(code, message));
    switch (this.state) {
      case "asking":
        return outcome ? this.#done(outcome) : this.#contend(answer.retryMs);
      case "locking":
        return outcome ? this.#unlock(outcome) : this.#schedulePoll();
      case "beginning":
        return answer.status == "begun"
          ? this.#enter("running", { type: "work" })
          : this.#unlock(outcome);
      case "finishing":
        return this.#unlock(this.#how);
    }
  }

  /** Returns an outcome if this caller has nothing to run or to wait for. */
  #outcomeOf({ status, busy }: JobAnswer): RunOutcome | undefined {
    const { skip, skipBusy } = this.#options;
    if (status == "finished" || status == "failed") {
      return status;
    }
    const skips = status == "running" ? skip || skipBusy : busy && skipBusy;
    return skips ? "running" : undefined;
  }

  #contend(retryMs?: number): void {
    const { waitUntil: limit = Infinity, skip, skipBusy } = this.#options;
    if (retryMs) {
      this.state = "pausing";
      this.wakeAt = this.#now + retryMs;
      this.#pausedMs += retryMs;
      this.#wasHeld = false;
    } else if (this.#wasHeld) {
      this.#done("held");
    } else {
      const waitUntil = limit + this.#pausedMs;
      this.#enter("locking", { type: "lock", waitUntil });
      // Replicas that start together all find the key due. A poll ends the wait
      // of the losers once the winner has begun.
      if (skip || skipBusy) {
        this.#pollMs = POLL_MS.first;
        this.#schedulePoll();
      }
    }
  }

  #schedulePoll(): void {
    this.wakeAt = this.#now + this.#pollMs;
    this.#pollMs = Math.min(2 * this.#pollMs, POLL_MS.longest);
  }

  #onFailure(failure: RunFailure, holds?: boolean): void {
    const mayRetry = failure == "retry";
    switch (this.state) {
      case "asking":
        return mayRetry ? this.#askAgain() : this.#done("refused");
      case "locking":
        if (!mayRetry) {
          this.#actions.push({ type: "report" });
        }
        return this.#schedulePoll();
      case "beginning":
        // The attempt may be recorded, so the wait's limit no longer applies.
        if (mayRetry) {
          return this.#enter("beginning", { type: "begin" });
        }
        return failure == "stale" ? this.#startOver() : this.#unlock("refused");
      case "finishing":
        return mayRetry && (holds || this.#now < this.#finishUntil)
          ? this.#enter("finishing", { type: "finish", how: this.#how })
          : this.#leaveUnrecorded();
    }
  }

  /** However short the wait is, each relay gets an attempt, as for a lock. */
  #givesUp(attempts: number): boolean {
    const { relays, waitUntil = Infinity, retryUntil } = this.#options;
    const limit = (retryUntil ?? waitUntil) + this.#pausedMs;
    return attempts > relays && this.#now >= limit;
  }

  #startOver(): void {
    this.#unlock(
      this.#givesUp(++this.#falseStarts) ? "unavailable" : undefined,
    );
  }

  #askAgain(): void {
    if (this.#givesUp(++this.#failures)) {
      this.#done("unavailable");
    } else {
      this.#enter("asking", { type: "ask" });
    }
  }

  #onReturn(how: WorkEnd): void {
    if (how == "interrupted" && !this.#options.safe) {
      this.#warn("interrupted");
      how = "succeeded";
    }
    this.#how = how;
    this.#finishUntil = this.#now + FINISH_TIMEOUTS * this.#options.timeoutMs;
    this.#enter("finishing", { type: "finish", how });
  }

  /** The work's own failure matters more to the caller than a missing record. */
  #leaveUnrecorded(): void {
    if (this.#how == "succeeded") {
      this.#unlock("unrecorded");
    } else {
      this.#actions.push({ type: "report" });
      this.#unlock(this.#how);
    }
  }

  #onUnlocked(lock: LockOutcome): void {
    if (lock == "unavailable" || lock == "refused" || lock == "cancelled") {
      this.#outcome ??= lock;
    }
    if (this.#outcome) {
      this.#done(this.#outcome);
    } else {
      // Even after `held`: the holder may just have finished this key.
      this.#wasHeld = lock == "held";
      this.#enter("asking", { type: "ask" });
    }
  }

  /** Nothing cancels `finish`, because the key would run again without it. */
  #onStop(): void {
    if (this.state == "asking" || this.state == "pausing") {
      this.#done("cancelled");
    } else if (this.state == "locking" || this.state == "beginning") {
      this.#unlock("cancelled");
    } else if (this.state == "unlocking") {
      this.#outcome ??= "cancelled";
    }
  }

  #warn(code: string, message?: string): void {
    if (!this.#warned.has(code)) {
      this.#warned.add(code);
      this.#actions.push({ type: "warn", code, message });
    }
  }

  #unlock(outcome?: RunOutcome): void {
    this.#outcome = outcome;
    this.#enter("unlocking", { type: "unlock" });
  }

  #done(outcome: RunOutcome): void {
    this.#enter("done", { type: "done", outcome });
  }

  #enter(state: RunState, action: RunAction): void {
    this.state = state;
    this.wakeAt = Infinity;
    this.#actions.push(action);
  }
}
