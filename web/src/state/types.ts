/* The API of baton.state(). docs/build/state.md explains it. */
import type { AnyTerm } from "../types.js";

export type StateKey<T> = keyof T & string;

export interface StateOptions<T> {
  /**
   * Settles a write whose key another device has changed meanwhile. `base` is
   * the value that this device had seen. Returns the value to write; undefined
   * deletes the key. Without it, the later write wins.
   */
  merge?(
    base: T[StateKey<T>] | undefined,
    mine: T[StateKey<T>] | undefined,
    theirs: T[StateKey<T>] | undefined,
    key: StateKey<T>,
  ): T[StateKey<T>] | undefined;
}

export interface WriteOptions {
  /** The key expires so many ms after this call. Default: never. */
  ttl?: number;
  /** Writes as the holder of a role or slot; refused if the term is over. */
  term?: AnyTerm;
  /** With the term of "user": from now on, the key takes only such writes. */
  leaderOnly?: boolean;
}

/** One version of a key, as the cluster has it. */
export interface Version<V = unknown> {
  /** undefined: the key was deleted, or has expired. */
  value: V | undefined;
  revision: number;
  /** A device's name, or another writer's label. */
  writer: string;
  /** In a room: the writer's verified user; empty if no member wrote it. */
  user?: string;
  /** When it was written, and when it expires (0: never); as Date.now(). */
  time: number;
  expires: number;
  leaderOnly: boolean;
  /** With `encrypt`: it didn't decrypt, so `value` is undefined. */
  unreadable?: true;
}

export interface ReencryptOptions extends Pick<WriteOptions, "term"> {
  /**
   * Also encrypts values that are plaintext, such as those from before the
   * option `encrypt`. Nothing proves who wrote them.
   */
  plaintext?: boolean;
}

export interface Reencrypted<T = Record<string, unknown>> {
  written: StateKey<T>[];
  /** Their values can't be read, need a `term`, or have just been changed. */
  left: StateKey<T>[];
}

/** This device's write has lost against one that didn't know it. */
export interface Conflict<T = Record<string, unknown>> {
  /** As in baton.state(name). */
  name: string;
  key: StateKey<T>;
  mine: T[StateKey<T>] | undefined;
  /** The key's value now. */
  theirs: T[StateKey<T>] | undefined;
  /** The writer of `theirs`. */
  writer: string;
  /** In a room: that writer's verified user; empty if it's no member. */
  user?: string;
  /**
   * False: the key has changed so often since that the cluster can't tell
   * whether the next writer had seen `mine`.
   */
  certain: boolean;
}

export interface StateStatus {
  /**
   * "live": the map follows the cluster. "cache": it's complete, but may be
   * old. "none": there's no map yet, only this device's writes.
   * "locked": the time of the option `offlineFor` is over.
   */
  source: "none" | "cache" | "live" | "locked";
  /** This device's writes that the cluster hasn't confirmed yet. */
  pending: number;
}

export interface StateEvents<T> {
  /** Without a listener here or at the client, it goes to the console. */
  conflict: Conflict<T>;
  status: StateStatus;
}

/**
 * A small map of JSON values that all devices of the user share. A write shows
 * at once in all tabs of this device. Its promise resolves when the cluster has
 * it, so not while offline; if it rejects, the write is rolled back.
 */
export interface SharedState<T extends object = Record<string, unknown>> {
  /**
   * Resolves when the cluster's map has arrived; offline, when the stored one
   * is read. Until then, reads may find nothing.
   */
  readonly ready: Promise<void>;
  get<K extends StateKey<T>>(key: K): T[K] | undefined;
  all(): Partial<T>;
  set<K extends StateKey<T>>(
    key: K,
    value: T[K],
    options?: WriteOptions,
  ): Promise<void>;
  delete(key: StateKey<T>, options?: WriteOptions): Promise<void>;
  /**
   * Writes change(value) only if the key still has that value, else calls
   * `change` again. undefined deletes the key. Resolves with the written value.
   */
  update<K extends StateKey<T>, V extends T[K] | undefined>(
    key: K,
    change: (value: T[K] | undefined) => V,
    options?: WriteOptions,
  ): Promise<V>;
  /**
   * Calls `listener` when the map is known, and after each change, with the
   * changed keys. Returns a function that ends this.
   */
  subscribe(
    listener: (values: Partial<T>, changed: StateKey<T>[]) => void,
  ): () => void;
  /** The same for one key. */
  subscribe<K extends StateKey<T>>(
    key: K,
    listener: (value: T[K] | undefined) => void,
  ): () => void;
  /** "status" first reports the current one. */
  on<K extends keyof StateEvents<T>>(
    name: K,
    listener: (event: StateEvents<T>[K]) => void,
  ): () => void;
  /** The key's last versions, newest first. Waits for a connection. */
  history<K extends StateKey<T>>(key: K): Promise<Version<T[K]>[]>;
  /** Writes the value of that version again. */
  restore(
    key: StateKey<T>,
    revision: number,
    options?: WriteOptions,
  ): Promise<void>;
  /**
   * With `encrypt`: writes the values of the other keys again, with the first
   * one. Waits for a connection.
   */
  reencrypt(options?: ReencryptOptions): Promise<Reencrypted<T>>;
  /**
   * Resolves when the writes so far would outlive this page, also offline.
   * False: they wouldn't, because there's no storage.
   */
  saved(): Promise<boolean>;
}
