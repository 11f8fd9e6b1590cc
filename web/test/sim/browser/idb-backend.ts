/* The databases in a browser's process, and their copies on disk.
 *
 * A committed transaction survives a killed browser. It survives a loss of power
 * only if it was "strict", or once the system has flushed it. */
import type { Scheduler, Task } from "../scheduler.js";
import type { SimDatabase } from "./idb-factory.js";
import type { Key, KeyPath } from "./idb-keys.js";
import type { SimTransaction } from "./idb-transaction.js";

const FLUSH_MS = 30_000;

export interface Row {
  key: Key;
  /** Differs from `key` only in an index. */
  primaryKey: Key;
  value: unknown;
}

/** An object store. A change makes a new one, so copies cost nothing. */
export type Table = Readonly<{
  keyPath: KeyPath | null;
  autoIncrement: boolean;
  nextKey: number;
  indexes: Record<string, IDBIndexParameters & { keyPath: KeyPath }>;
  /** Sorted by key. */
  rows: readonly Row[];
}>;

export interface Content {
  /** 0: the database doesn't exist. */
  version: number;
  tables: Record<string, Table>;
}

export class Backend {
  content: Content = { version: 0, tables: {} };
  readonly connections = new Set<SimDatabase>();
  /** Those that haven't finished, oldest first. */
  readonly transactions = new Set<SimTransaction>();
  #onDisk = this.content;
  #flushIsDue = false;
  /** Calls of open() and deleteDatabase() take turns. */
  readonly #turns: Task[] = [];
  #whenUnused?: Task;

  constructor(
    readonly disk: Disk,
    readonly name: string,
  ) {}

  commit(content: Content, strict: boolean): void {
    this.content = content;
    if (strict) {
      this.#onDisk = content;
    } else if (!this.#flushIsDue) {
      this.#flushIsDue = true;
      this.disk.scheduler.after(FLUSH_MS, () => {
        this.#flushIsDue = false;
        this.#onDisk = this.content;
      });
    }
  }

  loseUnflushed(): void {
    this.content = this.#onDisk;
  }

  /** `turn` must lead to a call of endTurn(). */
  takeTurn(turn: Task): void {
    if (this.#turns.push(turn) == 1) {
      turn();
    }
  }

  endTurn(): void {
    this.#turns.shift();
    this.#turns[0]?.();
  }

  /** Calls `task` when the last connection and transaction have ended. */
  whenUnused(task: Task): void {
    this.#whenUnused = task;
    this.advance();
  }

  /** Starts everything that no longer has to wait. */
  advance(): void {
    const earlier: SimTransaction[] = [];
    for (const transaction of this.transactions) {
      if (!earlier.some((other) => other.excludes(transaction))) {
        transaction.start();
      }
      earlier.push(transaction);
    }
    if (!this.connections.size && !this.transactions.size) {
      const task = this.#whenUnused;
      this.#whenUnused = undefined;
      task?.();
    }
  }
}

export class Disk {
  readonly databases = new Map<string, Backend>();
  /** No commit ends before this time. */
  busyUntil = 0;

  constructor(
    readonly scheduler: Scheduler,
    readonly commitMs: number,
  ) {}

  database(name: string): Backend {
    if (!this.databases.has(name)) {
      this.databases.set(name, new Backend(this, name));
    }
    return this.databases.get(name)!;
  }

  /** All committed data as JSON. */
  dump(): string {
    const all = [...this.databases.values()].map(({ content }) => content);
    return JSON.stringify(all, (_, value: unknown) =>
      typeof value == "bigint" ? String(value) : value,
    );
  }
}
