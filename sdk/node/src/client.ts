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
 * Talks to the relays of one namespace. It repeats a failed request at the next
 * relay, and gives each write an id, so that the write takes effect once. An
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
   * Waits until this worker leads the group, and calls `work` for one term.
   * When that settles, the successor leads at once, and gets `term.state`.
   * Returns or throws what `work` does. After `waitMs`, it throws a `HeldError`.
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
   * Runs `work` under a distributed lock, and returns or throws what it does.
   * It contends with `lead`, but keeps the lock while `work` blocks the event
   * loop, throws `TermEnded` if the lock was lost, and refuses a nested call.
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
   * Runs `work` on one of the replicas that call this with the same key or in
   * the same period. The others wait, and one takes over if it throws or dies.
   * Throws what `work` does, `TermEnded` if it returned after it was told to
   * stop, and a `BatonError` with `FAILED` if no attempt is left.
   */
  once<T, State = unknown>(
    job: string,
    keyOrOptions: string | number | t.OnceOptions,
    work: (run: t.Run<State>) => T | Promise<T>,
  ): Promise<t.OnceResult<T>>;
  /**
   * Prefer the form with the work last. Here, any return of `work` finishes the
   * key, and a key without attempts only has the status `failed`.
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

  /** Returns the last runs of all jobs, or of one. */
  jobs(job?: string, options?: t.Abortable) {
    return this.#ask<t.Job[]>("jobs", { ...options, op: "list", job }, "jobs");
  }

  /** Returns an elector, which contends in the background once you start it. */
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
   * Shares `count` partitions with the group's other workers, and calls `work`
   * for each one that this worker gets. The partition moves when that settles.
   *
   * When `signal` aborts, it stops all work, hands the partitions over with their
   * states, and returns. If `work` throws while its term lasts, it does the same
   * and throws that error, unless `retry` is set. If `work` just returns, its
   * partition rests.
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

  leader<Value = unknown>(group: Group, options?: t.LeaderOptions) {
    const request = { ...options, ...fieldOf(group) };
    return this.#reads.leader(request) as Promise<t.Leader<Value>>;
  }

  /**
   * Yields the leader with its published value: now, and after each change. A
   * slow reader gets only the latest one.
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

  /** Takes up to 1,000 users, and keeps their order. */
  leaders(users: readonly string[], options?: t.ReadOptions & t.RoleOptions) {
    return this.#ask<t.Leader[]>("leader", { ...options, users }, "leaders");
  }

  /** True if the scope is led under this epoch now. */
  verify(
    group: Group,
    epoch: number,
    options?: t.ScopeOptions & t.PartOptions,
  ) {
    return this.#reads.verify({ ...options, ...fieldOf(group), epoch });
  }

  presence(group: Group, options?: t.Abortable) {
    return this.#ask<t.Presence>("presence", { ...options, ...fieldOf(group) });
  }

  /**
   * Yields changes in order, and resumes at another relay without a gap. `reset`
   * voids all earlier events; the present leaders and tabs follow, then `synced`.
   */
  watch(options: t.WatchOptions = {}): AsyncGenerator<t.WatchEvent, void> {
    return watch(new Route(this.#relays, options.signal), options);
  }

  /** Sends JSON or bytes: by default, to all of the group's devices. */
  send(group: Group, data: unknown, options?: t.SendOptions) {
    return this.#ask<t.Sent>("send", {
      ...withId(options),
      ...fieldOf(group),
      data,
    });
  }

  /** Returns a page's answer: by default, the leader's. */
  request<T>(group: Group, data: unknown, options?: t.RequestOptions) {
    const to = options?.to ?? (options?.device ? undefined : "leader");
    const waitMs = options?.waitMs ?? 10_000;
    const fields = { ...withId(options), ...fieldOf(group), data, to, waitMs };
    return this.#ask<T>("send", fields, "data");
  }

  /** Returns undefined for an absent key. */
  async getState<T>(group: Group, key: string, options?: t.Abortable) {
    const fields = { ...options, op: "get", ...fieldOf(group), key };
    const version = await this.#ask<t.Version<T>>("state", fields);
    return version.revision ? version : undefined;
  }

  /** Returns the group's keys, newest first. */
  listState(group: Group, options?: t.Abortable & { prefix?: string }) {
    const fields = { ...options, op: "list", ...fieldOf(group) };
    return this.#ask<t.Version[]>("state", fields, "keys");
  }

  /** Returns the kept versions of a key, newest first. */
  stateVersions(group: Group, key: string, options?: t.Abortable) {
    const fields = { ...options, op: "versions", ...fieldOf(group), key };
    return this.#ask<t.Version[]>("state", fields, "versions");
  }

  /** Writes JSON or bytes, and returns the revision. */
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

  /** Returns the revision of the deletion, or 0 if the key was absent. */
  async deleteState(group: Group, key: string, options?: t.DeleteOptions) {
    const fields = {
      ...withId(fenced(group, options)),
      op: "delete",
      ...fieldOf(group),
      key,
    };
    return this.#ask<number>("state", fields, "revision");
  }

  /** Asks the holder to hand over, to a session or the backup. Returns the new epoch. */
  handoff(group: Group, options?: t.MoveOptions & { to?: number }) {
    return this.#move("handoff", group, { ...options });
  }

  /** Takes the baton away without asking. Returns the new epoch. */
  demote(
    group: Group,
    reason: string,
    options?: t.MoveOptions & t.PartOptions,
  ) {
    return this.#move("demote", group, { ...options, reason });
  }

  /** Erases a user or a room. */
  async forget(group: Group, options?: t.Abortable) {
    await this.#ask("forget", { ...options, ...fieldOf(group) });
  }

  /** Lets a user join the room, or replaces the user's rights there. */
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

  /** Puts a user out of the room until the next `admit`, whatever the token says. */
  async remove(room: Room, user: string, options?: t.MemberOptions) {
    await this.#ask("remove", { ...withId(options), room: room.name, user });
  }

  /** Refuses the tokens that a user or device has got so far: by default, for 30 days. */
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
