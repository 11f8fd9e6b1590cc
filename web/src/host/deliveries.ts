/* Gives the relay's messages to the host's tabs. The connection has one position
 * in the kept messages, and each tab has its own. A tab that opens behind the
 * connection's position has missed messages, and gets a gap. */
import {
  isSameStream,
  type Cursor,
  type Delivery,
  type Kept,
} from "../wire/wire.js";
import type { Host } from "./host.js";
import type { HostTab } from "./protocol.js";

export class Deliveries {
  readonly #host: Host;
  /** The relay's last position, for tabs that have none. */
  #position?: Cursor;
  /** A tab whose cursor is before this revision has missed kept messages. */
  #passed = 0;
  /** The same, counting only the messages of this connection and stream. */
  #passedHere = 0;
  /** The relay hasn't yet sent all that was kept before the hello. */
  #isResuming = false;

  constructor(host: Host) {
    this.#host = host;
  }

  /** Returns the cursor for a hello: the oldest. Tabs drop what they have seen. */
  resume(): Cursor {
    const [oldest = { revision: 0 }] = this.#host.pages
      .flatMap(({ open, cursor }) => (open && cursor) ?? [])
      .sort((a, b) => a.revision - b.revision);
    this.#passed = oldest.revision;
    this.#passedHere = 0;
    this.#isResuming = true;
    return oldest;
  }

  forget(): void {
    this.#position = undefined;
  }

  /** The tab is about to open with this cursor. */
  admit(tab: HostTab, cursor?: Cursor): void {
    const position = this.#position;
    tab.cursor = cursor ?? position;
    if (!cursor) {
      tab.port.postMessage({ cursor: position });
    } else if (this.#host.connection.isOpen && !tab.open) {
      if (position?.stream && !isSameStream(cursor.stream, position.stream)) {
        tab.port.postMessage({ cursor: position, gap: true });
      } else if (cursor.revision < this.#passed) {
        tab.port.postMessage({ gap: true });
      }
    }
  }

  /** Tabs that open from now on don't get the kept message with that revision. */
  pass(revision: number): void {
    this.#passed = Math.max(this.#passed, revision);
    this.#passedHere = Math.max(this.#passedHere, revision);
  }

  /**
   * A kept message moves the cursor of each open tab. So it also goes to tabs
   * that have no session at the relay just now.
   */
  deliver(delivery: Delivery): void {
    const { revision, to_tab, tabs } = delivery;
    if (!delivery.data.length) {
      // All empty fields share one buffer, which a listener must not transfer.
      delivery.data = new Uint8Array();
    }
    if (revision) {
      this.pass(revision);
      this.#position = { stream: this.#position?.stream, revision };
    }
    for (const { number, open, port } of this.#host.pages) {
      const moves = open && revision;
      if (
        tabs.includes(number) ||
        (moves && (!to_tab || to_tab == open.name))
      ) {
        port.postMessage({ delivery });
      } else if (moves) {
        port.postMessage({ cursor: { revision } });
      }
    }
  }

  /** The position moves without a message. */
  move({ stream, revision, gap, current }: Kept): void {
    if (!this.#isResuming && !isSameStream(stream, this.#position?.stream)) {
      this.#passedHere = 0;
    }
    const cursor = (this.#position = { stream, revision });
    // After a gap, the position may go back. But the answers to this device's own
    // messages may have overtaken the gap.
    if (gap || !this.#passed) {
      this.#passed = Math.max(revision, this.#passedHere);
    }
    for (const { open, port } of this.#host.pages) {
      if (open) {
        port.postMessage({ cursor, gap });
      }
    }
    if (this.#isResuming && !gap) {
      this.#reportSkipped(revision);
    }
    this.#isResuming &&= !current;
  }

  /**
   * The relay skips a message if its sender is the connection's only tab. So a
   * tab that it has refused may miss one that was sent before this connection.
   */
  #reportSkipped(revision: number): void {
    const tabs = this.#host.pages.filter(({ open }) => open);
    if (tabs.filter(({ ended }) => !ended).length > 1) {
      return;
    }
    for (const { ended, cursor, port } of tabs) {
      if (ended && cursor && cursor.revision < revision) {
        port.postMessage({ gap: true });
      }
    }
  }
}
