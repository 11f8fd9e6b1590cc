import { randomUUID } from "node:crypto";

import { BatonError } from "./errors.js";
import { Candidate } from "./lead.js";
import { Worker } from "./partitions.js";
import { Relays, Route } from "./relays.js";
import type * as t from "./types.js";
import { watch } from "./watch.js";
import type { Fields } from "./wire.js";

/** How long a relay may work on these calls before it answers. */
const PRESENCE_MS = 5000;
const REVOKE_MS = 2000;
const OPERATOR_MS = 30_000;

/**
 * Talks to the relays of one namespace. It repeats a failed request at the next
 * relay, and gives each write an id, so that the write takes effect once. An
 * idle client doesn't keep the process alive.
 */
export class Baton {
  readonly #relays: Relays;

  constructor(options: t.Options = {}) {
    this.#relays = new Relays(options);
  }

  /**
   * Waits until this worker leads the group, and calls `work` for one term.
   * When that settles, the successor leads at once, and gets `term.state`.
   * Returns or throws what `work` does.
   */
  async lead<T, State = unknown>(
    group: string,
    work: (term: t.Term<State>) => T | Promise<T>,
    options: t.LeadOptions = {},
  ): Promise<T> {
    return new Candidate(this.#relays, group, options).lead(work);
  }

  /**
   * Shares `count` partitions with the group's other workers, and calls `work`
   * for each one that this worker gets. The partition moves when that settles.
   *
   * When `signal` aborts, it stops all work, hands the partitions over with their
   * states, and returns. If `work` throws while its term lasts, it does the same
   * and throws that error. If `work` just returns, its partition rests.
   */
  async leadPartitions<State = unknown>(
    group: string,
    count: number,
    work: (term: t.Term<State>) => unknown,
    options: t.PartitionOptions = {},
  ): Promise<void> {
    const each = work as (term: t.Term) => unknown;
    while (!options.signal?.aborted) {
      await new Worker(this.#relays, group, count, each, options).run();
    }
  }

  leader(
    user: string,
    options?: t.ScopeOptions & t.ReadOptions,
  ): Promise<t.Leader> {
    return this.#ask("leader", { ...options, user });
  }

  /** Takes up to 1,000 users, and keeps their order. */
  async leaders(
    users: readonly string[],
    options?: t.ReadOptions,
  ): Promise<t.Leader[]> {
    return this.#field("leaders", "leader", { ...options, users });
  }

  /** True if the scope is led under this epoch now. */
  verify(
    user: string,
    epoch: number,
    options?: t.ScopeOptions,
  ): Promise<boolean> {
    return this.#field("valid", "verify", { ...options, user, epoch });
  }

  presence(user: string, options?: t.Abortable): Promise<t.Presence> {
    return this.#ask("presence", { ...options, user }, PRESENCE_MS);
  }

  /**
   * Yields changes in order, and resumes at another relay without a gap. `reset`
   * voids all earlier events; the present leaders and tabs follow, then `synced`.
   */
  watch(options: t.WatchOptions = {}): AsyncGenerator<t.WatchEvent, void> {
    return watch(this.#relays, options);
  }

  /** Sends JSON or bytes: by default, to all of the user's devices. */
  send(user: string, data: unknown, options?: t.SendOptions): Promise<t.Sent> {
    return this.#ask("send", { ...withId(options), user, data });
  }

  /** Returns a page's answer: by default, the leader's. */
  request<T = unknown>(
    user: string,
    data: unknown,
    options: t.RequestOptions = {},
  ): Promise<T> {
    const { waitMs = 10_000, to = options.device ? undefined : "leader" } =
      options;
    const fields = { ...withId(options), user, data, to, waitMs };
    return this.#field("data", "send", fields, waitMs);
  }

  /** Returns undefined for an absent key. */
  async getState<T = unknown>(
    user: string,
    key: string,
    options?: t.Abortable,
  ): Promise<t.Version<T> | undefined> {
    const fields = { ...options, op: "get", user, key };
    const version = await this.#ask<t.Version<T>>("state", fields);
    return version.revision ? version : undefined;
  }

  /** Returns the user's keys, newest first. */
  listState(
    user: string,
    options?: t.Abortable & { prefix?: string },
  ): Promise<t.Version[]> {
    return this.#field("keys", "state", { ...options, op: "list", user });
  }

  /** Returns the kept versions of a key, newest first. */
  stateVersions(
    user: string,
    key: string,
    options?: t.Abortable,
  ): Promise<t.Version[]> {
    const fields = { ...options, op: "versions", user, key };
    return this.#field("versions", "state", fields);
  }

  /** Writes JSON or bytes, and returns the revision. */
  setState(
    user: string,
    key: string,
    value: unknown,
    options?: t.SetOptions,
  ): Promise<number> {
    const fields = { ...withId(options), op: "set", user, key, value };
    return this.#field("revision", "state", fields);
  }

  /** Returns the revision of the deletion, or 0 if the key was absent. */
  deleteState(
    user: string,
    key: string,
    options?: t.DeleteOptions,
  ): Promise<number> {
    const fields = { ...withId(options), op: "delete", user, key };
    return this.#field("revision", "state", fields);
  }

  /** Asks the holder to hand over, to a session or the backup. Returns the new epoch. */
  handoff(
    user: string,
    options?: t.MoveOptions & { to?: number },
  ): Promise<number> {
    return this.#move("handoff", user, { ...options });
  }

  /** Takes the baton away without asking. Returns the new epoch. */
  demote(
    user: string,
    reason: string,
    options?: t.MoveOptions,
  ): Promise<number> {
    return this.#move("demote", user, { ...options, reason });
  }

  /** Erases a user. */
  async forget(user: string, options?: t.Abortable): Promise<void> {
    await this.#ask("forget", { ...options, user }, OPERATOR_MS);
  }

  /** Refuses the tokens that a user or device has got so far: by default, for 30 days. */
  async revoke(
    user: string,
    options?: t.ScopeOptions & { ttlMs?: number },
  ): Promise<void> {
    await this.#ask("revoke", { ...options, user }, REVOKE_MS);
  }

  /** Always names an epoch, so that a retry can't move the baton twice. */
  async #move(
    verb: string,
    user: string,
    options: t.MoveOptions & Fields,
  ): Promise<number> {
    const { device, signal } = options;
    const epoch =
      options.epoch ?? (await this.leader(user, { device, signal })).epoch;
    if (!epoch) {
      throw new BatonError("NOT_FOUND", "this scope has no holder", 404);
    }
    return this.#field("epoch", verb, { ...options, user, epoch }, OPERATOR_MS);
  }

  #ask<T>(
    route: string,
    { signal, ...fields }: t.Abortable & Fields,
    waitMs = 0,
  ): Promise<T> {
    return new Route(this.#relays, signal).call(`/v1/${route}`, fields, waitMs);
  }

  async #field<T>(
    name: string,
    route: string,
    fields: t.Abortable & Fields,
    waitMs = 0,
  ): Promise<T> {
    return (await this.#ask<Record<string, T>>(route, fields, waitMs))[name];
  }
}

const withId = (options?: t.Order) => ({
  ...options,
  id: options?.id ?? randomUUID(),
});
