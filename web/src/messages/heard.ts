/* A tab's record of its messages, so that it shows none twice, and none
 * after a later one of the same writer (Delivery in relay.proto). */
import type { Delivery } from "../wire/wire.js";

/* More than a cluster keeps by default, and than may wait for the relay. */
const IDS_MAX = 2000;
/* The next two are stored with each kept message, so they stay small. */
const WRITERS_MAX = 64;
const EARLY_MAX = 256;

/**
 * In a room, another device's id has that device before it. A backend's id has
 * the message's revision.
 */
type Id = number | string;

/** The part that the next page needs. */
export interface Stored {
  /** Each writer with its highest sequence, the newest last. */
  writers?: [number, number][];
  /** Ids of early copies that have no sequence to recognize them by. */
  early?: Id[];
}

function trim<T>(all: Set<T> | Map<T, number>, most: number): void {
  if (all.size > most) {
    all.delete(all.keys().next().value!);
  }
}

export class Heard {
  readonly #ids: Set<Id>;
  readonly #early: Set<Id>;
  readonly #writers: Map<number, number>;

  constructor({ writers, early }: Stored = {}) {
    this.#ids = new Set(early);
    this.#early = new Set(early);
    this.#writers = new Map(writers);
  }

  get stored(): Stored {
    return { writers: [...this.#writers], early: [...this.#early] };
  }

  /** Returns false if the id is known. */
  addId(id: Id = 0): boolean {
    const known = this.#ids.has(id);
    trim(this.#ids.add(id), IDS_MAX);
    return !id || !known;
  }

  /**
   * Returns false if the message must be dropped. `own`: this device, in a
   * room. A member must not use up the id of another's message.
   */
  add(delivery: Delivery, own?: string): boolean {
    const { id: number = 0, device, keep, revision, sequence = 0 } = delivery;
    // A copy from the host itself has the sender's `target`. It can overtake
    // messages that go through the relay, so its sequence doesn't count.
    const near = "target" in delivery;
    const writer = near ? 0 : delivery.writer;
    const apart = number && own && device != own && !near;
    // A backend may use an id again, and its messages have no early copies.
    const from = device || revision;
    const id = apart || (revision && !device) ? `${from}/${number}` : number;
    const late = !!writer && !this.#raise(writer, sequence);
    const isNew = this.addId(id) && !late;
    if (revision) {
      this.#early.delete(id);
    } else if (keep && isNew && !writer) {
      trim(this.#early.add(id), EARLY_MAX);
    }
    return isNew;
  }

  #raise(writer: number, sequence: number): boolean {
    const writers = this.#writers;
    const highest = writers.get(writer) ?? -1;
    writers.delete(writer);
    trim(writers.set(writer, Math.max(highest, sequence)), WRITERS_MAX);
    return sequence > highest;
  }
}
