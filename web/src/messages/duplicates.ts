/* A tab's record of its messages, so that it shows none twice, and none after a
 * later one of the same writer (Delivery in relay.proto). */
import type { Received } from "../host/protocol.js";

/* More than a cluster keeps by default, and than may wait for the relay. */
const IDS_MAX = 2000;
/* The next two are stored with the cursor. */
const WRITERS_MAX = 64;
const EARLY_MAX = 1000;

/**
 * In a room, another device's id has that device before it. A backend's id has
 * the message's revision.
 */
export type MessageId = number | string;

/** The part that the next page needs. */
export interface Seen {
  /** Each writer with its highest sequence, the newest last. */
  writers?: [number, number][];
  /** Ids of early copies that have no sequence to recognize them by. */
  early?: MessageId[];
}

function trim<T>(all: Set<T> | Map<T, number>, most: number): void {
  if (all.size > most) {
    all.delete(all.keys().next().value!);
  }
}

function raise(writers: Map<number, number>, writer: number, to: number): void {
  const highest = Math.max(writers.get(writer) ?? 0, to);
  writers.delete(writer);
  trim(writers.set(writer, highest), WRITERS_MAX);
}

/** `own`: this device, in a room. A member must not use up another's id. */
export function idOf(delivery: Received, own?: string): MessageId {
  const { id, device, revision, local, keep, writer } = delivery;
  const isOthers = id && own && device != own && !local;
  if (isOthers && writer && !keep && !revision) {
    return 0; // it has no copy, and its sequence reveals a repeat
  }
  // A backend may use an id again, and its messages have no early copies.
  return isOthers || (revision && !device) ? `${device || revision}/${id}` : id;
}

export class Duplicates {
  readonly #ids = new Set<MessageId>();
  /** A new iterator would first have to pass all deleted ids. */
  readonly #oldestIds = this.#ids.values();
  readonly #early = new Set<MessageId>();
  readonly #writers = new Map<number, number>();
  /** The same for the host's copies, which may overtake those of the relay. */
  readonly #localWriters = new Map<number, number>();

  get seen(): Seen {
    return { writers: [...this.#writers], early: [...this.#early] };
  }

  merge({ writers, early }: Seen): void {
    writers?.forEach((pair) => raise(this.#writers, ...pair));
    early?.forEach((id) => {
      this.addId(id);
      trim(this.#early.add(id), EARLY_MAX);
    });
  }

  hasId(id: MessageId): boolean {
    return !!id && this.#ids.has(id);
  }

  addId(id: MessageId): void {
    if (id && this.#ids.add(id).size > IDS_MAX) {
      this.#ids.delete(this.#oldestIds.next().value!);
    }
  }

  /** True if the message must be dropped. */
  has(id: MessageId, { writer, sequence }: Received): boolean {
    return this.hasId(id) || sequence <= (this.#writers.get(writer) ?? -1);
  }

  /** True if the host's copy of a later message has overtaken this one. */
  isLate({ writer, sequence }: Received): boolean {
    return sequence < (this.#localWriters.get(writer) ?? 0);
  }

  add(id: MessageId, delivery: Received): void {
    const { keep, revision, writer, sequence, local } = delivery;
    const hasNoSequence = local ? local == "copy" : !writer;
    if (revision) {
      this.#early.delete(id);
    } else if (keep && hasNoSequence && !this.has(id, delivery)) {
      trim(this.#early.add(id), EARLY_MAX);
    }
    this.addId(id);
    if (writer) {
      raise(local ? this.#localWriters : this.#writers, writer, sequence);
    }
  }
}
