/* Keeps the device's activity in presence. The cluster doesn't store it, so it's
 * lost with a relay, and when the device has had no session for a moment. The
 * tabs remember it for the next host. */
import type { Host } from "./host.js";

/* After a new session, a view may show the loss so much later. */
const SETTLE_MS = 5_000;

export class Activity {
  readonly #host: Host;
  #text?: string;
  /** A tab of this host has set it. Else another connection may know better. */
  #isOwn = false;
  /** No view has shown it since it was sent. */
  #isPending = false;
  #sessionAt = -Infinity;

  constructor(host: Host) {
    this.#host = host;
  }

  get text(): string | undefined {
    return this.#text;
  }

  /** A tab sends this activity to the relay. */
  set(text: string): void {
    this.#isOwn = this.#isPending = true;
    this.#change(text);
  }

  /** A tab asks for a session. It knows this activity from its last host. */
  onOpen(text?: string): void {
    this.#text ??= text;
  }

  /** Not with the hello, which may turn out to be another user's. */
  onWelcome(): void {
    this.#sessionAt = performance.now();
    if (this.#isOwn || this.#text) {
      this.#send(!this.#isOwn);
    }
  }

  /** The relay has answered a tab's open. */
  onSession(): void {
    this.#sessionAt = performance.now();
    if (this.#text && !this.#shown) {
      this.#isPending = false;
      this.onView();
    }
  }

  onView(): void {
    const shown = this.#shown;
    if (shown == undefined || shown == (this.#text ?? "")) {
      this.#isPending = false;
    } else if (!this.#isPending) {
      const isFresh =
        this.#host.pages.some((tab) => tab.isOpening) ||
        performance.now() < this.#sessionAt + SETTLE_MS;
      if (!shown && (isFresh || this.#host.hasAllTabs)) {
        this.#send(false);
      } else {
        this.#isOwn = false;
        this.#change(shown);
      }
    }
  }

  /** undefined: the device has no session. */
  get #shown(): string | undefined {
    return this.#host.ownView && (this.#host.ownView.activity ?? "");
  }

  #change(activity: string): void {
    if (activity != this.#text) {
      this.#text = activity;
      this.#host.postToAll({ activity });
    }
  }

  #send(activity_seen: boolean): void {
    const { pages, connection } = this.#host;
    const tab = pages.find(({ open, ended }) => open && !ended)?.number;
    if (tab) {
      this.#isPending = !activity_seen;
      connection.send({
        id: ++connection.ids,
        update: {
          tab,
          set_activity: true,
          activity: this.#text,
          activity_seen,
        },
      });
    }
  }
}
