/* The API of baton.state(). docs/build/state.md explains it. */
import type { AnyTerm } from "../types.js";

/** A key of the shared state map whose values have the types in `T`. */
export type StateKey<T> = keyof T & string;

/** The options of state(). */
export interface StateOptions<T> {
  /**
   * Resolves a conflict when another device has changed a key that this device
   * is writing. `base` is the value that this device last saw, `mine` is the
   * value that it wants to write, and `theirs` is the current value. Return the
   * value to store, or undefined to delete the key.
   *
   * The function may run several times for one write. Without a merge function,
   * the last write wins.
   */
  merge?(
    base: T[StateKey<T>] | undefined,
    mine: T[StateKey<T>] | undefined,
    theirs: T[StateKey<T>] | undefined,
    key: StateKey<T>,
  ): T[StateKey<T>] | undefined;
}

/** The options of a write to shared state. */
export interface WriteOptions {
  /**
   * The key expires this many milliseconds after the call. By default, it never
   * expires.
   */
  ttl?: number;
  /**
   * The term that lead() passed to your function. The call fails with
   * STALE_EPOCH if this tab is no longer the leader.
   */
  term?: AnyTerm;
  /**
   * Protects the key until it is deleted, so that only the leader of the
   * built-in "user" role can write it. Requires a `term` of that role.
   */
  leaderOnly?: boolean;
}

/** One version of a key, as returned by history(). */
export interface Version<V = unknown> {
  /** The value, or undefined if the key was deleted or has expired. */
  value: V | undefined;
  /** Identifies this version. Pass it to restore() to bring the value back. */
  revision: number;
  /**
   * The name of the device that wrote this version, or the label of a writer
   * that isn't a browser.
   */
  writer: string;
  /**
   * In a room, the user who wrote this version, as verified by the relay. It is
   * empty if the writer wasn't a member.
   */
  user?: string;
  /** When this version was written, in milliseconds since 1970. */
  time: number;
  /** When this version expires, in milliseconds since 1970, or 0 for never. */
  expires: number;
  /** True if only the leader may overwrite this version. */
  leaderOnly: boolean;
  /** Set if this version couldn't be decrypted. `value` is then undefined. */
  unreadable?: true;
}

/** The options of reencrypt(). */
export interface ReencryptOptions extends Pick<WriteOptions, "term"> {
  /**
   * Also encrypts values that are stored as plaintext. Use this only once, when
   * you turn encryption on, because nothing proves who wrote those values.
   */
  plaintext?: boolean;
}

/** The result of reencrypt(). */
export interface Reencrypted<T = Record<string, unknown>> {
  /** The keys whose values were encrypted again. */
  written: StateKey<T>[];
  /**
   * The keys whose values weren't converted. Such a value can't be decrypted,
   * needs the leader's `term`, or was changed at the same moment.
   */
  left: StateKey<T>[];
}

/**
 * Reports that another writer overwrote this device's write without having seen
 * it.
 */
export interface Conflict<T = Record<string, unknown>> {
  /** The name of the map, as passed to state(). */
  name: string;
  /** The key whose value was overwritten. */
  key: StateKey<T>;
  /** The value that this device wrote. */
  mine: T[StateKey<T>] | undefined;
  /** The key's current value. */
  theirs: T[StateKey<T>] | undefined;
  /** The device or other writer that wrote the current value. */
  writer: string;
  /**
   * In a room, the user who wrote the current value, as verified by the relay.
   * It is empty if the writer wasn't a member.
   */
  user?: string;
  /**
   * False if the key has changed so often that the library can't tell whether
   * the next writer had seen this device's value.
   */
  certain: boolean;
}

/** The sync status of a shared state map. */
export interface StateStatus {
  /**
   * Where the map's data comes from:
   *
   * - "live": the map is in sync with the cluster.
   * - "cache": the map is a complete copy, but may be out of date.
   * - "none": nothing has loaded yet, apart from this device's own writes.
   * - "locked": the device has been offline for longer than `offlineFor`.
   */
  source: "none" | "cache" | "live" | "locked";
  /**
   * The number of this device's writes that the cluster hasn't confirmed yet.
   * Use it to show a "Saving..." indicator.
   */
  pending: number;
}

/** The events of a shared state map. */
export interface StateEvents<T> {
  /**
   * Another writer has overwritten this device's write without having seen it.
   * If neither the map nor the client has a listener, conflicts go to the
   * console.
   */
  conflict: Conflict<T>;
  /** The source of the data or the number of unconfirmed writes has changed. */
  status: StateStatus;
}

/**
 * A small map of JSON values that is kept in sync across a user's devices, or
 * across a room's members.
 *
 * Writes are optimistic: with a relay, they appear immediately in all tabs of
 * this device. A write's promise resolves when the cluster has stored it, so
 * the promise stays pending while offline. If the promise rejects, the write is
 * rolled back.
 */
export interface SharedState<T extends object = Record<string, unknown>> {
  /**
   * Resolves when the map has loaded from the cluster, or from the browser's
   * storage if the device is offline. Until then, the map may look empty.
   */
  readonly ready: Promise<void>;
  /**
   * Returns the value of a key from the local copy of the map, or undefined if
   * the key doesn't exist.
   */
  get<K extends StateKey<T>>(key: K): T[K] | undefined;
  /** Returns all keys and values from the local copy of the map. */
  all(): Partial<T>;
  /**
   * Stores a JSON value under a key. Resolves when the cluster has stored the
   * write, so the promise stays pending while offline. If the promise rejects,
   * the write is rolled back.
   */
  set<K extends StateKey<T>>(
    key: K,
    value: T[K],
    options?: WriteOptions,
  ): Promise<void>;
  /**
   * Removes a key. Resolves when the cluster has stored the deletion, so the
   * promise stays pending while offline.
   */
  delete(key: StateKey<T>, options?: WriteOptions): Promise<void>;
  /**
   * Changes a value atomically, and resolves with the value that was written.
   * If another device changes the key first, `change` is called again with the
   * newer value, so it must have no side effects. It can't be async. Return
   * undefined to delete the key.
   */
  update<K extends StateKey<T>, V extends T[K] | undefined>(
    key: K,
    change: (value: T[K] | undefined) => V,
    options?: WriteOptions,
  ): Promise<V>;
  /**
   * Calls `listener` with all values and the changed keys, once the map has
   * loaded and after every change. Returns a function that removes the
   * listener.
   */
  subscribe(
    listener: (values: Partial<T>, changed: StateKey<T>[]) => void,
  ): () => void;
  /**
   * Calls `listener` with the value of one key, once the map has loaded and
   * whenever that value changes. Returns a function that removes the listener.
   */
  subscribe<K extends StateKey<T>>(
    key: K,
    listener: (value: T[K] | undefined) => void,
  ): () => void;
  /**
   * Adds a listener for the map's "status" or "conflict" event, and returns a
   * function that removes it. A "status" listener is first called with the
   * current status.
   */
  on<K extends keyof StateEvents<T>>(
    name: K,
    listener: (event: StateEvents<T>[K]) => void,
  ): () => void;
  /**
   * Returns the recent versions of a key, newest first. Waits for a connection.
   */
  history<K extends StateKey<T>>(key: K): Promise<Version<T[K]>[]>;
  /**
   * Writes the value of an earlier version again. Get the `revision` from
   * history(). Rejects with NOT_FOUND if that version is no longer kept.
   */
  restore(
    key: StateKey<T>,
    revision: number,
    options?: WriteOptions,
  ): Promise<void>;
  /**
   * Rewrites every value that isn't yet encrypted with the first key in the
   * `encrypt` option. Call it when you rotate keys. Waits for a connection.
   */
  reencrypt(options?: ReencryptOptions): Promise<Reencrypted<T>>;
  /**
   * Resolves with true once all writes so far would survive closing this tab,
   * without waiting for the network. Resolves with false if a write exists only
   * in memory, for example because the browser's storage is unavailable.
   */
  saved(): Promise<boolean>;
}
