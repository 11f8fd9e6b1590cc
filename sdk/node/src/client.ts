import { randomUUID } from "node:crypto";

import { BackgroundElector } from "./elector.js";
import { BatonError } from "./errors.js";
import { fieldOf, type Group, type Room } from "./group.js";
import { lead, type Work } from "./lead.js";
import { lock } from "./lock.js";
import { checkOptions, isOptions } from "./mistakes.js";
import { observe } from "./observe.js";
import { Once } from "./once.js";
import { Worker } from "./partitions.js";
import { Reads } from "./reads.js";
import { Relays } from "./relays.js";
import { Route } from "./route.js";
import type { HeldTerm } from "./term.js";
import type * as t from "./types.js";
import { watch } from "./watch.js";
import type { Fields } from "./wire.js";

/** How long a relay may work on these calls before it answers. */
const WAIT_MS: Record<string, number | undefined> = {
  presence: 5000,
  revoke: 2000,
  handoff: 30_000,
  demote: 30_000,
  forget: 30_000,
};

/**
 * A client for one Baton namespace. It retries a failed request at the next
 * relay, and gives each write an ID so that a retry never applies it twice. An
 * idle client doesn't keep the process alive.
 */
export class Baton {
  readonly #relays: Relays;
  readonly #reads: Reads;

  constructor(options: t.Options = {}) {
    this.#relays = new Relays(options);
    this.#reads = new Reads(this.#relays);
  }

  /**
   * Waits to become the leader, calls `work` for one term, and returns its
   * result. When `work` finishes, the next leader starts immediately and
   * receives `term.state`. Throws `HeldError` if another process still leads
   * after `waitMs`.
   *
   * This is a lower-level call. Prefer `lock` or `elector`.
   */
  async lead<T, State = unknown>(
    group: Group,
    work: t.Work<State, T | Promise<T>>,
    options: t.LeadOptions = {},
  ): Promise<T> {
    const claim = { ...options, ...fieldOf(group) };
    return lead(this.#relays, claim, work as Work<T>);
  }

  /**
   * Waits for a distributed lock, calls `work`, releases the lock, and returns
   * the result of `work`. The lock is kept even while `work` blocks the event
   * loop.
   *
   * Throws `HeldError` if the lock is still held after `waitMs`, and
   * `TermEnded` if the lock was lost during `work`. Locks aren't reentrant, so
   * a nested call fails with the status `INVALID`.
   */
  lock<T, State = unknown>(
    name: Group,
    work: t.Work<State, T | Promise<T>>,
    options?: t.LockOptions,
  ): Promise<T>;
  /** Takes the lock, and holds it until `release()` or the end of `await using`. */
  lock<State = unknown>(
    name: Group,
    ...options: [] | [options: t.LockOptions]
  ): Promise<t.Lock<State>>;
  async lock(name: Group, ...rest: unknown[]) {
    const work = typeof rest[0] == "function" ? rest.shift() : undefined;
    // A handle in place of the work would keep the lock for good, and run nothing.
    if (rest.length > 1 || (!work && rest.length && !isOptions(rest[0]))) {
      throw new TypeError(
        "expected lock(name, work, options) with a function as the work, or lock(name, options) with an object",
      );
    }
    const [options = {}] = rest;
    checkOptions("lock", options);
    const claim = { ...(options as t.LockOptions), ...fieldOf(name) };
    return lock(this.#relays, claim, work as t.Work | undefined);
  }

  /**
   * Runs `work` on one replica for each key or period. The other replicas wait,
   * and one of them takes over if `work` throws or its process crashes.
   *
   * Throws the error from `work`, or `TermEnded` if `work` returned after it
   * was told to stop. Throws a `BatonError` with the status `FAILED` if all
   * attempts have been used.
   */
  once<T, State = unknown>(
    job: string,
    keyOrOptions: string | number | t.OnceOptions,
    work: (run: t.Run<State>) => T | Promise<T>,
  ): Promise<t.OnceResult<T>>;
  /**
   * A lenient form of `once`. It records the key as finished whenever `work`
   * returns, even after an interruption, and returns the status `failed`
   * instead of throwing when no attempts are left. Prefer the form that takes
   * `work` last.
   */
  once<T, State = unknown>(
    job: string,
    work: (run: t.Run<State>) => T | Promise<T>,
    options: t.OnceOptions,
  ): Promise<t.OnceResult<T>>;
  async once(job: string, second: unknown, third: unknown, more?: unknown) {
    const safe = typeof second != "function";
    const [which, work] = safe ? [second, third] : [third, second];
    if (typeof work != "function" || (safe && more !== undefined)) {
      throw new TypeError("expected once(job, key or options, work)");
    }
    const isKey = typeof which != "object" || which instanceof Date;
    const options = (safe && isKey ? { key: which } : which) ?? {};
    return new Once(this.#relays, {
      job,
      options: options as t.OnceOptions,
      work: work as t.Work,
      safe,
    }).run();
  }

  /** Returns all jobs, or only the named job, each with its recent runs. */
  jobs(job?: string, options?: t.Abortable) {
    return this.#ask<t.Job[]>("jobs", { ...options, op: "list", job }, "jobs");
  }

  /**
   * Creates an elector, which takes part in a leader election in the background
   * after you call `start()`.
   */
  elector<State = unknown>(
    group: Group,
    options: t.ElectorOptions<State> = {},
  ) {
    const untyped = options as t.ElectorOptions;
    return new BackgroundElector(
      this.#relays,
      group,
      untyped,
    ) as t.Elector as t.Elector<State>;
  }

  /**
   * Shares `count` partitions among the group's workers, and calls `work` for
   * each partition that this worker owns. A partition that has to move waits
   * for its `work` to finish.
   *
   * When `signal` aborts, the call stops all work, hands the partitions over
   * with their states, and returns. If `work` throws during its term, the call
   * shuts down in the same way and rethrows the error, unless `retry` is set.
   * If `work` returns early, the worker keeps that partition but leaves it
   * idle.
   */
  async leadPartitions<State = unknown>(
    group: string,
    count: number,
    work: t.Work<State>,
    options: t.PartitionOptions = {},
  ): Promise<void> {
    const share = { ...options, user: group, partitions: count };
    while (!options.signal?.aborted) {
      await new Worker(this.#relays, share, work as t.Work).run();
    }
  }

  /**
   * Returns the current leader, its epoch and the next candidate. If there is
   * no leader, `holder` is null and `epoch` is 0.
   */
  leader<Value = unknown>(group: Group, options?: t.LeaderOptions) {
    const request = { ...options, ...fieldOf(group) };
    return this.#reads.leader(request) as Promise<t.Leader<Value>>;
  }

  /**
   * Yields the current leader with its published value, and yields again
   * whenever either changes. A slow reader gets only the latest change.
   */
  observe<Value = unknown>(
    group: Group,
    { signal, ...scope }: t.ScopeOptions & t.PartOptions = {},
  ): AsyncGenerator<t.Leader<Value>, void> {
    return observe(new Route(this.#relays, signal), {
      ...scope,
      ...fieldOf(group),
    });
  }

  /** Returns the leaders of up to 1,000 users, in the same order. */
  leaders(users: readonly string[], options?: t.ReadOptions & t.RoleOptions) {
    return this.#ask<t.Leader[]>("leader", { ...options, users }, "leaders");
  }

  /** Checks whether `epoch` is the fencing token of the current leader. */
  verify(
    group: Group,
    epoch: number,
    options?: t.ScopeOptions & t.PartOptions,
  ) {
    return this.#reads.verify({ ...options, ...fieldOf(group), epoch });
  }

  /** Returns the group's online devices, and the roles that they lead. */
  presence(group: Group, options?: t.Abortable) {
    return this.#ask<t.Presence>("presence", { ...options, ...fieldOf(group) });
  }

  /**
   * Yields the namespace's events in order, and reconnects without losing any.
   * After a `reset` event, discard what you have learned so far. The stream
   * then describes the current leaders and tabs, followed by a `synced` event.
   */
  watch(options: t.WatchOptions = {}): AsyncGenerator<t.WatchEvent, void> {
    return watch(new Route(this.#relays, options.signal), options);
  }

  /**
   * Sends JSON or bytes to browser tabs. By default, the message goes to all of
   * the group's devices.
   */
  send(group: Group, data: unknown, options?: t.SendOptions) {
    return this.#ask<t.Sent>("send", {
      ...withId(options),
      ...fieldOf(group),
      data,
    });
  }

  /**
   * Sends a request to one browser tab, and returns the result of its `respond`
   * handler. Pass `role` to ask the leader of a named role. By default, the
   * request goes to the leader of `lead("user")`.
   */
  request<T>(group: Group, data: unknown, options?: t.RequestOptions) {
    const to = options?.to ?? (options?.device ? undefined : "leader");
    const waitMs = options?.waitMs ?? 10_000;
    const fields = { ...withId(options), ...fieldOf(group), data, to, waitMs };
    return this.#ask<T>("send", fields, "data");
  }

  /**
   * Reads a key of the shared state. Returns `undefined` if the key doesn't
   * exist.
   */
  async getState<T>(group: Group, key: string, options?: t.Abortable) {
    const fields = { ...options, op: "get", ...fieldOf(group), key };
    const version = await this.#ask<t.Version<T>>("state", fields);
    return version.revision ? version : undefined;
  }

  /**
   * Returns the group's keys with their values, most recently written first.
   */
  listState(group: Group, options?: t.Abortable & { prefix?: string }) {
    const fields = { ...options, op: "list", ...fieldOf(group) };
    return this.#ask<t.Version[]>("state", fields, "keys");
  }

  /** Returns the recent versions of a key, newest first. */
  stateVersions(group: Group, key: string, options?: t.Abortable) {
    const fields = { ...options, op: "versions", ...fieldOf(group), key };
    return this.#ask<t.Version[]>("state", fields, "versions");
  }

  /** Writes JSON or bytes to the shared state, and returns the new revision. */
  async setState(
    group: Group,
    key: string,
    value: unknown,
    options?: t.SetOptions,
  ) {
    const fields = {
      ...withId(fenced(group, options)),
      op: "set",
      ...fieldOf(group),
      key,
      value,
    };
    return this.#ask<number>("state", fields, "revision");
  }

  /**
   * Deletes a key. Returns the revision of the deletion, or 0 if the key didn't
   * exist.
   */
  async deleteState(group: Group, key: string, options?: t.DeleteOptions) {
    const fields = {
      ...withId(fenced(group, options)),
      op: "delete",
      ...fieldOf(group),
      key,
    };
    return this.#ask<number>("state", fields, "revision");
  }

  /**
   * Asks the leader to hand over gracefully, to the session `to` or else to the
   * next candidate. Returns the new leader's epoch.
   */
  handoff(group: Group, options?: t.MoveOptions & { to?: number }) {
    return this.#move("handoff", group, { ...options });
  }

  /**
   * Replaces the leader without waiting for its cooperation. Returns the new
   * leader's epoch.
   */
  demote(
    group: Group,
    reason: string,
    options?: t.MoveOptions & t.PartOptions,
  ) {
    return this.#move("demote", group, { ...options, reason });
  }

  /** Erases a user's or room's data. */
  async forget(group: Group, options?: t.Abortable) {
    await this.#ask("forget", { ...options, ...fieldOf(group) });
  }

  /**
   * Allows a user to join the room, or replaces the user's permissions there.
   */
  async admit(
    room: Room,
    user: string,
    rights: readonly t.Right[],
    options?: t.MemberOptions,
  ) {
    await this.#ask("admit", {
      ...withId(options),
      room: room.name,
      user,
      rights,
    });
  }

  /**
   * Removes a user from the room until the next `admit`, even if the user's
   * token grants access.
   */
  async remove(room: Room, user: string, options?: t.MemberOptions) {
    await this.#ask("remove", { ...withId(options), room: room.name, user });
  }

  /**
   * Revokes all tokens issued so far to a user or device. The revocation lasts
   * 30 days by default.
   */
  async revoke(user: string, options?: t.ScopeOptions & { ttlMs?: number }) {
    await this.#ask("revoke", { ...options, user });
  }

  /** Always names an epoch, so that a retry can't move the baton twice. */
  async #move(
    verb: string,
    group: Group,
    options: t.MoveOptions & t.PartOptions & Fields,
  ) {
    const { device, partition, slot, pool, role, signal } = options;
    const scope = { device, partition, slot, pool, role, signal };
    const epoch = options.epoch ?? (await this.leader(group, scope)).epoch;
    if (!epoch) {
      throw new BatonError("NOT_FOUND", "this scope has no holder", 404);
    }
    return this.#ask<number>(
      verb,
      { ...options, ...fieldOf(group), epoch },
      "epoch",
    );
  }

  /** Returns the answer, or its field `name`. */
  async #ask<T>(path: string, { signal, ...fields }: Call, name?: string) {
    const route = new Route(this.#relays, signal);
    const waitMs = fields.waitMs ?? WAIT_MS[path];
    const answer = await route.call<Fields>(`/v1/${path}`, fields, { waitMs });
    return (name ? answer[name] : answer) as T;
  }
}

type Call = Fields & t.Abortable & { waitMs?: number };

/** Replaces the option `term` by its scope and epoch. */
function fenced(group: Group, options?: t.DeleteOptions): t.Order {
  const { term, ...others } = options ?? {};
  if (!options || !("term" in options)) {
    return others;
  }
  // An elector that doesn't lead has no term, and must not write without a fence.
  if (!term) {
    throw new BatonError("STALE_EPOCH", "the option term has no term", 409);
  }
  const { fence } = term as HeldTerm;
  const { user, room } = fieldOf(group);
  if (!fence || fence.user !== user || fence.room !== room) {
    throw new TypeError("expected a term of the group that has the key");
  }
  return { ...others, ...fence };
}

const withId = (how?: t.Order) => ({ ...how, id: how?.id ?? randomUUID() });
