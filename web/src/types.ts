/* The API of @baton/client. */
import type { BatonError } from "./errors.js";
import type { Room, RoomOptions } from "./rooms/room-types.js";
import type { Conflict, SharedState, StateOptions } from "./state/types.js";
import type { Stores } from "./stores.js";

export type { BatonError };
export type { Store, Stores } from "./stores.js";
export type * from "./rooms/room-types.js";
export type * from "./state/types.js";

/**
 * "device": one tab of each device leads. "user": one tab of one of the user's
 * devices leads.
 */
export type Scope = "device" | "user";

export interface Term<State = unknown> {
  readonly scope: Scope;
  /**
   * Rises with each new holder. Send it with each write, so that your storage
   * can refuse writes with an older one. 0 while `warm` code prepares. A local
   * term has one between 0 and 1, or -1 with the option `local`.
   */
  readonly epoch: number;
  /** The device elected this tab by itself; the cluster knows nothing of it. */
  readonly local?: boolean;
  /**
   * Aborts before another tab can lead: after a hand-off, a freeze or a lost
   * connection. Then `signal.reason.why` is an EndReason.
   */
  readonly signal: AbortSignal;
  /**
   * How many ms this tab will still lead for certain, by the current clock; 0:
   * it doesn't lead. Code may run after a sleep before the signal has aborted;
   * this call aborts it. Call it right before an action that no epoch can
   * protect, such as a notification.
   */
  right(): number;
  /**
   * The previous holder's state at first; set it for the next one. It can be
   * any JSON value up to 65,000 bytes. A longer one is left out and reported by
   * on("error"). A tab's functions for one scope share it.
   */
  state: State | undefined;
  /**
   * Resolves when this tab leads. With `warm`, it also says that the current
   * holder may stop.
   */
  ready(): Promise<void>;
}

/** Each term that lead() passes has this, too. */
export interface Responder {
  /**
   * Answers the requests to this role until the term ends, in place of the
   * tab's respond(). Returns a function that ends this.
   */
  respond<T = unknown>(handler: Handler<T>): () => void;
}

export interface LeadOptions {
  /**
   * Call the function while another tab still leads. This tab leads after
   * `await term.ready()`.
   */
  warm?: boolean;
  /**
   * For "device": while no relay is reachable, the device's tabs elect a leader
   * by themselves.
   */
  local?: boolean;
}

export interface RoleOptions extends Pick<LeadOptions, "warm"> {
  /**
   * "device": one tab of each device leads, also without a network. Default:
   * "user".
   */
  per?: Scope;
  /** The tab contends only while it has this among its `features`. */
  feature?: string;
  /** From -100 to 100. For this role, it replaces the tab's priority. */
  priority?: number;
}

/** The term of a scope, a named role or a slot. */
export interface AnyTerm<State = unknown> extends Omit<Term<State>, "scope"> {
  /** The name given to lead(). */
  readonly scope: string;
}

/** The term of a named role. */
export interface RoleTerm<State = unknown> extends AnyTerm<State>, Responder {}

/** The term of one of at most `slots` workers. */
export interface SlotTerm<State = unknown> extends AnyTerm<State> {
  /** From 0 to `slots` - 1. Each slot has its own epochs and state. */
  readonly slot: number;
}

export interface SendOptions {
  /** Sends as the leader; the message is refused if the term is over. */
  term?: AnyTerm;
  /**
   * The cluster keeps the message for devices that are away. Default: true for
   * "all" and for a named device. Never for a role or "backend".
   */
  keep?: boolean;
  /**
   * Overtakes waiting messages of a lower urgency; with `keep`, no kept ones at
   * its receiver. Default: "normal".
   */
  urgency?: "urgent" | "normal" | "bulk";
  /** Your word for it, up to 64 bytes; receivers and the webhook get it. */
  kind?: string;
  /**
   * Only the newest counts, as for a cursor. The message replaces this tab's
   * waiting one with `latest` and the same target, `kind` and `urgency`, whose
   * send() then resolves. It isn't kept.
   */
  latest?: boolean;
}

export interface RequestOptions extends Pick<SendOptions, "term" | "urgency"> {
  /** In ms, including any wait for a connection. Default: 10,000. */
  timeout?: number;
  signal?: AbortSignal;
  /** Only for "backend": your word for the request, up to 64 bytes. */
  kind?: string;
}

/** Returns the answer, or a promise of it. `from` names the asking tab. */
export type Handler<T = unknown> = (data: T, from: Message) => unknown;

export type DeviceKind = "desktop" | "laptop" | "tablet" | "phone" | "server";
export type Network = "ethernet" | "wifi" | "4g" | "3g" | "slow" | "offline";

/**
 * The values for elections. "auto": the browser's value, if it has one; null:
 * not reported.
 */
export interface Capabilities {
  battery?: number | "auto" | null;
  charging?: boolean | "auto" | null;
  kind?: DeviceKind | "auto" | null;
  network?: Network | "auto" | null;
  visible?: boolean | "auto" | null;
  cores?: number | "auto" | null;
  /** In MB. */
  memory?: number | "auto" | null;
  /** From -100 to 100, chosen by your app. */
  priority?: number | null;
}

export interface Changes<Activity = string> extends Capabilities {
  /**
   * The user's activity here, for the user's other devices: text or any JSON
   * value, up to 1,024 bytes. null clears it.
   */
  activity?: Activity;
  /** Replaces those given to connect(). */
  features?: string[];
}

/* A CryptoKey, also for programs without the types of browsers. */
type WebKey = typeof globalThis extends { CryptoKey: { prototype: infer Key } }
  ? Key
  : object;

/** A pair of Web Crypto, for ECDSA with P-256. */
export interface KeyPair {
  privateKey: WebKey;
  publicKey: WebKey;
}

export interface DeviceKey {
  /** The key's thumbprint. Your login puts it into the claim `cnf.jkt`. */
  readonly jkt: string;
  /** For a login service that wants its own proof (DPoP). */
  readonly keyPair: KeyPair;
}

/**
 * An AES-GCM CryptoKey that may encrypt and decrypt, 16 or 32 random bytes, or
 * a passphrase. Its salt needn't be secret, but should be this user's alone.
 */
export type Key =
  | { readonly algorithm: { name: string }; readonly usages: string[] }
  | Uint8Array
  | { passphrase: string; salt: string };

export interface Options {
  /**
   * Called before each connection, and before the old token expires. It gets an
   * argument only with `deviceKey`. With null, the client stays offline, and
   * asks again.
   */
  token?:
    | string
    | (() => string | null | Promise<string | null>)
    | ((key: DeviceKey) => string | null | Promise<string | null>);
  /**
   * Proves a key to the relay, so that the tokens work on no other device.
   * true: the library makes one that can't be exported, and keeps it.
   */
  deviceKey?: boolean | KeyPair;
  /**
   * Shared state is locked after so many ms without a relay, also in later
   * pages. Default: never.
   */
  offlineFor?: number;
  /**
   * Saves a phone's battery. If this tab falls silent, its successor waits up to
   * so many ms (5,000 to 120,000). In return, the relay pings it only about twice
   * in that time. A close or hand-off stays fast. Default: under 5 s.
   * Without a URL, it lets a leader block for that long. Default there: 3 s.
   */
  failover?: number;
  /**
   * Separates connections and storage. Users are separate without it, but a
   * page that gets no token offline needs it to find its own user's state.
   */
  scope?: string | Record<string, string>;
  /**
   * Encrypts values, messages and term.state from end to end. Of a list, the
   * first key encrypts, and all decrypt. undefined is an error: say false.
   */
  encrypt?: Key | Key[] | false;
  /**
   * With `encrypt`: messages to and from your backend pass as plaintext, so a
   * relay can read and forge them. Default: they are refused.
   */
  plainBackend?: boolean;
  capabilities?: Capabilities;
  /**
   * Your own capabilities, such as "print": up to 16 names. Other devices see
   * them, and a policy can weigh them in elections.
   */
  features?: string[];
  /** Aborting it rejects connect(), or closes the client afterwards. */
  signal?: AbortSignal;
  /** false: connect() resolves at once, and a refusal shows in the status. */
  wait?: boolean;
  /**
   * true: returns an inert client for server-side rendering, which stores
   * nothing and never leads. Default: true on the servers of SvelteKit and
   * Next.js, unless the call has a URL, and has a `device` or gets a token there.
   */
  ssr?: boolean;
  eligible?: {
    /** false: this tab never leads, even if it calls lead(). */
    tab?: boolean;
    /**
     * Unless true, or "unless-battery-low" with enough battery, this device
     * leads the user only if no other can.
     */
    device?: boolean | "unless-battery-low";
  };
  lifecycle?: {
    /** Leave when the browser freezes the tab. Default: true. */
    resignOnFreeze?: boolean;
    /** Default: "desktop", so hidden tabs on phones disconnect. */
    connectWhenHidden?: "always" | "desktop" | "never";
  };
  /** A permanent name. Default: a random one, kept in the browser's storage. */
  device?: string;
  /** Unique on the device. Default: random. */
  tab?: string;
  /**
   * Where messages wait without a connection. "indexeddb" outlives the page.
   */
  queue?: "memory" | "indexeddb";
  /**
   * Ways to share the connection; the first one that works is used. Default:
   * all three, in this order.
   */
  transports?: Transport[];
  /**
   * URL of this file on the page's own origin, for the SharedWorker. Default:
   * where it was loaded from.
   */
  worker?: string | URL;
  /**
   * A class that replaces the global WebSocket. Then connections aren't shared.
   */
  webSocket?: WebSocketClass;
}

/** The options of connect() without a URL. */
export type LocalOptions = Pick<
  Options,
  | "scope"
  | "capabilities"
  | "features"
  | "signal"
  | "wait"
  | "ssr"
  | "eligible"
  | "failover"
  | "lifecycle"
  | "device"
  | "tab"
>;

/**
 * Where the connection is: in a SharedWorker, in one of the device's tabs, or
 * in this tab for itself.
 */
export type Transport = "worker" | "tab" | "own";

/** The used part of a WebSocket. */
export interface WebSocketLike {
  binaryType: string;
  readonly bufferedAmount: number;
  readonly readyState?: number;
  onopen: ((event: never) => void) | null;
  onmessage: ((event: never) => void) | null;
  onclose: ((event: never) => void) | null;
  send(data: ArrayBuffer): void;
  close(code?: number, reason?: string): void;
}
export type WebSocketClass = new (
  url: string,
  protocols: string[],
) => WebSocketLike;

export interface Leader {
  /** For a named role, it's that name. TypeScript finds it in `role`. */
  scope: Scope;
  /** These two are set only for a named role. */
  role?: string;
  per?: Scope;
  /** "device/tab"; empty if no tab leads. */
  holder: string;
  device: string;
  tab: string;
  epoch: number;
  isMe: boolean;
}

export interface Device<Activity = string> {
  device: string;
  presence: "active" | "away" | "frozen" | "offline";
  /** The device's leader tab and its epoch; empty and 0 if none leads. */
  tab: string;
  epoch: number;
  tabs: number;
  /** Empty if it has none. */
  activity: Activity | "";
  /** Of its leader tab, or of another tab if none leads. */
  capabilities: Capabilities;
  /** Of any of its tabs. */
  features: string[];
  /** Its roles with `per: "device"` that have a holder; absent without any. */
  roles?: string[];
}

export interface Message<Data = unknown> {
  /** Marks the message in the logs of relays and nodes; empty from old pages. */
  id: string;
  kind: string;
  /** It was sent while this device was away. */
  recovered: boolean;
  /** The sender; both are empty for your backend. */
  device: string;
  tab: string;
  /** The scope that the sender led, and its epoch; 0 if it sent no term. */
  scope?: Scope;
  /** Set if `scope` is the name of a role. */
  role?: string;
  epoch: number;
  bytes: Uint8Array;
  /** The bytes parsed as JSON; undefined if they aren't. */
  readonly data: Data;
}

export interface Status {
  state: "connecting" | "online" | "offline" | "closed";
  /**
   * No majority of the cluster answers: shown data may be old, and no new
   * leader is elected.
   */
  stale: boolean;
  relay: string;
  /** The token's user, as the relay read it: "namespace/user". Empty before. */
  user: string;
  transport: Transport;
  /** Why the tab is offline or closed. */
  reason: string;
  /** The WebSocket's close code, if that's the reason. */
  code: number;
}

/** The device's connection to its relay. */
export interface Quality {
  /** A recent round trip in ms, with any time in the network's queues. */
  rtt: number;
  /** Bytes that wait for their turn: on this device, and at the relay. */
  backlog: { up: number; down: number };
  /** "http": WebSockets don't get through. */
  via: "websocket" | "http";
}

export interface Events<Data = unknown, Activity = string> {
  leader: Leader;
  presence: { devices: Device<Activity>[] };
  message: Message<Data>;
  /** Messages or events may be lost. The current state is complete. */
  gap: undefined;
  /** Of any name in state(). */
  conflict: Conflict;
  status: Status;
  /** When it has changed; at most four times a second. */
  quality: Quality;
  /**
   * A function in lead() threw, a term.state was too long, or something didn't
   * decrypt. Without a listener, errors go to the console.
   */
  error: unknown;
}

/**
 * "leader" and "backup" of the user; "all" tabs of the user; "device": the
 * other tabs of this device; your "backend"; or a device, tab or role by name.
 */
export type Target =
  | "leader"
  | "backup"
  | "all"
  | "device"
  | "backend"
  | {
      device?: string;
      tab?: string;
      role?: "leader" | "backup" | (string & {});
    };

/** This tab's messages, without requests. */
export interface Counts {
  /** Calls of send() that succeeded. */
  sent: number;
  /** Calls of send() that failed. */
  lost: number;
  /** Messages that a listener got. */
  delivered: number;
  /** Those of them that were sent while the device was away. */
  recovered: number;
  gaps: number;
  /** The `id` of the last message given to send(). */
  last: string;
}

export interface Snapshot {
  device: string;
  tab: string;
  session: number;
  status: Status;
  leaders: Leader[];
  devices: Device[];
  /** The roles of this tab. */
  roles: Record<Scope, string>;
  /**
   * For how many ms this tab may lead without another message from the relay.
   */
  right: Record<Scope, number>;
  /** Requests without an answer or a connection. */
  queue: number;
  messages: Counts;
  /** Round trips to the relay in ms. */
  rtt: { p50: number; p95: number; n: number };
  /**
   * Answered pings, and those answered so late that the tab was probably
   * frozen.
   */
  pings: number;
  log: { time: number; text: string }[];
}

/** What a sign-out has dropped, in all tabs and in storage. */
export interface SignedOut {
  /** Either number is above 0. */
  dropped: boolean;
  /** Writes of shared state that the cluster hadn't confirmed. */
  writes: number;
  /** Messages that no relay had confirmed. */
  messages: number;
}

/** A buffer, a typed array, a DataView or a Blob. */
export type Bytes =
  | ArrayBufferLike
  | ArrayBufferView
  | { readonly size: number; arrayBuffer(): Promise<ArrayBuffer> };

/** `Data` and `Activity` are your types of messages and activities. */
export interface Baton<Data = unknown, Activity = string> {
  readonly device: string;
  readonly tab: string;
  /**
   * Calls `run` whenever this tab leads `scope`; immediately if it does
   * already. If `run` throws, it's called again after a growing pause. Returns
   * a function that ends this. Without a call of lead(), the tab stays an
   * observer.
   */
  lead<State = unknown>(
    scope: Scope,
    run: (term: Term<State> & Responder) => unknown,
    options?: LeadOptions,
  ): () => void;
  /** The same for the role with this name, which has its own election. */
  lead<State = unknown>(
    name: string,
    run: (term: RoleTerm<State>) => unknown,
    options?: RoleOptions & { slots?: undefined },
  ): () => void;
  /** Runs `run` in at most `slots` of the user's tabs that use this name. */
  lead<State = unknown>(
    name: string,
    run: (term: SlotTerm<State> & Responder) => unknown,
    options: { slots: number },
  ): () => void;
  /**
   * Calls `listener` for each event, and at once for the current leader,
   * presence, status and quality. Returns a function that ends this.
   */
  on<K extends keyof Events>(
    name: K,
    listener: (event: Events<Data, Activity>[K]) => void,
  ): () => void;
  /** Reports changes of this tab. Calls in quick succession share a message. */
  update(
    changes: Changes<string extends Activity ? unknown : Activity | null>,
  ): Promise<void>;
  /**
   * Sends bytes as they are, anything else as JSON; up to 65,536 bytes. With a
   * term, the message is sent as the leader, and refused if the term is over.
   * For "backend", it resolves when the backend has accepted the message, or
   * rejects with a BackendError.
   */
  send(
    to: Target,
    data: Data | Bytes,
    options?: AnyTerm | SendOptions,
  ): Promise<void>;
  /**
   * Asks one tab, and resolves with the answer of its handler. For a device,
   * that's its leader tab, or else its newest. Rejects with a RequestError.
   * For "backend", it resolves with the body of the backend's response, or
   * rejects with a BackendError.
   */
  request<T = unknown>(
    to: Exclude<Target, "all">,
    data: unknown,
    options?: RequestOptions,
  ): Promise<T>;
  /**
   * Answers requests to this tab; of several handlers, the newest does. Returns
   * a function that ends this.
   */
  respond<T = unknown>(handler: Handler<T>): () => void;
  /** Stops leading, in favour of the next candidate or the named device. */
  resign(
    scope: Scope | (string & {}),
    options?: { reason?: string; to?: string },
  ): Promise<void>;
  /**
   * Returns true in exactly one of the user's tabs on all devices, for `ttl`
   * ms. A second call by the same tab also returns true, but doesn't extend the
   * time. Default: 30,000.
   */
  claim(key: string, options?: { ttl?: number }): Promise<boolean>;
  /** The map with that name, which all of the user's devices share. */
  state<T extends object = Record<string, unknown>>(
    name: string,
    options?: StateOptions<T>,
  ): SharedState<T>;
  /**
   * Enters a room that several users share. Resolves like connect(), also
   * offline, and rejects if the relay refuses. Until the room is closed, each
   * call with its name gives the same object.
   */
  join<RoomData = unknown, RoomActivity = string>(
    name: string,
    options?: RoomOptions,
  ): Promise<Room<RoomData, RoomActivity>>;
  join(name: string, options?: RoomOptions): Promise<Room>;
  close(): Promise<void>;
  /**
   * Closes the user's clients in all tabs of this device, which ends their
   * terms, and erases what the browser has stored for the user. Works offline.
   */
  signOut(): Promise<SignedOut>;
  readonly stores: Stores<Leader, Device<Activity>>;
  readonly debug: {
    snapshot(): Snapshot;
    /** Measures one round trip to the relay. */
    ping(): Promise<number>;
  };
}

export interface RequestError extends BatonError {
  /** False: no handler got the request, so it's safe to ask again. */
  maybeDone: boolean;
}

/**
 * The error of send() and request() for "backend". `status` is "REFUSED" for a
 * response with 4xx, and "FAILED" for another one without an answer.
 */
export interface BackendError extends RequestError {
  /** Of the backend's response, if one came. */
  httpStatus?: number;
  /** The body of a refusal, read like an answer. */
  data?: unknown;
}

/**
 * Why a term has ended, in the words of `baton why`. These are the common ones;
 * a relay may send others.
 */
export type EndReason =
  | "closed"
  | "demoted"
  | "disconnected"
  | "failed"
  | "frozen"
  | "handoff"
  | "idle"
  | "outranked"
  | "relay_lost"
  | "removed"
  | "resigned"
  | "rotation"
  | "silent"
  | "token_expired"
  | "token_revoked"
  | "unknown"
  | (string & {});
