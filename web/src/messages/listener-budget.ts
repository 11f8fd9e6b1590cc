/* Keeps slow listeners and request handlers from delaying pings.
 *
 * A ping may lie behind many messages, in a socket or in the port of a worker. So
 * listeners that have kept the page busy must pause. Meanwhile the tab moves those
 * messages into its inbox, which takes little time, and answers the ping. */
import { nextTask } from "../tab/task.js";

/* Also the longest pause. */
const BUDGET_MS = 100;
/* With so many waiting, slow listeners get no pause. */
const BACKLOG_MAX = 10_000;

export class ListenerBudget {
  isSpent = false;
  readonly #waiting: () => number;
  readonly #resume: () => void;
  /** The listeners' time, less the time between their calls. */
  #busy_ms = 0;
  #endedAt = 0;

  /** `waiting` counts the messages and requests that the app has yet to get. */
  constructor(waiting: () => number, resume: () => void) {
    this.#waiting = waiting;
    this.#resume = resume;
  }

  get mustPause(): boolean {
    return this.isSpent && this.#waiting() < BACKLOG_MAX;
  }

  /** Listeners have run since that time. */
  charge(beganAt: number): void {
    const before = Math.max(this.#busy_ms - (beganAt - this.#endedAt), 0);
    this.#endedAt = performance.now();
    this.#busy_ms = before + this.#endedAt - beganAt;
    if (this.#busy_ms > BUDGET_MS && !this.isSpent) {
      void this.#pause();
    }
  }

  /** Lasts until no more messages arrive. */
  async #pause(): Promise<void> {
    const end = this.#endedAt + BUDGET_MS;
    let before;
    this.isSpent = true;
    do {
      before = this.#waiting();
      await nextTask();
    } while (this.#waiting() > before && performance.now() < end);
    this.isSpent = false;
    this.#busy_ms = 0;
    this.#resume();
  }
}
