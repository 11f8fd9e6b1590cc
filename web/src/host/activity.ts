/* Keeps the device's activity in presence. The cluster doesn't store it, so it's
 * lost with a relay, and when the device has had no session for a moment. The
 * tabs remember it for the next host.
 *
 * A browser can have several hosts for one device, such as tabs without a
 * SharedWorker. Views come too late to keep one host from restoring its activity
 * over another host's later one, so hosts also announce theirs on a channel. */
import { isSameStream } from "../wire/wire.js";
import type { Host } from "./host.js";
import type { KnownActivity } from "./protocol.js";

/* After a new session, a view may show the loss so much later. */
const SETTLE_MS = 5_000;
/* Activities in quick succession have times that are slightly ahead of the clock. */
const AHEAD_MS = 1_000;

interface Announcement extends KnownActivity {
  /** The sender's cluster. */
  stream?: Uint8Array;
}

/** A time in the future is from before the clock was set back. */
function isEarlier(a: KnownActivity, b: KnownActivity): boolean {
  const isAhead = ({ since }: KnownActivity) => since > Date.now() + AHEAD_MS;
  return isAhead(a) == isAhead(b) ? a.since < b.since : isAhead(a);
}

export class Activity {
  readonly #host: Host;
  #known?: KnownActivity;
  /** A tab has brought it from its last host, and another may bring a later one. */
  #isInherited = true;
  /** A tab of this host has set it. Else another connection may know better. */
  #isOwn = false;
  /** No view has shown it since it was sent. */
  #isPending = false;
  /**
   * Until then, a relay may still apply it, even if a view has shown the same text
   * from another host.
   */
  #mayArriveUntil = 0;
  #sessionAt = -Infinity;
  #requestId = -1;
  /** The last request named a tab that got no session. */
  #wasRefused = false;
  #otherHosts?: BroadcastChannel;
  /** Of the last welcome. */
  #stream?: Uint8Array;

  constructor(host: Host) {
    this.#host = host;
  }

  get known(): KnownActivity | undefined {
    return this.#known;
  }

  get #text(): string | undefined {
    return this.#known?.text;
  }

  /** A tab sends this activity to the relay. */
  set(text: string): void {
    this.#isOwn = this.#isPending = true;
    this.#change(text);
    this.#announce();
  }

  /** A tab asks for a session. It knows this activity from its last host. */
  onOpen(known?: KnownActivity): void {
    const old = this.#known;
    if (known && this.#isInherited && known.since > (old?.since ?? 0)) {
      this.#remember(known);
      if (old && old.text != known.text && this.#host.connection.isOpen) {
        this.#send(false);
      }
    }
  }

  /** Not with the hello, which may turn out to be another user's. */
  onWelcome(): void {
    this.#sessionAt = performance.now();
    this.#listen();
    if (this.#isOwn || this.#text) {
      // A tab with another host may have set a later one meanwhile.
      const isLast = this.#isPending || this.#host.hasAllTabs;
      this.#send(!(this.#isOwn && isLast));
    }
  }

  /** The relay has answered a tab's open. */
  onSession(): void {
    this.#sessionAt = performance.now();
    if (this.#wasRefused) {
      this.#send(!this.#isPending);
    } else if (this.#text && !this.#shown) {
      this.#isPending = false;
      this.onView();
    }
  }

  onRefusal(requestId?: number): void {
    this.#wasRefused ||= requestId == this.#requestId;
  }

  onView(): void {
    const shown = this.#shown;
    if (shown == undefined || shown == (this.#text ?? "")) {
      this.#isPending = false;
    } else if (!this.#isPending) {
      const { pages, hasAllTabs } = this.#host;
      const isFresh =
        pages.some((tab) => tab.isOpening) ||
        performance.now() < this.#sessionAt + SETTLE_MS;
      if (!shown && (isFresh || hasAllTabs)) {
        this.#send(false);
      } else if (shown || pages.some((tab) => tab.session)) {
        // Without a session of ours, an empty activity may just have ended.
        this.#isOwn = false;
        this.#change(shown, true);
      }
    }
  }

  stop(): void {
    this.#otherHosts?.close();
    this.#otherHosts = undefined;
  }

  #listen(): void {
    this.stop();
    // In Node.js, each client is a device of its own.
    if (globalThis.location && globalThis.BroadcastChannel) {
      const { stream, namespace, group, device } =
        this.#host.connection.welcome!;
      const owner = JSON.stringify([namespace, group, device]);
      this.#stream = stream;
      this.#otherHosts = new BroadcastChannel(`baton-activity ${owner}`);
      this.#otherHosts.onmessage = ({ data }) => this.#hear(data);
    }
  }

  #announce(): void {
    this.#otherHosts?.postMessage({ ...this.#known, stream: this.#stream });
  }

  /** Another host has sent this activity to its relay. */
  #hear({ stream, ...theirs }: Announcement): void {
    // An older relay doesn't name its cluster, which may be the same.
    if (
      stream?.length &&
      this.#stream?.length &&
      !isSameStream(stream, this.#stream)
    ) {
      return;
    }
    const ours = this.#known;
    if (!ours || ours.isSeen || isEarlier(ours, theirs)) {
      const mayArriveLater =
        (this.#isPending || performance.now() < this.#mayArriveUntil) &&
        ours?.text != theirs.text;
      this.#isOwn = this.#isInherited = this.#isPending = false;
      this.#remember(theirs);
      if (mayArriveLater) {
        const until = this.#mayArriveUntil;
        this.#send(false);
        this.#mayArriveUntil = until; // else hosts would repeat each other forever
      }
    } else if (isEarlier(theirs, ours)) {
      this.#announce(); // that host then sends ours
    }
  }

  /** undefined: the device has no session. */
  get #shown(): string | undefined {
    return this.#host.ownView && (this.#host.ownView.activity ?? "");
  }

  #change(text: string, isSeen = false): void {
    this.#isInherited = false;
    // The wall clock may have been set back.
    const since = Math.max(Date.now(), (this.#known?.since ?? 0) + 1);
    this.#remember({ text, since, isSeen });
  }

  #remember(activity: KnownActivity): void {
    this.#known = activity;
    this.#host.postToAll({ activity });
  }

  #send(mayBeOld: boolean): void {
    const activity_seen = mayBeOld || this.#known?.isSeen;
    const { pages, connection } = this.#host;
    const tab = pages.find(({ open, ended }) => open && !ended)?.number;
    if (tab) {
      this.#isPending = !activity_seen;
      this.#wasRefused = false;
      this.#requestId = ++connection.ids;
      connection.send({
        id: this.#requestId,
        update: {
          tab,
          set_activity: true,
          activity: this.#text,
          activity_seen,
        },
      });
      if (!activity_seen) {
        this.#mayArriveUntil = performance.now() + SETTLE_MS;
        this.#announce();
      }
    }
  }
}
