/* A tab's messages until the relay has answered them, in the order of send().
 *
 * Once a message is lost or can't leave, the host passes none of the tab's to
 * the relay until one is marked as `first`. So a new message can't overtake one
 * that waits, even if the tab hasn't heard of the failure yet. Messages for the
 * host's own tabs arrive meanwhile. */
import type { Core } from "./part.js";
import { CLOSED, WAITING_MAX } from "./requests.js";
import {
  AWAY,
  KEPT,
  LIMIT,
  LOST,
  UNAVAILABLE,
  UNKNOWN,
  type RelayFrame,
  type TabSend,
} from "./wire.js";

interface Place {
  send: TabSend;
  /** The attempt whose answer counts. Absent: it waits for a session. */
  attempt?: TabSend;
  end(status: number, message?: string): void;
}

export class Line {
  readonly #core: Core;
  readonly #places = new Set<Place>();

  constructor(core: Core) {
    this.#core = core;
    // Later, because messages that were lost just now are about to wait.
    const refuse = (state?: string) =>
      state == "closed" && setTimeout(() => this.#resume(), 0);
    core.on("session", () => this.#resume());
    core.on("status", ({ state }) => refuse(state));
    core.on("host", ({ status }) => refuse(status?.state));
    core.closed.addEventListener("abort", () =>
      this.waiting.forEach((place) => place.end(UNAVAILABLE, CLOSED)),
    );
  }

  get waiting(): Place[] {
    return [...this.#places].filter(({ attempt }) => !attempt);
  }

  get #head(): Place | undefined {
    return this.#places.values().next().value;
  }

  send(send: TabSend): Promise<void> {
    return new Promise((resolve, reject) => {
      const place: Place = {
        send,
        end: (status, message = "") => {
          this.#places.delete(place);
          if (status) {
            reject(this.#core.tools.failure(status, message));
          } else {
            resolve();
          }
        },
      };
      this.#places.add(place);
      this.#post(place);
    });
  }

  /** The host refuses all behind a waiting one, so their answers don't count. */
  #resume(): void {
    if (this.#head && !this.#head.attempt) {
      [...this.#places].forEach((place) => this.#post(place));
    }
  }

  #post(place: Place): void {
    const send = { ...place.send, first: place == this.#head };
    place.attempt = send;
    void this.#core
      .once({ send })
      .then((answer) => place.attempt == send && this.#hear(place, answer));
  }

  #hear(place: Place, { status = 0, message }: RelayFrame): void {
    const { keep, first } = place.attempt!;
    // The cluster keeps a message once, however often it's sent.
    const repeatable = keep && this.#core.features & KEPT;
    if (status >= 0) {
      place.end(status, message);
    } else if (status == LOST && !repeatable) {
      const text = "the connection was lost: the request may have taken effect";
      place.end(UNKNOWN, text);
    } else if (this.#core.closed.aborted) {
      place.end(UNAVAILABLE, CLOSED);
    } else if (this.waiting.length >= WAITING_MAX) {
      place.end(LIMIT, `${WAITING_MAX} requests wait for a connection already`);
    } else {
      place.attempt = undefined;
      if (status == AWAY && !first && place == this.#head) {
        this.#resume(); // perhaps it was refused only for not being the first
      }
    }
  }
}
