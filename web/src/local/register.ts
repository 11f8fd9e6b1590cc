/* A value that the browser's tabs change atomically, without a lock that a frozen
 * tab could hold.
 *
 * Each version is a record with a number, and the highest counts. A tab that
 * knows version n adds n + 1, and deletes the older ones. If another tab was
 * first, add() fails, or the same transaction finds a higher version. Then the
 * tab reads, and computes its change again. */
import { failure } from "../errors.js";
import { NO_ANSWER, storeDatabase } from "../storage/database.js";
import { UNAVAILABLE, UNKNOWN } from "../wire/wire.js";

export interface Numbered<T> {
  number: number;
  /** The number of the last erase(); 0: none. */
  erased: number;
  value?: T;
}

type Compute<T> = (value?: T) => T | undefined;
type Prepare = () => Promise<void> | undefined;

/** No device has this name, so clients with a URL never read these records. */
const NO_DEVICE = 0;
const EMPTY = { number: 0, erased: 0 };
/* A tab that writes more often reads first, which gives other tabs their turn. */
const BUSY_MS = 50;
/* erase() skips more numbers than tabs can use in the time. */
const NUMBERS_PER_MS = 1_000;

/** Replaces IndexedDB in Node.js. */
const memory = new Map<string, Numbered<unknown>>();

const unavailable = (error: unknown) =>
  failure(UNAVAILABLE, `the browser's storage fails: ${String(error)}`);

export class Register<T> {
  readonly isDurable = !!globalThis.indexedDB;
  /** The newest version that this tab has seen. */
  known?: Numbered<T>;
  readonly #name: string;
  readonly #onErased: () => void;
  readonly #database = storeDatabase();
  #turn: Promise<unknown> = Promise.resolve();
  #wroteAt = -Infinity;

  /** `onErased`: another tab has erased the value that this one knew. */
  constructor(name: string, onErased: () => void) {
    this.#name = name;
    this.#onErased = onErased;
  }

  #key(number: number): IDBValidKey {
    return [NO_DEVICE, this.#name, number];
  }

  #range(from: number, to = Infinity): IDBKeyRange {
    return IDBKeyRange.bound(this.#key(from), this.#key(to));
  }

  /** Takes a version that storage has, unless this tab knows a newer one. */
  learn(version: Numbered<T>): boolean {
    const { known } = this;
    const isNew = !known || version.number > known.number;
    if (isNew) {
      this.known = version;
      if (known && version.erased > known.erased) {
        this.#onErased();
      }
    }
    return isNew;
  }

  async read(): Promise<void> {
    const before = this.known;
    const newest = this.isDurable
      ? await this.#newest().catch((error) =>
          Promise.reject(unavailable(error)),
        )
      : (memory.get(this.#name) as Numbered<T> | undefined);
    if (!this.learn(newest ?? EMPTY) && this.known == before) {
      this.known = newest ?? EMPTY; // the user may have cleared the site's data
    }
  }

  async #newest(): Promise<Numbered<T> | undefined> {
    if (this.#database.isStalled) {
      throw NO_ANSWER; // more reads would only pile up
    }
    const [all] = await this.#database.transact<[Numbered<T>[]]>((table) => [
      table.getAll(this.#range(0)),
    ]);
    const newest = all.pop();
    // A tab that was far behind has added these, perhaps with erased data.
    if (all.length) {
      await this.#database.transact((table) => [
        table.delete(this.#range(0, newest!.number - 1)),
      ]);
    }
    return newest;
  }

  /**
   * Stores the result of `compute`, which may run several times, and must leave
   * its argument as it is. A result of undefined changes nothing. Each run waits
   * for `prepare`, if that returns a promise.
   */
  change(compute: Compute<T>, prepare?: Prepare): Promise<void> {
    const done = this.#turn.then(() => this.#change(compute, prepare));
    this.#turn = done.catch(() => undefined);
    return done;
  }

  async #change(compute: Compute<T>, prepare?: Prepare): Promise<void> {
    const { isOpen, isStalled } = this.#database;
    const isBusy = performance.now() < this.#wroteAt + BUSY_MS;
    // A closing page has no time for a read.
    let reads = !this.known || !isOpen || isStalled || isBusy;
    for (; ; reads = true) {
      if (reads) {
        await this.read();
      }
      for (let wait = prepare?.(); wait; wait = prepare!()) {
        await wait;
      }
      const { number, erased, value } = this.known!;
      const next = { number: number + 1, erased, value: compute(value) };
      if (!next.value) {
        if (reads) {
          return;
        }
      } else if (await this.#add(next)) {
        this.#wroteAt = performance.now();
        this.learn(next);
        return;
      } else if (Math.random() < 0.5) {
        await this.read(); // in step with the winner, this tab would always lose
      }
    }
  }

  /** False: another tab was first. */
  async #add(version: Numbered<T>): Promise<boolean> {
    const { number } = version;
    if (!this.isDurable) {
      const isNext = (memory.get(this.#name) ?? EMPTY).number < number;
      return isNext && !!memory.set(this.#name, version);
    }
    let isTaken = false;
    try {
      const [later] = await this.#database.transact<[unknown[]]>((table) => {
        const read = table.getAll(this.#range(number));
        const adding = table.add(version, this.#key(number));
        adding.onerror = (event) => {
          isTaken = adding.error?.name == "ConstraintError";
          if (isTaken) {
            event.preventDefault(); // Firefox would report it to the page
          }
        };
        table.delete(this.#range(0, number - 1));
        return [read];
      }, true);
      return !later.length;
    } catch (error) {
      if (isTaken || (error as Error).name == "ConstraintError") {
        return false;
      }
      throw error == NO_ANSWER
        ? failure(UNKNOWN, `${NO_ANSWER.message}; the write may be applied`)
        : unavailable(error);
    }
  }

  /** Leaves an empty version, which wins against the changes under way. */
  async erase(): Promise<void> {
    const last = (memory.get(this.#name) ?? this.known ?? EMPTY).number;
    const number = Math.max(Date.now() * NUMBERS_PER_MS, last + NUMBERS_PER_MS);
    const version = (this.known = { number, erased: number });
    if (this.isDurable) {
      await this.#database.transact((table) => {
        table.delete(this.#range(0));
        table.put(version, this.#key(number));
      }, true);
    } else {
      memory.set(this.#name, version);
    }
  }

  /** Waits for the changes so far. */
  async close(): Promise<void> {
    await this.#turn;
    this.#database.close();
  }
}
