/* Gives the relay's messages to the host's tabs. The connection has one position
 * in the kept messages, and each tab has its own. A tab that opens behind the
 * connection's position has missed messages, and gets a gap. */
import { userOf } from "../rooms/names.js";
import {
  isSameStream,
  TARGET_ALL,
  TARGET_TAB,
  TARGET_USER,
  type Cursor,
  type Delivery,
  type Kept,
} from "../wire/wire.js";
import type { Host } from "./host.js";
import { OwnMessages, type Expected } from "./own-messages.js";
import type { Envelope, HostTab, ToHost } from "./protocol.js";

export class Deliveries {
  readonly #host: Host;
  readonly #own = new OwnMessages();
  /** The relay's last position, for tabs that have none. */
  #position?: Cursor;
  /** A tab whose cursor is before this revision has missed kept messages. */
  #passed = 0;
  /** The same, counting only the messages of this connection and stream. */
  #passedHere = 0;
  /** The relay hasn't yet sent all that was kept before the hello. */
  #isResuming = false;
  /** The hello's cursor, until the relay has named its first position. */
  #hello?: Cursor;
  /** The relay has reported a gap, which reaches up to its next position. */
  #isInGap = false;
  /** The tabs that the relay has refused since the hello, even if they have opened again. */
  readonly #refused = new Set<HostTab>();

  constructor(host: Host) {
    this.#host = host;
  }

  /** Returns the cursor for a hello: the oldest. Tabs drop what they have seen. */
  resume(): Cursor {
    const [oldest = { revision: 0 }] = this.#host.pages
      .flatMap(({ open, cursor }) => (open && cursor) ?? [])
      .sort((a, b) => a.revision - b.revision);
    this.#hello = oldest;
    this.#passed = oldest.revision;
    this.#passedHere = 0;
    this.#isResuming = true;
    this.#refused.clear();
    return oldest;
  }

  noteRefusal(tab: HostTab): void {
    if (this.#isResuming) {
      this.#refused.add(tab);
    }
  }

  forget(): void {
    this.#position = undefined;
  }

  /** The tab is about to open. */
  admit(tab: HostTab, { cursor, sent }: ToHost): void {
    const position = this.#position;
    tab.cursor = cursor ?? position;
    if (!cursor) {
      tab.port.postMessage({ cursor: position });
    } else if (this.#host.connection.isOpen && !tab.open) {
      if (position?.stream && !isSameStream(cursor.stream, position.stream)) {
        tab.port.postMessage({ cursor: position, gap: true });
      } else if (
        cursor.revision < this.#passed ||
        this.#own.hasEarlierAfter(cursor)
      ) {
        tab.port.postMessage({ gap: true });
      }
    }
    if (cursor && sent) {
      this.#own.noteEarlier({ stream: cursor.stream, revision: sent });
    }
  }

  /** Tabs that open from now on don't get the kept message with that revision. */
  pass(revision: number): void {
    this.#passed = Math.max(this.#passed, revision);
    this.#passedHere = Math.max(this.#passedHere, revision);
  }

  /** The cluster has kept a tab's message, of which the other tabs got no copy. */
  expect(from: HostTab, send: Envelope, revision: number): void {
    const { target, device, name } = send;
    const own = this.#host.device;
    const address = target == TARGET_USER ? userOf(own) : own;
    if (target == TARGET_ALL || (device || address) == address) {
      const to = target == TARGET_TAB ? name : undefined;
      this.pass(revision);
      this.#own.expect({ revision, from, to });
      this.#reportSkipped();
    }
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
      this.#isInGap = false;
      this.#own.noteDelivery(revision);
      this.#reportSkipped();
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
    if (gap || this.#isInGap || !this.#passed) {
      this.#passed = Math.max(revision, this.#passedHere);
    }
    this.#isInGap = gap && !current;
    this.#reportSkipped();
    for (const tab of this.#host.pages) {
      if (tab.open) {
        const misses = gap || this.#isBeforeStart(tab, cursor);
        tab.port.postMessage({ cursor, gap: misses });
      }
    }
    this.#hello = undefined;
    if (this.#isResuming && !gap) {
      this.#reportToRefused(revision);
    }
    this.#isResuming &&= !current;
  }

  /**
   * True if the connection's first position doesn't continue the tab's cursor.
   * admit() can't tell for a tab that opens between the hello and that position.
   */
  #isBeforeStart({ cursor }: HostTab, start: Cursor): boolean {
    if (!this.#hello || !cursor?.stream) {
      return false;
    }
    // After a hello without a cursor, the relay starts at the newest message.
    const isBehind = !this.#hello.stream && cursor.revision < start.revision;
    return isBehind || !isSameStream(cursor.stream, start.stream);
  }

  /** Comes before the tabs' cursors move, so that a crash can't lose the gap. */
  #reportSkipped(): void {
    const skipped = this.#own.takeSkipped(this.#position?.revision ?? 0);
    for (const tab of skipped.length ? this.#host.pages : []) {
      const { open, cursor, name, port } = tab;
      const misses = ({ revision, from, to = name }: Expected) =>
        from != tab && to == name && (cursor?.revision ?? 0) < revision;
      if (open && skipped.some(misses)) {
        port.postMessage({ gap: true });
      }
    }
  }

  /**
   * The relay skips a message if its sender is the connection's only tab. So a
   * tab that it has refused may miss one that was sent before this connection.
   */
  #reportToRefused(revision: number): void {
    const tabs = this.#host.pages.filter(({ open }) => open);
    const absent = tabs.filter((tab) => tab.ended || this.#refused.has(tab));
    if (tabs.length - absent.length > 1) {
      return;
    }
    for (const { cursor, port } of absent) {
      if (cursor && cursor.revision < revision) {
        port.postMessage({ gap: true });
      }
    }
  }
}
