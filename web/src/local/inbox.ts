/* The messages and requests that have reached this tab. They wait here while the
 * app's listeners have used up their budget, so that a burst can't keep the tab
 * from renewing its terms. */
import { parseJson } from "../bytes.js";
import { ListenerBudget } from "../messages/listener-budget.js";
import type { Message } from "../types.js";
import type { Mail } from "./protocol.js";

export const withData = (message: Mail["message"]): Message => ({
  ...message,
  get data() {
    return parseJson(message.bytes);
  },
});

interface Owner {
  /** False: the mail has to wait until the next drain(). */
  canTake(mail: Mail): boolean;
  /** Runs the app's listeners or its handler. */
  take(mail: Mail, from: string): void;
}

export class Inbox {
  readonly #owner: Owner;
  #waiting: [Mail, string][] = [];
  readonly #budget = new ListenerBudget(
    () => this.#waiting.length,
    () => this.drain(),
  );

  constructor(owner: Owner) {
    this.#owner = owner;
  }

  add(mail: Mail, from: string): void {
    this.#waiting.push([mail, from]);
    this.drain();
  }

  drain(): void {
    while (this.#canGoOn) {
      const beganAt = performance.now();
      this.#owner.take(...this.#waiting.shift()!);
      this.#budget.charge(beganAt);
    }
  }

  get #canGoOn(): boolean {
    const [next] = this.#waiting;
    return !!next && !this.#budget.mustPause && this.#owner.canTake(next[0]);
  }

  /** The tab leaves the table, so the senders will ask its successor. */
  dropRequests(): void {
    this.#waiting = this.#waiting.filter(([{ isRequest }]) => !isRequest);
  }
}
