import type { Agent } from "node:http";

import type { TermEnded } from "./errors.js";

export interface Options {
  /** Tried in this order. Default: `BATON_RELAYS`, with commas. */
  relays?: string | readonly string[];
  /**
   * Has the permission `baton:backend`. A function is called for each request.
   * Default: `BATON_BACKEND_TOKEN`.
   */
  token?: string | (() => string | Promise<string>);
  /** A call begins no retry after this time. Default: 10,000. */
  timeoutMs?: number;
  /** For your own authority or proxy. It should keep connections alive. */
  agent?: Agent;
  /** Gets warnings, and errors that the client handles. Default: the console. */
  onError?: (error: unknown) => void;
}

export interface Abortable {
  signal?: AbortSignal;
}

interface WorkOptions extends Abortable {
  /**
   * The longest pause that a term survives: 1,000 to 240,000. A dead holder is
   * replaced after up to 1.4 times as long. Default: 8,000.
   */
  ttlMs?: number;
  /**
   * For how long a successor waits for work that was asked to stop: up to a day.
   * Default: 300,000.
   */
  stopTimeoutMs?: number;
}

export interface LeadOptions extends WorkOptions {
  /** Limits the wait for the baton, but not the work. 0 only tries. */
  waitMs?: number;
  /** Names the worker. Default: the host's name and the process id. */
  device?: string;
  /** -100 to 100. Like `features`, it counts towards the worker's score. */
  priority?: number;
  features?: readonly string[];
  /** Contends for this role, also with pages. A room needs one. */
  role?: string;
  /** Lets this many workers lead at once, each in a slot of `pool`. */
  slots?: number;
  pool?: string;
}

export interface LockOptions extends LeadOptions {
  /**
   * After this time, the lock passes on and the call throws, even if the work
   * hangs. Default: no limit.
   */
  maxRunMs?: number;
}

/** A lock that you release yourself, or with `await using`. */
export interface Lock<State = unknown> extends Term<State> {
  /** Throws `TermEnded` if the lock was lost meanwhile. A second call does nothing. */
  release(): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;
}

export interface PartitionOptions extends WorkOptions {
  /** Sets the worker's share: up to 1,000. Default: 1. */
  weight?: number;
  /**
   * Unique in the group. A worker that returns under it after a crash gets the
   * same partitions, unless the others have them by then.
   */
  name?: string;
  /** The partitions wait for a restart under `name` also after a stop. */
  keep?: boolean;
  /** Work that throws runs again after a pause, instead of stopping the worker. */
  retry?: boolean;
  /** If the others have another count, the worker waits for their end instead of failing. */
  repartition?: boolean;
}

/** Needs `key`, a period or both. */
export interface OnceOptions
  extends WorkOptions, Pick<LockOptions, "device" | "waitMs" | "maxRunMs"> {
  /** Names the run alike on all replicas, such as "2027-01-31". */
  key?: string | number;
  /** The job's period, such as "5m" or "1d". Without `key`, it runs once in each. */
  every?: string;
  /** The period as a number. */
  everyMs?: number;
  /** Your scheduler's time zone, such as "Europe/Berlin". Default: the local one. */
  timeZone?: string;
  /** A fixed time zone instead: its time minus UTC. */
  utcOffsetMs?: number;
  /** How often a key may begin, on all replicas together. Default: 3. */
  attempts?: number;
  /** Returns instead of waiting while another replica runs this key. */
  skip?: boolean;
  /** Returns instead of waiting while any key of this job runs. */
  skipBusy?: boolean;
  /**
   * The pause after a key's first failed attempt, on all replicas. It doubles up
   * to a minute, and 0 turns it off. Default: 5,000.
   */
  backoffMs?: number;
}

/** The term in which a job runs. */
export interface Run<State = unknown> extends Term<State> {
  readonly key: string;
  /** Counts from 1. */
  readonly attempt: number;
}

/** `ran` tells whether this call ran the work. `failed`: no attempt is left. */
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
  /** Published before `onElected`. If that fails, the elector leads and retries. */
  value?: unknown;
  /** May return at once, or work until the term ends. If it throws, the term ends. */
  onElected?: Work<State>;
  /** Called as soon as the term ends. The successor waits for both callbacks. */
  onLost?: (reason: TermEnded["reason"], term: Term<State>) => unknown;
}

/** Contends in the background, and again after each term or error. */
export interface Elector<State = unknown> {
  /** Reads the clock, so it is also right after a pause. */
  readonly isLeader: boolean;
  /** Only while it leads. */
  readonly term: Term<State> | undefined;
  /** Does nothing if it has started. It keeps the process alive until `stop`. */
  start(): this;
  /** Resolves after the hand-over. That needs the callbacks' end, so they must not await it. */
  stop(): Promise<void>;
}

/** One time as the leader. */
export interface Term<State = unknown> {
  /** Rises with each leader. Let your storage refuse lower ones. */
  readonly epoch: number;
  /** Counts from 0, and is 0 without `slots`. */
  readonly slot: number;
  /** Counts from 0, and is 0 outside of `leadPartitions`. */
  readonly partition: number;
  /** Aborts before another worker can lead. */
  readonly signal: AbortSignal;
  /** From the predecessor. The successor gets it when your work returns. */
  state: State | undefined;
  /** Throws the signal's reason once the term has ended. */
  check(): void;
  /** For how many ms no other worker can lead, or 0 after the end. */
  right(): number;
  /** Sets `state` and stores it, so that it survives a crash. `undefined` erases it. */
  save(state: State | undefined, options?: Abortable): Promise<void>;
  /** Shows up to 4 KiB of JSON to `leader` and `observe`, until the term ends. */
  publish(value: unknown, options?: Abortable): Promise<void>;
  /** Asks the cluster whether this epoch still leads. */
  verify(options?: Abortable): Promise<boolean>;
}

/** Runs for one term. */
export type Work<State = unknown, T = unknown> = (term: Term<State>) => T;

/** Chooses one device's baton instead of the user's. */
export interface ScopeOptions extends Abortable {
  device?: string;
}

/** Chooses a named role of the user or room, or with `device` of that device. */
export interface RoleOptions {
  role?: string;
}

/** Chooses a role, a partition, or a slot of a pool, instead of the group's baton. */
export interface PartOptions extends RoleOptions {
  partition?: number;
  slot?: number;
  pool?: string;
}

export interface LeaderOptions extends ScopeOptions, PartOptions, ReadOptions {
  /** Also reads what the holder has published. */
  value?: boolean;
}

export interface ReadOptions extends Abortable {
  /** A stale answer needs no majority. */
  consistency?: "linearizable" | "stale";
}

export interface Tab {
  device: string;
  tab: string;
  session: number;
}

/** A device in a room has its user. */
interface Member {
  user?: string;
}

export type Right = "read" | "write" | "send" | "lead";

export interface Leader<Value = unknown> {
  /** One of these two names the group. */
  user?: string;
  room?: string;
  role?: string;
  holder: (Tab & Member) | null;
  backup: (Tab & Member) | null;
  /** 0 without a holder. */
  epoch: number;
  sinceMs: number;
  handingOver: boolean;
  /** Lists the named roles, if a call without `role` finds no holder. */
  hint?: string;
  /** What the holder has published in this term, if you asked for it. */
  value?: Value;
  /** Only stale answers have these. */
  ageMs?: number;
  ageUnknown?: boolean;
}

export interface Device extends Member {
  device: string;
  presence: "active" | "away" | "frozen";
  /** Its leader; empty if it has none. */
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
  /** Older relays don't list them. */
  roles?: HeldRole[];
  /** True while no majority answers. */
  stale: boolean;
}

/** Makes a write take effect once. By default, the client draws an `id`. */
export interface Order extends Abortable {
  id?: string;
  /** These keep a writer's order also behind a proxy that delays requests. */
  writer?: string;
  sequence?: number;
}

export interface SendOptions extends Order, RoleOptions {
  /** In a room: only this user's devices. */
  user?: string;
  device?: string;
  tab?: string;
  /** The cluster doesn't keep such a message. */
  to?: "leader" | "backup";
  kind?: string;
  urgency?: "urgent" | "normal" | "bulk";
}

export type RequestOptions = Omit<
  SendOptions,
  "user" | "writer" | "sequence"
> & {
  /** For the page's answer. Default: 10,000. */
  waitMs?: number;
};

export interface Sent {
  id: string;
  /** The message's `id` in pages. */
  correlation: string;
  revision: number;
  repeated: boolean;
}

export interface DeleteOptions extends Order, PartOptions {
  /** Must be the key's revision, or 0 for an absent key. */
  ifRevision?: number;
  /** Must be that of the user's leader, or of the role, partition or slot. */
  epoch?: number;
  /** Stands for its epoch and scope. With `undefined`, the write fails. */
  term?: Term;
}

export interface SetOptions extends DeleteOptions {
  ttlMs?: number;
  /** From now on, the key takes only writes with the current epoch. */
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
  /** After this time, the user's token decides again. */
  ttlMs?: number;
}

export interface MoveOptions extends ScopeOptions, RoleOptions {
  /** Names the holder that loses its baton. Default: the current one. */
  epoch?: number;
}

export interface WatchOptions extends Abortable {
  users?: readonly string[];
  rooms?: readonly string[];
  types?: readonly (
    "leader" | "presence" | "state" | "false_claim" | "message" | "role"
  )[];
  /** The `id` of the last event of a watch with the same options. */
  after?: string;
}

interface OfGroup {
  revision: number;
  /** One of these two names the group. */
  user?: string;
  room?: string;
  /** In a room: the user of `device`. */
  member?: string;
}

interface OfScope extends OfGroup {
  scope: "group" | "device";
  device: string | null;
  tab: string | null;
  epoch: number;
}

interface KeptBy {
  /** A device, or without a tab the `sub` of a backend's token. */
  sender: string | null;
  tab: string | null;
  session: number;
  /** The thumbprint of the key that the device has proven. */
  deviceKey?: string;
}

/** The reasons are words of `baton why`. A picture's events may lack them. */
interface OfHolder extends OfScope {
  session: number;
  /** Why the previous term ended. */
  endReason?: string;
  /** Why this session won. */
  winReason?: string;
}

/** Later relays may send further types. */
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
