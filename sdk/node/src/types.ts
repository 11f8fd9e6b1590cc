import type { Agent } from "node:http";

import type { TermEnded } from "./errors.js";

export interface Options {
  /**
   * Relay URLs, tried in order. Default: the comma-separated list in
   * `BATON_RELAYS`.
   */
  relays?: string | readonly string[];
  /**
   * A token with the `baton:backend` permission, or a function that returns
   * such a token. The function is called for every request, so it should cache
   * its result. Default: `BATON_BACKEND_TOKEN`.
   */
  token?: string | (() => string | Promise<string>);
  /** How long a call keeps retrying. Default: 10,000. */
  timeoutMs?: number;
  /** An agent for your own CA or a proxy. It should enable keep-alive. */
  agent?: Agent;
  /**
   * Receives warnings, and errors that the client handles by itself. Default:
   * they are logged to the console.
   */
  onError?: (error: unknown) => void;
}

export interface Abortable {
  signal?: AbortSignal;
}

interface WorkOptions extends Abortable {
  /**
   * The longest pause that this process can survive without losing its lease,
   * from 1,000 to 240,000. Failover after a crash takes up to 1.4 times as
   * long. Default: 8,000.
   */
  ttlMs?: number;
  /**
   * How long a hand-off waits for your work to return after asking it to stop.
   * At most one day. Default: 300,000.
   */
  stopTimeoutMs?: number;
}

export interface LeadOptions extends WorkOptions {
  /**
   * How long to wait for the lock or for leadership. With 0, the call doesn't
   * wait for another holder. This never interrupts the work. Default: no limit.
   */
  waitMs?: number;
  /** This worker's name. Default: the host name and process ID. */
  device?: string;
  /**
   * From -100 to 100. Baton ranks candidates by a score, which `priority` and
   * `features` contribute to.
   */
  priority?: number;
  features?: readonly string[];
  /**
   * Competes with the browser tabs that call `lead(role)`. Required in a room.
   */
  role?: string;
  /**
   * Allows up to this many holders at once, like a semaphore. Each holder gets
   * a slot in the pool named by `pool`.
   */
  slots?: number;
  pool?: string;
}

export interface LockOptions extends LeadOptions {
  /**
   * The maximum run time. After this time, the lock passes on and the call
   * throws, even if the work hangs. Default: no limit.
   */
  maxRunMs?: number;
}

/** A lock that you release yourself, or with `await using`. */
export interface Lock<State = unknown> extends Term<State> {
  /**
   * Releases the lock. Throws `TermEnded` if the lock was lost while you held
   * it. A second call does nothing.
   */
  release(): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;
}

export interface PartitionOptions extends WorkOptions {
  /**
   * This worker's share of the partitions relative to other workers, up to
   * 1,000. Default: 1.
   */
  weight?: number;
  /**
   * A stable worker name, unique in the group. A worker that restarts under the
   * same name gets its partitions back, unless they have already moved.
   */
  name?: string;
  /**
   * On a graceful shutdown, reserves the partitions for a restart instead of
   * handing them over. Requires `name`.
   */
  keep?: boolean;
  /**
   * If the work throws, calls it again with backoff instead of stopping the
   * worker.
   */
  retry?: boolean;
  /**
   * If other workers use a different number of partitions, waits for them to
   * stop instead of failing.
   */
  repartition?: boolean;
}

/** Options for `once`. Specify `key`, a period, or both. */
export interface OnceOptions
  extends WorkOptions, Pick<LockOptions, "device" | "waitMs" | "maxRunMs"> {
  /**
   * Identifies the run, such as "2027-01-31". It must be the same on all
   * replicas.
   */
  key?: string | number;
  /**
   * The job's period, such as "5m" or "1d". Without `key`, the job runs once
   * per period.
   */
  every?: string;
  /** The period in milliseconds, as an alternative to `every`. */
  everyMs?: number;
  /**
   * The time zone in which periods begin, such as "Europe/Berlin". Use your
   * scheduler's time zone. Default: local time.
   */
  timeZone?: string;
  /** A fixed offset (local time minus UTC), as an alternative to `timeZone`. */
  utcOffsetMs?: number;
  /**
   * The maximum number of attempts per key, across all replicas. Default: 3.
   */
  attempts?: number;
  /** Returns instead of waiting while another replica runs this key. */
  skip?: boolean;
  /** Returns instead of waiting while any key of this job runs. */
  skipBusy?: boolean;
  /**
   * The delay after the first failed attempt at a key. It doubles with each
   * attempt, up to a minute. 0 disables it. Default: 5,000.
   */
  backoffMs?: number;
}

/** One attempt at a job. */
export interface Run<State = unknown> extends Term<State> {
  readonly key: string;
  /** The number of this attempt, counted from 1. */
  readonly attempt: number;
}

/**
 * `ran` is true if this call ran the work. The status `running` means that the
 * call skipped a run in progress elsewhere, and `failed` means that all
 * attempts have been used.
 */
export type OnceResult<T> = { key: string } & (
  | { ran: true; status: "finished"; value: T }
  | { ran: false; status: "finished" | "running" | "failed"; value?: undefined }
);

export interface Job {
  job: string;
  everyMs?: number;
  overdue: boolean;
  runs: {
    key: string;
    attempt: number;
    epoch: number;
    device: string;
    beganMs: number;
    tookMs?: number;
    outcome: string;
    error?: string;
  }[];
}

export interface ElectorOptions<State = unknown> extends Omit<
  LeadOptions,
  "waitMs"
> {
  /**
   * JSON to publish while this process leads, such as its URL. It is published
   * before `onElected` is called. If publishing fails, the elector still leads,
   * and keeps retrying.
   */
  value?: unknown;
  /**
   * Called when this process becomes the leader. It can return immediately, or
   * keep working until the term ends. If it throws, the elector gives up
   * leadership.
   */
  onElected?: Work<State>;
  /**
   * Called as soon as leadership ends. A hand-off waits for both `onElected`
   * and `onLost` to finish.
   */
  onLost?: (reason: TermEnded["reason"], term: Term<State>) => unknown;
}

/**
 * Takes part in a leader election in the background, and rejoins it after
 * losing leadership or after an error.
 */
export interface Elector<State = unknown> {
  /**
   * True while this process is the leader. It checks the lease against the
   * clock, so it is accurate even after a long pause.
   */
  readonly isLeader: boolean;
  /** The current term, or `undefined` if this process isn't the leader. */
  readonly term: Term<State> | undefined;
  /**
   * Joins the election, and keeps the process alive until `stop`. Does nothing
   * if the elector is already running.
   */
  start(): this;
  /**
   * Leaves the election, and resolves when leadership has been handed over.
   * Don't await it inside a callback, because it waits for the callbacks.
   */
  stop(): Promise<void>;
}

/**
 * One uninterrupted period in which this process holds a lock, runs a job,
 * leads an election or owns a partition.
 */
export interface Term<State = unknown> {
  /**
   * The fencing token, which increases with each term. Send it with your
   * writes, so that your database can reject a former leader.
   */
  readonly epoch: number;
  /** The slot number, counted from 0. Always 0 without the `slots` option. */
  readonly slot: number;
  /**
   * The partition number, counted from 0. Always 0 outside `leadPartitions`.
   */
  readonly partition: number;
  /** Aborts when the term ends. Stop your work when that happens. */
  readonly signal: AbortSignal;
  /**
   * The value left by the previous leader. The next leader receives the value
   * that this has when your work returns. Use `save` to survive a crash.
   */
  state: State | undefined;
  /** Throws the signal's reason once the term has ended. */
  check(): void;
  /**
   * Returns the remaining lease time in milliseconds, or 0 if the term has
   * ended. No other worker can lead during that time.
   */
  right(): number;
  /**
   * Sets `state` and stores it in the cluster, so that it survives a crash.
   * `undefined` erases it. Call it before your work returns. A later call may
   * fail with `STALE_EPOCH`.
   */
  save(state: State | undefined, options?: Abortable): Promise<void>;
  /**
   * Publishes up to 4 KiB of JSON for `leader` and `observe`, until the term
   * ends.
   */
  publish(value: unknown, options?: Abortable): Promise<void>;
  /** Asks the cluster whether this term is still current. */
  verify(options?: Abortable): Promise<boolean>;
}

/** Your function, which is called once per term. */
export type Work<State = unknown, T = unknown> = (term: Term<State>) => T;

/**
 * `device` selects one device, or the election among its tabs, instead of the
 * whole user.
 */
export interface ScopeOptions extends Abortable {
  device?: string;
}

/**
 * `role` selects the election that browser tabs join with `lead(role)`. Add
 * `device` for a role that is elected per device.
 */
export interface RoleOptions {
  role?: string;
}

/**
 * Selects a named role, a partition or a pool slot instead of the group's main
 * election.
 */
export interface PartOptions extends RoleOptions {
  partition?: number;
  slot?: number;
  pool?: string;
}

export interface LeaderOptions extends ScopeOptions, PartOptions, ReadOptions {
  /** Also returns the value that the leader has published. */
  value?: boolean;
}

export interface ReadOptions extends Abortable {
  /**
   * A stale read may be outdated, but works even when the cluster has lost its
   * majority. Default: linearizable.
   */
  consistency?: "linearizable" | "stale";
}

export interface Tab {
  device: string;
  tab: string;
  session: number;
}

/** In a room, `user` identifies the member who owns the device. */
interface Member {
  user?: string;
}

export type Right = "read" | "write" | "send" | "lead";

export interface Leader<Value = unknown> {
  /** Either `user` or `room` is set. */
  user?: string;
  room?: string;
  role?: string;
  holder: (Tab & Member) | null;
  backup: (Tab & Member) | null;
  /** The leader's fencing token, or 0 if there is no leader. */
  epoch: number;
  sinceMs: number;
  handingOver: boolean;
  /**
   * Lists the group's named roles, if you omitted `role` and there is no
   * leader.
   */
  hint?: string;
  /** The value that the leader has published, if you requested it. */
  value?: Value;
  /** `ageMs` and `ageUnknown` are set only for stale reads. */
  ageMs?: number;
  ageUnknown?: boolean;
}

export interface Device extends Member {
  device: string;
  presence: "active" | "away" | "frozen";
  /** The device's leading tab, or an empty string if no tab leads. */
  tab: string;
  epoch: number;
  tabs: number;
  sessions: { tab: string; session: number }[];
  activity: string;
  capabilities: Record<string, string | number | boolean>;
  features: string[];
}

export interface HeldRole extends Member {
  role: string;
  scope: "group" | "device";
  device: string;
  tab: string;
  epoch: number;
}

export interface Presence {
  devices: Device[];
  /** The named roles that have a leader. Older relays omit this field. */
  roles?: HeldRole[];
  /** True if the cluster has lost its majority, so this may be outdated. */
  stale: boolean;
}

/**
 * Makes retries safe: Baton applies writes with the same `id` only once. By
 * default, the client generates a random `id`.
 */
export interface Order extends Abortable {
  id?: string;
  /**
   * `writer` and `sequence` preserve the order of your writes, even if a proxy
   * delays a request.
   */
  writer?: string;
  sequence?: number;
}

export interface SendOptions extends Order, RoleOptions {
  /** In a room, sends to only this member's devices. */
  user?: string;
  device?: string;
  tab?: string;
  /**
   * Sends to only the leader or the next candidate. Such a message isn't
   * retained for offline devices.
   */
  to?: "leader" | "backup";
  kind?: string;
  urgency?: "urgent" | "normal" | "bulk";
}

export type RequestOptions = Omit<
  SendOptions,
  "user" | "writer" | "sequence"
> & {
  /** How long to wait for the tab's reply. Default: 10,000. */
  waitMs?: number;
};

export interface Sent {
  id: string;
  /** The `id` that browser tabs see on this message. */
  correlation: string;
  revision: number;
  repeated: boolean;
}

export interface DeleteOptions extends Order, PartOptions {
  /**
   * Writes only if the key has this revision (compare-and-set). Use 0 for a key
   * that must not exist.
   */
  ifRevision?: number;
  /**
   * Writes only if this is the current leader's epoch. Add `role`, `partition`
   * or `slot` if the epoch belongs to such an election.
   */
  epoch?: number;
  /**
   * Writes only if this term is still current. An explicit `undefined` fails
   * with `STALE_EPOCH`, so a follower can safely pass `elector.term`.
   */
  term?: Term;
}

export interface SetOptions extends DeleteOptions {
  ttlMs?: number;
  /**
   * From now on, accepts only writes to this key that carry the current
   * leader's epoch.
   */
  leaderOnly?: boolean;
}

export interface Version<Value = unknown> {
  key: string;
  revision: number;
  /** A `Buffer` if it isn't JSON. */
  value?: Value;
  writer: string;
  writtenMs: number;
  ttlMs?: number;
  leaderOnly?: boolean;
  deleted?: boolean;
  expired?: boolean;
}

export interface MemberOptions extends Order {
  /**
   * Expires the admission or removal after this time. The user's token then
   * determines access again.
   */
  ttlMs?: number;
}

export interface MoveOptions extends ScopeOptions, RoleOptions {
  /** Affects only the leader with this epoch. Default: the current leader. */
  epoch?: number;
}

export interface WatchOptions extends Abortable {
  users?: readonly string[];
  rooms?: readonly string[];
  types?: readonly (
    "leader" | "presence" | "state" | "false_claim" | "message" | "role"
  )[];
  /**
   * Resumes after the event with this `id`, which must come from a watch with
   * the same filters.
   */
  after?: string;
}

interface OfGroup {
  revision: number;
  /** Either `user` or `room` is set. */
  user?: string;
  room?: string;
  /** In a room, the member who owns `device`. */
  member?: string;
}

interface OfScope extends OfGroup {
  scope: "group" | "device";
  device: string | null;
  tab: string | null;
  epoch: number;
}

interface KeptBy {
  /**
   * The sending device. If `tab` is null, this is the `sub` claim of the
   * backend token that sent the message.
   */
  sender: string | null;
  tab: string | null;
  session: number;
  /** The thumbprint of the device's verified key. */
  deviceKey?: string;
}

/**
 * The reasons use the same words as `baton why`. They may be missing from the
 * initial events that describe the current state.
 */
interface OfHolder extends OfScope {
  session: number;
  /** Why the previous term ended. */
  endReason?: string;
  /** Why this session won. */
  winReason?: string;
}

/**
 * An event from `watch`. Ignore unknown types, because newer relays may add
 * more.
 */
export type Change =
  | (OfHolder & { type: "leader"; partition?: number })
  | (OfHolder & { type: "role"; role: string })
  | (OfScope & { type: "false_claim"; currentEpoch: number; role?: string })
  | (OfGroup &
      Tab & {
        type: "presence";
        status: "online" | "away" | "offline";
        /** Why the tab is away or offline. */
        endReason?: string;
        deviceKey?: string;
      })
  | (OfGroup & KeptBy & { type: "message"; kind: string; messageId: string })
  | (OfGroup & { type: "state"; key: string | null; deleted: boolean })
  | (OfGroup & { type: "forgotten" })
  | { type: "reset"; reason: string }
  | { type: "synced"; revision: number };

export type WatchEvent = Change & { id: string };
