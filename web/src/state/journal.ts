/* Passes a tab's changes to storage and to the device's other tabs, in one batch
 * for each step.
 *
 * Another tab may send any stored write. So this page treats a write as replaced
 * or refused only once storage has that, and has said that no other tab
 * had claimed it (store.ts). A new write leaves only once storage has named the
 * earlier writes of its key, which tabs with another host may have made. */
import { NO_ANSWER } from "../storage/database.js";
import type { Core } from "../tab/core.js";
import type { Confirmed, Replica } from "./replica.js";
import type { Found, StateStore } from "./store.js";
import { Expiry } from "./time.js";
import { followsAttempt, type Write } from "./write.js";

/** The message for the host's other tabs. */
export interface Broadcast {
  /** `page` is the sender's, except up to 0.5.0. It and `waits` are for patience.ts. */
  state?: { user: string; writes: Write[]; page?: number; waits?: boolean };
  /** The tab closes or freezes; its last writes reach only storage. */
  leaves?: boolean;
}

export interface JournalOwner {
  readonly page: number;
  /** Another tab has sent a write that this one has replaced. */
  revive(write: Write): void;
  /** Storage had these open writes before the `added` ones of the same keys. */
  foundEarlier(ids: number[], added: Write[]): void;
  wake(): void;
}

/** `doubt`: another tab may have applied the write. */
type Report = (doubt: boolean) => void;

function takeAll<T>(set: Set<T>): T[] {
  const all = [...set];
  set.clear();
  return all;
}

const wasClaimed = (write: Write, others: Write[] = []): boolean =>
  others.some(
    (other) =>
      other.state == "confirmed" ||
      (other.state == "sent" && !followsAttempt(write, other)),
  );

export class Journal {
  readonly expiry = new Expiry();
  /** Resolves when storage has answered for all added writes. */
  #added: Promise<unknown> = Promise.resolve();
  readonly #core: Core;
  readonly #store: StateStore;
  readonly #owner: JournalOwner;

  // The next batch.
  readonly #unannounced = new Set<Write>();
  readonly #new = new Set<Write>();
  readonly #changed = new Set<Write>();
  readonly #replaced = new Set<Write>();
  readonly #confirmed = new Set<Confirmed>();
  readonly #removed = new Set<Write>();
  #refused = new Map<Write, Report>();
  #revision = 0; // of the map, when it was last saved

  /** "pending": the write may be in storage, now or later. */
  readonly #storage = new WeakMap<Write, "pending" | "stored" | "failed">();
  /** By Date.now(). */
  readonly #storedAt = new WeakMap<Write, number>();
  /** New writes for which storage hasn't answered yet. */
  readonly #adding = new WeakSet<Write>();
  /** Writes that wait until storage has removed the ones that they replace. */
  readonly #held = new WeakMap<Write, Promise<unknown> | undefined>();
  /** Replaced writes that storage still has, because it refused the next ones. */
  readonly #leftovers = new Set<Write>();
  /** Keys with a replaced write that another tab has or may have applied. */
  readonly #keysInDoubt = new Set<string>();
  /** The other tabs' records that an exchange has removed; undefined: they are unknown. */
  readonly #exchanged = new WeakMap<Write, Write[] | undefined>();
  #hasFailed = false;

  constructor(core: Core, store: StateStore, owner: JournalOwner) {
    this.#core = core;
    this.#store = store;
    this.#owner = owner;
  }

  add(write: Write, replaced?: Write): void {
    this.#new.add(write);
    this.#unannounced.add(write);
    if (replaced) {
      this.#unannounced.add(replaced);
      this.#new.delete(replaced);
      this.#changed.delete(replaced);
      if (this.mayBeStored(replaced) || this.#held.has(replaced)) {
        this.#replaced.add(replaced);
        this.#held.set(write, undefined);
      }
    }
  }

  change(write: Write): void {
    this.#changed.add(write);
    this.#unannounced.add(write);
  }

  /** Only a write's own page removes it, because it needs the outcome. */
  remove(write: Write): void {
    this.#end(write);
    if (this.mayBeStored(write)) {
      this.#removed.add(write);
    }
  }

  /**
   * Stores a refusal, calls `report`, and only then removes the write. So no
   * later page sends it, and one reports it if this page has ended too early.
   */
  refuse(write: Write, report: Report): void {
    this.#end(write);
    if (this.mayBeStored(write)) {
      this.#changed.add(write);
      this.#refused.set(write, report);
    } else {
      report(this.#held.has(write)); // its call is also the replaced write's
    }
  }

  /**
   * Stores `next` instead of `old`, which are all stored or all not. Holds both back
   * until it calls `decide`. `isProven`: no other tab has sent or will send an old
   * write. If `decide` returns false, storage gets the old ones back.
   */
  async exchange(
    replica: Replica,
    old: Write[],
    next: Write[],
    decide: (isProven: boolean) => boolean,
  ): Promise<void> {
    if (!this.mayBeStored(old[0])) {
      next.forEach((write) => this.add(write));
      decide(true);
      return;
    }
    const store = (added: Write[], removed: Write[]) =>
      this.#store.add(added.map(this.expiry.pack), removed).catch(this.fail);
    const both = [...old, ...next];
    const storing = store(next, old);
    both.forEach((write) => this.#held.set(write, storing));
    const found = await storing;
    old.forEach((write) => this.#exchanged.set(write, found?.get(write.id)));
    let isProven = await this.sync();
    for (const write of old) {
      const others = found?.get(write.id);
      isProven &&= !!others?.every(({ state }) => state == "unsent");
      others?.forEach(
        ({ state, outcome }) =>
          outcome && replica.learn({ ...write, state, outcome }),
      );
    }
    both.forEach((write) => this.#held.delete(write));
    if (decide(isProven)) {
      for (const write of next) {
        this.#storage.set(write, "stored");
        this.#unannounced.add(write);
      }
    } else {
      void store(
        old.filter(({ id }) => replica.endedAt(id) == undefined),
        next,
      );
    }
  }

  /** The app knows of the write's refusal. If this fails, it hears of it again. */
  discard(write: Write): void {
    this.#store.add([], [write]).catch(() => undefined);
  }

  #end(write: Write): void {
    this.#unannounced.add(write);
    this.#new.delete(write);
    this.#changed.delete(write);
    for (const old of this.#leftovers) {
      if (old.key == write.key && this.#leftovers.delete(old)) {
        this.#removed.add(old);
      }
    }
  }

  keep(confirmed?: Confirmed): void {
    if (confirmed) {
      this.#confirmed.add(confirmed);
    }
  }

  /**
   * True if the write is meant to outlive its page. A term doesn't. Without a
   * user, a later page couldn't tell whose write it is.
   */
  keeps(write: Write): boolean {
    const { options, store } = this.#core;
    const owned = !!(write.user || options.scope);
    const failed = this.#storage.get(write) == "failed";
    return store.isDurable && owned && !write.epoch && !failed;
  }

  isStored(write: Write): boolean {
    return this.#storage.get(write) == "stored";
  }

  wasStoredBefore(write: Write, wall_ms: number): boolean {
    return (this.#storedAt.get(write) ?? Infinity) < wall_ms;
  }

  /** True if the write waits for an answer of storage. */
  holds(write: Write): boolean {
    return this.#adding.has(write) || this.#held.has(write);
  }

  /**
   * The write is due. False: it must wait for storage, which wakes the owner.
   * `hurries`: the page ends, and an app's last write shouldn't wait for the next.
   */
  mayLeave(write: Write, hurries: boolean): boolean {
    if (this.#held.has(write)) {
      this.#release(write);
      return false;
    }
    const isNew = this.#new.has(write) && this.keeps(write);
    return hurries || !(isNew || this.#adding.has(write));
  }

  #release(write: Write): void {
    const releasing =
      this.#held.get(write) ??
      this.sync().then(() => {
        this.#held.delete(write);
        this.#owner.wake();
      });
    this.#held.set(write, releasing);
  }

  /** Resolves with true when the added writes outlast a loss of power. */
  async sync(): Promise<boolean> {
    this.#flushNew();
    await this.#added;
    return this.#core.store.records.flush().then(
      () => true,
      () => false,
    );
  }

  mayBeStored(write: Write): boolean {
    return (this.#storage.get(write) ?? "failed") != "failed";
  }

  announce({ user }: Replica): void {
    const writes = takeAll(this.#unannounced).map(this.expiry.pack);
    if (writes.length) {
      const state = { user, writes, page: this.#owner.page };
      this.#core.broadcast({ state } satisfies Broadcast);
    }
  }

  showLife({ user }: Replica, waits: boolean): void {
    const state = { user, writes: [], page: this.#owner.page, waits };
    this.#core.broadcast({ state } satisfies Broadcast);
  }

  flush(replica: Replica): void {
    this.#flushNew();
    this.#flushChanges(replica);
    this.announce(replica);
  }

  /** A replaced write leaves storage in the transaction that adds the next. */
  #flushNew(): void {
    const kept = takeAll(this.#new).filter((write) => this.keeps(write));
    const replaced = takeAll(this.#replaced);
    if (!kept.length && !replaced.length) {
      return;
    }
    const mark = (state: "pending" | "stored" | "failed") =>
      kept.forEach((write) => this.#storage.set(write, state));
    mark("pending");
    for (const write of kept) {
      this.#changed.delete(write);
      this.#adding.add(write);
    }
    const adding = this.#store.add(kept.map(this.expiry.pack), replaced).then(
      (found) => {
        const isOpen = (id: number) =>
          !found.get(id)!.some((one) => one.outcome);
        mark("stored");
        kept.forEach((write) => this.#storedAt.set(write, Date.now()));
        this.#owner.foundEarlier([...found.keys()].filter(isOpen), kept);
        for (const write of replaced) {
          const others = found.get(write.id);
          const isApplied = others?.some(({ state }) => state == "confirmed");
          if (!isApplied && wasClaimed(write, others)) {
            this.#owner.revive(write);
          } else if (isApplied || (this.isStored(write) && !others)) {
            this.#keysInDoubt.add(write.key);
          }
        }
      },
      (error) => {
        mark(error == NO_ANSWER ? "pending" : "failed");
        replaced.forEach((write) => this.#leftovers.add(write));
        this.fail(error);
      },
    );
    this.#added = Promise.all([this.#added, adding]).then(() => {
      kept.forEach((write) => this.#adding.delete(write));
      this.#owner.wake();
    });
  }

  /** A confirmed write leaves storage together with the map that includes it. */
  #flushChanges({ user, map }: Replica): void {
    const { pack } = this.expiry;
    const changed = takeAll(this.#changed).filter((one) => this.keeps(one));
    const confirmed = takeAll(this.#confirmed);
    const removed = takeAll(this.#removed);
    const refused = this.#refused;
    const news =
      changed.length ||
      removed.length ||
      confirmed.length ||
      map.revision != this.#revision;
    if (!refused.size && !(news && this.#core.store.isDurable)) {
      return;
    }
    const { copy } = map;
    this.#refused = new Map();
    this.#revision = map.revision;
    void this.#store
      .save({
        user,
        copy: { ...copy, entries: copy.entries.map(pack) },
        confirmed: confirmed.map(pack),
        changed: changed.map(pack),
        removed,
        refused: [...refused.keys()],
      })
      .catch(this.fail)
      .then((found) =>
        refused.forEach((report, write) => {
          report(this.#mayBeApplied(write, found));
          this.discard(write);
        }),
      );
  }

  #mayBeApplied(refused: Write, found?: Found): boolean {
    const others = found?.get(refused.id);
    const earlier = this.#exchanged.get(refused);
    const isKnown = this.#exchanged.has(refused) ? found && earlier : others;
    return isKnown && !this.#keysInDoubt.has(refused.key)
      ? wasClaimed(refused, others) || wasClaimed(refused, earlier)
      : this.mayBeStored(refused);
  }

  /** Reports the first failure of storage; later calls try it again. */
  fail = (cause: unknown): undefined => {
    if (!this.#hasFailed && !this.#core.closed.aborted) {
      this.#hasFailed = true;
      const text = `shared state can't be stored, so unconfirmed writes end with this page: ${String(cause)}`;
      this.#core.failed(new Error(text, { cause }));
    }
  };
}
