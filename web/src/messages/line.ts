/* A tab's messages until the relay has answered them, in the order of send().
 *
 * Once a message is lost or can't leave, the host passes none of the tab's to
 * the relay until one is marked as `first`. So a new message can't overtake one
 * that waits, even if the tab hasn't heard of the failure yet. Messages for the
 * host's own tabs arrive meanwhile.
 *
 * Each message gets a writer and a sequence, so that the cluster and receivers
 * can drop an attempt that a relay has held for too long. */
import { backendError } from "./backend.js";
import type { Core } from "../tab/part.js";
import { CLOSED, WAITING_MAX } from "../tab/requests.js";
import {
  AWAY,
  CONFLICT,
  KEPT,
  LIMIT,
  LOST,
  TO_BACKEND,
  UNAVAILABLE,
  UNKNOWN,
  WRITERS,
  type RelayFrame,
  type TabSend,
} from "../wire/wire.js";

/* Kept and direct messages overtake each other, and so do the three levels of
 * urgency. Each of these six kinds has a writer. */
const URGENCIES = 3;
const SENT = "RelayFrame sent21\nsent revision";

interface Place {
  send: TabSend;
  /** The attempt whose answer counts. Absent: it waits for a session. */
  attempt?: TabSend;
  /** An attempt's answer was lost. */
  lost?: boolean;
  end(status: number, message?: string, raw?: Uint8Array): void;
}

export class Line {
  readonly #core: Core;
  readonly #places = new Set<Place>();
  /** The first of its writers, of 48 bits. */
  readonly #writer = crypto
    .getRandomValues(new Uint8Array(6))
    .reduce((all, byte) => all * 256 + byte);
  #sequence = 0;
  /** The revisions of the last kept message, and of the last `far` one. */
  #after = 0;
  #far = 0;

  constructor(core: Core) {
    this.#core = core;
    // Later, because messages that were lost just now are about to wait.
    const refuse = (state?: string) =>
      state == "closed" && setTimeout(() => this.#resume(), 0);
    core.on("session", () => this.#resume());
    core.on("status", ({ state }) => refuse(state));
    core.on("status", ({ state, stale }) => {
      // No session comes while the cluster is away, but early copies need none.
      const kept = this.waiting.every(({ send }) => send.keep && !send.epoch);
      if (state == "online" && stale && kept && this.#knows(WRITERS)) {
        this.#resume();
      }
    });
    core.on("host", ({ status }) => refuse(status?.state));
    core.closed.addEventListener("abort", () =>
      this.waiting.forEach((place) => place.end(UNAVAILABLE, CLOSED)),
    );
  }

  get waiting(): Place[] {
    return [...this.#places].filter(({ attempt }) => !attempt);
  }

  /** A tab learns the relay's features only with a session, so not in an outage. */
  #knows(feature: number): boolean {
    const { features, session } = this.#core;
    return !(features || session) || !!(features & feature);
  }

  get #head(): Place | undefined {
    return this.#places.values().next().value;
  }

  /** A message that was encrypted for no user must not reach the relay. */
  #isFirst(place: Place): boolean {
    const { cipher, user } = this.#core;
    return place == this.#head && !(cipher && !user);
  }

  send(send: TabSend): Promise<void> {
    return new Promise((resolve, reject) => {
      const place: Place = {
        send: this.#stamp(send),
        end: (status, message = "", raw) => {
          const core = this.#core;
          this.#places.delete(place);
          if (!status) {
            resolve();
          } else if (send.target == TO_BACKEND) {
            reject(backendError(core, { status, message, raw }, place.lost));
          } else {
            reject(core.tools.failure(status, message));
          }
        },
      };
      this.#places.add(place);
      this.#post(place);
    });
  }

  #stamp(send: TabSend): TabSend {
    const { keep, urgency = 0, epoch } = send;
    // A leader's message reaches the host's tabs through the relay. Until they
    // have it, later ones must take that way, too.
    const far =
      keep &&
      (!!epoch ||
        (this.#core.cursor?.revision ?? 0) < this.#far ||
        [...this.#places].some((place) => place.send.far));
    const writer = this.#writer + 1 + urgency + (keep ? URGENCIES : 0);
    return { ...send, far, writer, sequence: ++this.#sequence };
  }

  #confirmed({ far }: TabSend, raw: Uint8Array): void {
    const { decode, tables } = this.#core.tools;
    const { sent } = decode(tables(SENT), "RelayFrame", raw) as {
      sent?: { revision: number };
    };
    this.#after = sent?.revision || this.#after;
    this.#far = (far && sent?.revision) || this.#far;
  }

  /** The host refuses all behind a waiting one, so their answers don't count. */
  #resume(): void {
    if (this.#head && !this.#head.attempt) {
      [...this.#places].forEach((place) => this.#post(place));
    }
  }

  #post(place: Place): void {
    const send = {
      ...place.send,
      first: this.#isFirst(place),
      after: this.#after,
    };
    place.attempt = send;
    void this.#core
      .once({ send })
      .then((answer) => place.attempt == send && this.#hear(place, answer));
  }

  #hear(place: Place, { status = 0, message, raw }: RelayFrame): void {
    const { keep, first, target } = place.attempt!;
    if (keep && raw) {
      this.#confirmed(place.send, raw);
    }
    // The cluster keeps a message once, however often it's sent, and the
    // backend can recognize its id.
    const repeatable = target == TO_BACKEND || (keep && this.#knows(KEPT));
    place.lost ||= status == LOST;
    // CONFLICT: the cluster refused an earlier attempt, whose answer was lost,
    // and has gone on to later messages. An early copy may have arrived.
    if (status == CONFLICT || (status == LOST && !repeatable)) {
      const text = "the connection was lost: the request may have taken effect";
      place.end(UNKNOWN, text);
    } else if (status >= 0) {
      place.end(status, message, raw);
      if (target == TO_BACKEND && this.#core.session) {
        this.#resume(); // a new session may have come during the backend's work
      }
    } else if (this.#core.closed.aborted) {
      place.end(UNAVAILABLE, CLOSED);
    } else if (this.waiting.length >= WAITING_MAX) {
      place.end(LIMIT, `${WAITING_MAX} requests wait for a connection already`);
    } else {
      place.attempt = undefined;
      if (status == AWAY && !first && this.#isFirst(place)) {
        this.#resume(); // perhaps it was refused only for not being the first
      }
    }
  }
}
