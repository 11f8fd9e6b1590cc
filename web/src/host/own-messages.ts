/* Finds the kept messages of this device that the relay has skipped.
 *
 * A relay delivers another device's message in any case, but skips a device's own
 * message unless a receiving tab is open there. A tab that is blocked or refused
 * at that moment would move its cursor past the message, and never know. */
import { isSameStream, type Cursor } from "../wire/wire.js";
import { HELD_MAX } from "./limits.js";
import type { HostTab } from "./protocol.js";

/** A confirmed message that the host's tabs can get only through the relay. */
export interface Expected {
  revision: number;
  from: HostTab;
  /** The name of its only receiver. */
  to?: string;
}

export class OwnMessages {
  #expected: Expected[] = [];
  /** The revisions of the last deliveries, which may overtake their confirmations. */
  readonly #delivered: number[] = [];
  /** The last message that a tab had sent before it opened. */
  #lastEarlier?: Cursor;

  noteEarlier(sent: Cursor): void {
    if (!this.hasEarlierAfter(sent)) {
      this.#lastEarlier = sent;
    }
  }

  /** True if a replay from that cursor may have skipped a message. */
  hasEarlierAfter({ stream, revision }: Cursor): boolean {
    const last = this.#lastEarlier;
    return (
      !!last && isSameStream(last.stream, stream) && last.revision > revision
    );
  }

  expect(message: Expected): void {
    this.#expected.push(message);
  }

  noteDelivery(revision: number): void {
    if (this.#delivered.push(revision) > 2 * HELD_MAX) {
      this.#delivered.splice(0, HELD_MAX);
    }
  }

  /** The relay has reached `position`. Returns each skipped message once. */
  takeSkipped(position: number): Expected[] {
    const due = this.#expected.filter(({ revision }) => revision <= position);
    this.#expected = this.#expected.filter(
      ({ revision }) => revision > position,
    );
    return due.filter(({ revision }) => !this.#delivered.includes(revision));
  }
}
