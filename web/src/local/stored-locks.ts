/* A substitute for Web Locks in IndexedDB, for pages without HTTPS. It does only
 * what table.ts needs: each exclusive lock has a name of its own.
 *
 * Each held lock is a key. Transactions run in one order for all tabs, so a query
 * shows all locks at one instant. Nothing releases the locks of a crashed tab. So a
 * key begins with the time of its last refresh, and expires.
 *
 * Each transaction delays those of all other tabs. So calls that come together,
 * such as the write of a row and the next query, share one transaction. */
import { randomName } from "../bytes.js";
import { Database } from "../storage/database.js";
import { hintsWith, readHint, writeHint } from "../storage/local.js";
import type { Locks } from "./platform.js";
import { EVICT_MS } from "./protocol.js";

const REFRESH_MS = 30_000;
/* Longer than a refresh and the longest right together. */
const EXPIRY_MS = 180_000;
/* A key may only seem expired because the clock was set. A leader refreshes its
 * keys within this time. */
const GRACE_MS = EVICT_MS;

/* A page that ends may not get to delete its keys, so a hint marks each exclusive
 * lock as released. Pages that close together would overwrite a common hint. */
const RELEASED_PREFIX = "baton-released-lock/";

type Key = [refreshedAt: number, id: string, name: string, mode: LockMode];

const isReleased = ([, id, , mode]: Key): boolean =>
  mode == "exclusive" && !!readHint(RELEASED_PREFIX + id);

interface Lock {
  readonly id: string;
  readonly name: string;
  readonly mode: LockMode;
  /** Absent until a transaction stores it. */
  key?: Key;
  grant(): void;
  fail(error: unknown): void;
}

export class StoredLocks implements Locks {
  readonly outlastCrashes = true;
  readonly #database = new Database("baton-locks", ["locks"]);
  /** This page's locks, by their ids. */
  readonly #held = new Map<string, Lock>();
  readonly #waiting = new Set<Lock>();
  /** All keys, as the last transaction has left them. */
  #keys: Key[] = [];
  /** The ids of this page's lost locks, while storage still has their keys. */
  #lost = new Set<string>();
  /** Released and broken locks. The next transaction deletes their keys. */
  readonly #obsolete: Key[] = [];
  /** The same for the keys that a hint marks as released. */
  #released: Key[] = [];
  /** A transaction that is about to begin. */
  #next?: Promise<void>;
  /** When this page first saw each expired key, by its text and performance.now(). */
  #expiredAt = new Map<string, number>();
  #timer?: ReturnType<typeof setTimeout>;

  get recovery(): Promise<unknown> | undefined {
    return this.#database.recovery;
  }

  async query(): Promise<LockManagerSnapshot> {
    await this.#transact();
    return { held: this.#keys.map(([, , name, mode]) => ({ name, mode })) };
  }

  async request(
    name: string,
    { mode = "exclusive", signal, steal }: LockOptions,
    granted: () => unknown,
  ): Promise<unknown> {
    if (steal) {
      this.#obsolete.push(...this.#keys.filter((key) => key[2] == name));
      await this.#transact();
      return granted();
    }
    signal?.throwIfAborted();
    return new Promise((resolve, reject) => {
      const fail = (error: unknown) => (this.#release(lock), reject(error));
      const abort = () => fail(signal!.reason);
      const grant = async () => {
        if (this.#held.has(lock.id)) {
          signal?.removeEventListener("abort", abort);
          resolve(await granted());
          this.#release(lock);
        }
      };
      const lock: Lock = {
        id: randomName(),
        name,
        mode,
        grant: () => void grant().catch(fail),
        fail,
      };
      signal?.addEventListener("abort", abort);
      this.#waiting.add(lock);
      this.#admit();
    });
  }

  /** Stores the waiting locks that no exclusive lock is in the way of. */
  #admit(): void {
    for (const lock of this.#waiting) {
      const isTaken = this.#keys.some(
        ([, , name, mode]) => name == lock.name && mode == "exclusive",
      );
      if (!isTaken) {
        this.#waiting.delete(lock);
        this.#held.set(lock.id, lock);
        this.#transact().then(lock.grant, lock.fail);
      }
    }
  }

  #release(lock: Lock): void {
    this.#waiting.delete(lock);
    if (this.#held.delete(lock.id) && lock.key) {
      this.#obsolete.push(lock.key);
      if (lock.mode == "exclusive") {
        this.#removeOldHints();
        writeHint(RELEASED_PREFIX + lock.id, [true]);
        this.#deleteObsolete();
      } else {
        // No tab waits for a shared lock, and a transaction often follows anyway.
        setTimeout(() => this.#deleteObsolete());
      }
    }
  }

  /** Those whose keys are gone. */
  #removeOldHints(): void {
    const stored = [...this.#keys, ...this.#released].map(
      ([, id]) => RELEASED_PREFIX + id,
    );
    hintsWith(RELEASED_PREFIX)
      .filter((hint) => !stored.includes(hint))
      .forEach((hint) => writeHint(hint, []));
  }

  #deleteObsolete(): void {
    if (this.#obsolete.length) {
      // If this fails, the keys expire, or a rival evicts them.
      this.#transact().catch(() => undefined);
    }
  }

  /** Resolves after a transaction that began after this call. */
  #transact(): Promise<void> {
    return (this.#next ??= Promise.resolve().then(() => {
      this.#next = undefined;
      return this.#update(this.#obsolete.splice(0));
    }));
  }

  /** Deletes those keys, stores this page's new locks, and reads all keys. */
  async #update(deleted: Key[]): Promise<void> {
    const expired = this.#keys.filter(
      (key) => performance.now() >= this.#endOfGrace(key),
    );
    let stored: Lock[] = [];
    const [before, after] = await this.#database.transact<[Key[], Key[]]>(
      (table) => {
        const now = Date.now();
        stored = [...this.#held.values()].filter(({ key }) => key);
        [...deleted, ...expired, ...this.#released].forEach((key) =>
          table.delete(key),
        );
        const found = table.getAllKeys();
        this.#held.forEach((lock) => this.#store(table, lock, now));
        return [found, table.getAllKeys()];
      },
    );
    // A refresh may have brought a lost lock back, so only the earlier keys count.
    const kept = new Set(before.map(([, id]) => id));
    const lost = stored.filter(({ id }) => !kept.has(id));
    lost.forEach((lock) => lock.fail(new DOMException("", "AbortError")));
    lost.forEach(({ id }) => this.#lost.add(id));
    this.#lost = new Set(
      after.map(([, id]) => id).filter((id) => this.#lost.has(id)),
    );
    this.#released = after.filter(isReleased);
    this.#keys = after.filter(
      (key) => !this.#lost.has(key[1]) && !this.#released.includes(key),
    );
    this.#expiredAt = new Map(
      this.#keys
        .filter(([refreshedAt]) => refreshedAt < Date.now() - EXPIRY_MS)
        .map(String)
        .map((text) => [text, this.#expiredAt.get(text) ?? performance.now()]),
    );
    this.#admit();
    this.#refreshLater();
  }

  #endOfGrace(key: Key): number {
    return (this.#expiredAt.get(String(key)) ?? Infinity) + GRACE_MS;
  }

  #store(table: IDBObjectStore, lock: Lock, now: number): void {
    if (!lock.key || Math.abs(now - lock.key[0]) >= REFRESH_MS) {
      if (lock.key) {
        table.delete(lock.key);
      }
      lock.key = [now, lock.id, lock.name, lock.mode];
      table.put(0, lock.key);
    }
  }

  #refreshLater(): void {
    clearTimeout(this.#timer);
    if (this.#held.size || this.#waiting.size) {
      const ms = this.#expiredAt.size ? GRACE_MS : REFRESH_MS;
      const refresh = () => this.#transact().catch(() => this.#refreshLater());
      this.#timer = setTimeout(() => void refresh(), ms);
    }
  }
}
