/* The ways of a page's contenders (slots.ts) to the host, all through the page's
 * own tab. A contender hears only of its own session. The page follows the group,
 * keeps the wills and checks the connection once for all of them. */
import type { ToTab } from "../host/protocol.js";
import type { Core } from "../tab/core.js";
import type { Link, Receive } from "../tab/link.js";

/* A host of 0.5.0 sends these to contenders, too. */
const FOR_PAGES = { group: undefined, view: undefined, wills: undefined };

let numbers = 0;

export class ContenderLinks {
  readonly #page: Core;
  readonly #receivers = new Map<number, Receive>();

  constructor(page: Core) {
    this.#page = page;
  }

  add(receive: Receive): Link {
    const page = this.#page;
    const contender = ++numbers;
    this.#receivers.set(contender, receive);
    queueMicrotask(() => receive({ rollCall: true }));
    return {
      get transport() {
        return page.transport;
      },
      post: (inner) => !inner.wake && page.post({ contender, inner }),
      close: () => void this.#receivers.delete(contender),
    };
  }

  /** Sees the messages from the page's host. */
  receive({ rollCall, contender, inner }: ToTab): void {
    if (rollCall) {
      // A new host knows only the page's tab.
      [...this.#receivers.values()].forEach((receive) => receive({ rollCall }));
    } else if (contender && !inner!.rollCall) {
      this.#receivers.get(contender)?.({ ...inner, ...FOR_PAGES });
    }
  }
}
