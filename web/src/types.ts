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
 * The two built-in roles. "user" elects one tab across all of the user's
 * devices, and "device" elects one tab on each device.
 */
export type Scope = "device" | "user";

/**
 * One period of leadership. lead() passes a term to your function each time
 * this tab becomes the leader.
 */
export interface Term<State = unknown> {
  /** The role that this term belongs to. */
  readonly scope: Scope;
  /**
   * The fencing token: a number that increases with each new leader. Send it
   * with every write, so that your storage can reject a former leader's writes.
   *
   * It is an integer when the cluster elects the leader, and a fraction between
   * 0 and 1 when this browser's tabs do. It is 0 while a `warm` function
   * prepares, and -1 when the `local` option has elected a temporary leader.
   */
  readonly epoch: number;
  /**
   * True if this browser's tabs elected the leader among themselves. The
   * cluster can't verify such a term.
   */
  readonly local?: boolean;
  /**
   * Aborts when this tab must stop leading, for example after a hand-off, a
   * freeze or a lost connection. It aborts before another tab can lead, unless
   * this tab is blocked or asleep. Pass it to fetch() and use it to cancel your
   * timers. `signal.reason.why` names the cause (see EndReason).
   */
  readonly signal: AbortSignal;
  /**
   * Returns the remaining lease time: the number of milliseconds for which this
   * tab is certain to stay the leader, or 0 if it no longer leads.
   *
   * Check it just before an action that a fencing token can't protect, such as
   * showing a notification. After the computer wakes from sleep, your code can
   * run before `signal` aborts, but right() is always up to date.
   */
  right(): number;
  /**
   * A JSON value that passes from each leader to the next. It starts as the
   * previous leader's value. Assign it whenever your progress changes. The
   * value is lost if the leader crashes.
   *
   * A value above 65,000 bytes isn't passed on, and the "error" event reports
   * that. All of a tab's functions for one role share the value.
   */
  state: State | undefined;
  /**
   * Resolves when this tab is the leader. With the `warm` option, call it when
   * you have finished preparing, so that the current leader hands over.
   */
  ready(): Promise<void>;
}

/** The part of a term that lets the leader answer requests to its role. */
export interface Responder {
  /**
   * Answers requests to this role until the term ends. This handler takes
   * precedence over a handler passed to baton.respond(). Returns a function
   * that removes the handler.
   */
  respond<T = unknown>(handler: Handler<T>): () => void;
}

/** The options of lead() for the built-in roles "user" and "device". */
export interface LeadOptions {
  /**
   * Calls your function while the old leader is still working, so that this tab
   * can prepare and take over without a pause. This tab leads once
   * `await term.ready()` has returned.
   */
  warm?: boolean;
  /**
   * Only for the built-in "device" role: while the cluster is unreachable, this
   * device's tabs elect a temporary leader among themselves. Set the option in
   * every tab.
   */
  local?: boolean;
}

/** The options of lead() for a role that you name yourself. */
export interface RoleOptions extends Pick<LeadOptions, "warm"> {
  /**
   * "user" (the default) elects one tab across all of the user's devices.
   * "device" elects one tab on each device, and also works offline.
   */
  per?: Scope;
  /**
   * The tab is a candidate only while this label is among the `features` that
   * you passed to connect() or update().
   */
  feature?: string;
  /**
   * This tab's priority in the role's election, from -100 to 100. Higher values
   * are preferred. It overrides the tab's `priority` capability.
   */
  priority?: number;
}

/**
 * A period of leadership of any kind of role. Pass it as the `term` option to
 * make a message or a write depend on this tab still being the leader.
 */
export interface AnyTerm<State = unknown> extends Omit<Term<State>, "scope"> {
  /** The name of the role, as passed to lead(). */
  readonly scope: string;
}

/** One period of leadership of a role that you named in lead(). */
export interface RoleTerm<State = unknown> extends AnyTerm<State>, Responder {}

/** One period of leadership of a slot, in a role with the `slots` option. */
export interface SlotTerm<State = unknown> extends AnyTerm<State> {
  /**
   * The slot that this tab occupies, from 0 to `slots` - 1. Each slot has its
   * own epochs and its own `state`.
   */
  readonly slot: number;
}

/** The options of send(). */
export interface SendOptions {
  /**
   * The term that lead() passed to your function. The call fails with
   * STALE_EPOCH if this tab is no longer the leader.
   */
  term?: AnyTerm;
  /**
   * Whether the cluster retains the message for a short time, so that offline
   * devices receive it when they reconnect. Defaults to true for "all" and for
   * a named device. Messages to a role or to "backend" are never retained.
   */
  keep?: boolean;
  /**
   * More urgent messages overtake messages that are queued because of the rate
   * limit or a slow network. Recipients still get retained messages in the
   * order in which the cluster stored them. Defaults to "normal".
   */
  urgency?: "urgent" | "normal" | "bulk";
  /**
   * Your own label for the message, of up to 64 bytes. Recipients and webhooks
   * see it as `kind`.
   */
  kind?: string;
  /**
   * Set this when only the newest value matters, as for a cursor position. The
   * message replaces this tab's queued `latest` message with the same target,
   * `kind` and `urgency`. Such messages aren't retained for offline devices.
   */
  latest?: boolean;
}

/** The options of request(). */
export interface RequestOptions extends Pick<SendOptions, "term" | "urgency"> {
  /**
   * How long to wait for the answer, in milliseconds, including any wait for a
   * connection. Defaults to 10,000.
   */
  timeout?: number;
  /** Aborting this signal rejects the request. The handler may still run. */
  signal?: AbortSignal;
  /**
   * Your own label for a request to "backend", of up to 64 bytes. Other targets
   * ignore it.
   */
  kind?: string;
}

/**
 * Handles a request, and returns the answer or a promise of the answer. `from`
 * identifies the tab that sent the request.
 */
export type Handler<T = unknown> = (data: T, from: Message) => unknown;

/** The type of a device. By default, elections prefer larger devices. */
export type DeviceKind = "desktop" | "laptop" | "tablet" | "phone" | "server";
/** The type of a device's network. By default, elections prefer faster ones. */
export type Network = "ethernet" | "wifi" | "4g" | "3g" | "slow" | "offline";

/**
 * Facts about a tab and its device, which Baton uses to rank the candidates in
 * an election. By default, or with "auto", the library reports what the browser
 * knows. Pass a value to override that, or null to report nothing.
 */
export interface Capabilities {
  /** The battery level, from 0 to 100 percent. */
  battery?: number | "auto" | null;
  /** Whether the device is plugged in. */
  charging?: boolean | "auto" | null;
  /** The type of the device, such as "laptop" or "phone". */
  kind?: DeviceKind | "auto" | null;
  /** The type of the device's network, such as "wifi" or "4g". */
  network?: Network | "auto" | null;
  /** Whether the tab is visible. */
  visible?: boolean | "auto" | null;
  /** The number of CPU cores. */
  cores?: number | "auto" | null;
  /** The device's memory, in MB. */
  memory?: number | "auto" | null;
  /**
   * Your own preference for this tab in elections, from -100 to 100. Higher
   * values are preferred.
   */
  priority?: number | null;
}

/** The fields that update() can change. Omitted fields keep their values. */
export interface Changes<Activity = string> extends Capabilities {
  /**
   * What the user is doing, such as "typing". Other devices see it in their
   * "presence" event. It can be a string of up to 1,024 bytes, or any other
   * JSON value of up to 1,020 bytes. null clears it.
   */
  activity?: Activity;
  /** Replaces the tab's features: the labels for what this tab can do. */
  features?: string[];
}

/* A CryptoKey, also for programs without the types of browsers. */
type WebKey = typeof globalThis extends { CryptoKey: { prototype: infer Key } }
  ? Key
  : object;

/** A Web Crypto key pair for ECDSA with the P-256 curve. */
export interface KeyPair {
  privateKey: WebKey;
  publicKey: WebKey;
}

/**
 * The device's key, which your `token` function receives when you use the
 * `deviceKey` option.
 */
export interface DeviceKey {
  /**
   * The key's thumbprint (RFC 7638). Your login server puts it into the token's
   * `cnf.jkt` claim.
   */
  readonly jkt: string;
  /** The key pair itself, for signing the DPoP proofs of a login service. */
  readonly keyPair: KeyPair;
}

/**
 * A key for end-to-end encryption: an AES-GCM CryptoKey with the usages
 * "encrypt" and "decrypt", 16 or 32 random bytes, or a passphrase with a salt.
 * The salt doesn't have to be secret, but should be different for each user.
 */
export type Key =
  | { readonly algorithm: { name: string }; readonly usages: string[] }
  | Uint8Array
  | { passphrase: string; salt: string };

/** The options of connect(). */
export interface Options {
  /**
   * The user's access token, or a function that returns it. The library calls
   * the function before each connection and before the token expires. If the
   * function throws or returns null, the library tries again later. With the
   * `deviceKey` option, the function receives the device's key.
   */
  token?:
    | string
    | (() => string | null | Promise<string | null>)
    | ((key: DeviceKey) => string | null | Promise<string | null>);
  /**
   * Binds tokens to this device, so that a stolen token is useless elsewhere.
   * With true, the library generates and stores a key that scripts can't
   * export. You can also pass your own key pair. Tokens must name the key in
   * their `cnf.jkt` claim.
   */
  deviceKey?: boolean | KeyPair;
  /**
   * Locks shared state when the device hasn't reached a relay for this many
   * milliseconds, even across reloads. The next connection unlocks the state.
   * By default, the state is never locked.
   */
  offlineFor?: number;
  /**
   * How long an unresponsive leader may keep its role, from 5,000 to 120,000
   * milliseconds. Raise it to allow long synchronous tasks, or to save battery
   * through less frequent pings. A leader that closes or resigns is still
   * replaced immediately.
   *
   * By default, failover takes up to 5 seconds with a relay, and up to 3
   * seconds without a relay.
   */
  failover?: number;
  /**
   * Isolates clients: clients with different scopes share neither a connection
   * nor stored data. Pass the user's ID, so that a tab that starts offline
   * without a token finds the right user's data.
   */
  scope?: string | Record<string, string>;
  /**
   * The key for end-to-end encryption of shared state, messages and
   * `term.state`. If you pass an array, the first key encrypts and all keys
   * decrypt. Pass false for no encryption. An explicit undefined is an error,
   * so that a key that failed to load never results in plaintext.
   */
  encrypt?: Key | Key[] | false;
  /**
   * Lets a client that uses `encrypt` exchange plaintext messages with your
   * backend. A relay can read and forge those messages. By default, they are
   * refused.
   */
  plainBackend?: boolean;
  /**
   * Overrides what the browser reports about this device, and sets the tab's
   * `priority`. Baton uses these values to rank the candidates in an election.
   */
  capabilities?: Capabilities;
  /**
   * Up to 16 labels for what this tab can do, such as "print". A role can
   * require a feature, and an election policy can prefer tabs that have it. The
   * user's other devices see the features in their "presence" event.
   */
  features?: string[];
  /** Aborting this signal rejects a pending connect(), or closes the client. */
  signal?: AbortSignal;
  /**
   * With false, connect() resolves without waiting for a relay. If the relay
   * refuses the client later, only the "status" event reports it.
   */
  wait?: boolean;
  /**
   * With true, connect() returns a client for server-side rendering, which
   * stores nothing and never leads.
   *
   * This is the default on SvelteKit and Next.js servers, unless the call has a
   * relay URL and either a `device` or a token. Pass false if your server code
   * needs a working client.
   *
   * If the `token` function fails on the server, other than by a relative URL,
   * or takes over 5 seconds, the client is inert too. Its writes and messages
   * then reject instead of being ignored.
   */
  ssr?: boolean;
  /** Restricts whether this tab or this device can be elected. */
  eligible?: {
    /** With false, this tab never leads, even if it calls lead(). */
    tab?: boolean;
    /**
     * With false, this device leads only if none of the user's other devices
     * can. "unless-battery-low" does the same while the battery is low and not
     * charging. Defaults to true.
     */
    device?: boolean | "unless-battery-low";
  };
  /** Controls what the client does while its tab is hidden or frozen. */
  lifecycle?: {
    /**
     * Whether the tab gives up its roles when the browser freezes it. Defaults
     * to true.
     */
    resignOnFreeze?: boolean;
    /**
     * Whether the tab stays connected while it is hidden. The default is
     * "desktop", which disconnects hidden tabs only on phones.
     */
    connectWhenHidden?: "always" | "desktop" | "never";
  };
  /**
   * The name of this device, which should stay the same across restarts. By
   * default, the library generates a random name and stores it in the browser.
   */
  device?: string;
  /**
   * The name of this tab, which must be unique on the device. The default is
   * random.
   */
  tab?: string;
  /**
   * Where unsent messages wait while the client is offline. With "indexeddb",
   * they survive closing or reloading the tab. Defaults to "memory".
   */
  queue?: "memory" | "indexeddb";
  /**
   * Where the connection to the relay may run, in order of preference. Defaults
   * to ["worker", "tab", "own"]: in a SharedWorker, in one tab for all tabs, or
   * in each tab separately.
   */
  transports?: Transport[];
  /**
   * The URL of the SharedWorker's script, on your own origin. If your bundler
   * doesn't copy "@baton/client/baton-worker.js" into the build, serve that
   * file yourself and pass its URL here.
   */
  worker?: string | URL;
  /**
   * A class to use instead of the default WebSocket. The client then doesn't
   * share its connection with other tabs, and has no HTTP fallback.
   */
  webSocket?: WebSocketClass;
}

/** The options of connect() for a client without a relay. */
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
 * Where the connection to the relay runs. "worker" is a SharedWorker that all
 * tabs share. "tab" is one tab that hosts the connection for all tabs. "own" is
 * a separate connection for this tab.
 */
export type Transport = "worker" | "tab" | "own";

/** The members of WebSocket that the library uses. */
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
/** A WebSocket implementation that you can pass as the `webSocket` option. */
export type WebSocketClass = new (
  url: string,
  protocols: string[],
) => WebSocketLike;

/** The current leader of a role, as reported by the "leader" event. */
export interface Leader {
  /**
   * The name of the role. For a role that you named yourself, read `role`
   * instead, which has the same value and the right type.
   */
  scope: Scope;
  /**
   * The name of the role. Absent for the built-in "user" and "device" roles.
   */
  role?: string;
  /**
   * Whether the role has one leader per user or per device. Absent for the
   * built-in "user" and "device" roles.
   */
  per?: Scope;
  /**
   * The leader as "device/tab", or an empty string if the role has no leader.
   */
  holder: string;
  /** The name of the leader's device. */
  device: string;
  /** The name of the leader's tab. */
  tab: string;
  /** The fencing token: a number that increases with each new leader. */
  epoch: number;
  /** True if this tab is the leader. */
  isMe: boolean;
}

/** One of the user's devices, as reported by the "presence" event. */
export interface Device<Activity = string> {
  /** The name of the device. */
  device: string;
  /** Whether the device is in use, in the background, frozen or offline. */
  presence: "active" | "away" | "frozen" | "offline";
  /**
   * The tab that leads the device's built-in "device" role, or an empty string
   * if no tab does.
   */
  tab: string;
  /**
   * The epoch (fencing token) of the device's built-in "device" role, or 0 if
   * the role has no leader.
   */
  epoch: number;
  /** The number of connected tabs on the device. */
  tabs: number;
  /**
   * What the user is doing on the device, as set by update(). An empty string
   * means that no activity is set.
   */
  activity: Activity | "";
  /**
   * The capabilities of the device's leader tab, or of another of its tabs if
   * the device has no leader.
   */
  capabilities: Capabilities;
  /** The combined `features` of all tabs on the device. */
  features: string[];
  /**
   * The names of the `per: "device"` roles that have a leader on the device.
   * Absent if there are none.
   */
  roles?: string[];
}

/** A received message or request. */
export interface Message<Data = unknown> {
  /**
   * Identifies the message in the debug logs of relays and nodes, where it
   * appears as `correlation`. It is empty if the sender's library set no ID.
   */
  id: string;
  /**
   * The label that the sender passed as the `kind` option, or an empty string.
   */
  kind: string;
  /**
   * True if the message was sent while this device was offline, and the cluster
   * retained it until now.
   */
  recovered: boolean;
  /** The sender's device. An empty string means that your backend sent it. */
  device: string;
  /** The sender's tab. An empty string means that your backend sent it. */
  tab: string;
  /** The role that the sender led, if the sender passed a `term`. */
  scope?: Scope;
  /**
   * The role that the sender led, if the sender passed the `term` of a role
   * other than the built-in "user" and "device".
   */
  role?: string;
  /**
   * The epoch (fencing token) of the sender's `term`, or 0 if the sender passed
   * no term.
   */
  epoch: number;
  /** The raw content of the message. Read binary data from this field. */
  bytes: Uint8Array;
  /** The content parsed as JSON, or undefined if it isn't valid JSON. */
  readonly data: Data;
}

/** The state of the client's connection, as reported by the "status" event. */
export interface Status {
  /**
   * While the state is "offline", the library keeps trying to reconnect.
   * "closed" means that the user has signed out or that the relay has refused
   * the client.
   */
  state: "connecting" | "online" | "offline" | "closed";
  /**
   * True if the relay can't reach a majority of the cluster. Data may then be
   * out of date, and no new leaders are elected.
   */
  stale: boolean;
  /** Identifies the relay that the client is connected to. */
  relay: string;
  /**
   * The user named in the token, as "namespace/user". It is empty until a relay
   * has accepted a token.
   */
  user: string;
  /**
   * Where the connection runs: in a SharedWorker ("worker"), in one tab for all
   * tabs ("tab"), or in this tab alone ("own").
   */
  transport: Transport;
  /** Explains why the client is offline or closed. */
  reason: string;
  /**
   * The WebSocket close code, if a closed connection caused this status. For
   * example, 4101 means that the relay rejected the token.
   */
  code: number;
}

/** The quality of the device's connection to its relay. */
export interface Quality {
  /**
   * A recent round-trip time in milliseconds, including time spent in the
   * network's queues.
   */
  rtt: number;
  /**
   * The number of bytes that are waiting to be sent, on this device (`up`) and
   * at the relay (`down`).
   */
  backlog: { up: number; down: number };
  /**
   * "http" means that WebSockets are blocked, so the library has fallen back to
   * HTTP.
   */
  via: "websocket" | "http";
}

/** The events of baton.on(), with the value that each listener receives. */
export interface Events<Data = unknown, Activity = string> {
  /** The leader of a role has changed. */
  leader: Leader;
  /** One of the user's devices has connected, disconnected or changed. */
  presence: { devices: Device<Activity>[] };
  /** A message has arrived from another tab or from your backend. */
  message: Message<Data>;
  /**
   * This tab may have missed messages or leader changes, so reload your own
   * data. Baton's shared state is already up to date.
   */
  gap: undefined;
  /**
   * Another device has overwritten this device's write to shared state without
   * having seen it.
   */
  conflict: Conflict;
  /** The state of the connection has changed. */
  status: Status;
  /**
   * The latency or backlog of the connection has changed. This event fires at
   * most four times per second.
   */
  quality: Quality;
  /**
   * Something failed in the background. For example, a lead() function threw,
   * `term.state` was too large, or data couldn't be decrypted. Without a
   * listener, these errors go to the console.
   */
  error: unknown;
}

/**
 * The recipients of a message or a request:
 *
 * - "all": all other tabs of the user, on every device.
 * - "device": the other tabs of this device.
 * - { role }: the leader of that role.
 * - { device }, { device, tab } or { device, role }: a named device, one of its
 *   tabs, or the leader of one of its per-device roles.
 * - "leader" or "backup": the leader of the built-in "user" role, or the tab
 *   that is next in line.
 * - "backend": your server.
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

/** Counters for this tab's messages. Requests aren't counted. */
export interface Counts {
  /** The number of send() calls that succeeded. */
  sent: number;
  /** The number of send() calls that failed. */
  lost: number;
  /** The number of messages that were passed to a listener. */
  delivered: number;
  /**
   * The number of delivered messages that had been sent while this device was
   * offline.
   */
  recovered: number;
  /** The number of times that this tab may have missed messages. */
  gaps: number;
  /** The `id` of the last message that was passed to send(). */
  last: string;
}

/** What a tab currently knows, as returned by debug.snapshot(). */
export interface Snapshot {
  device: string;
  tab: string;
  /** The ID of this tab's session in the cluster, or 0 if it has no session. */
  session: number;
  status: Status;
  leaders: Leader[];
  devices: Device[];
  /**
   * This tab's position in each role's election, such as "leader", "backup" or
   * "candidate".
   */
  roles: Record<Scope, string>;
  /**
   * The remaining lease time of each role, in milliseconds. It is 0 for roles
   * that this tab doesn't lead.
   */
  right: Record<Scope, number>;
  /** The number of calls that are waiting for a reply or for a connection. */
  queue: number;
  messages: Counts;
  /**
   * The median and the 95th percentile of the last `n` round-trip times to the
   * relay, in milliseconds.
   */
  rtt: { p50: number; p95: number; n: number };
  /** The number of the relay's pings that this tab has answered. */
  pings: number;
  /** The library's most recent events in this tab, oldest first. */
  log: { time: number; text: string }[];
}

/**
 * The unconfirmed data that signOut() discarded, across all tabs and the
 * browser's storage.
 */
export interface SignedOut {
  /** True if any writes or messages were discarded. */
  dropped: boolean;
  /** The number of shared state writes that the cluster hadn't confirmed. */
  writes: number;
  /** The number of messages that no relay had confirmed. */
  messages: number;
}

/** Binary data: an ArrayBuffer, a typed array, a DataView or a Blob. */
export type Bytes =
  | ArrayBufferLike
  | ArrayBufferView
  | { readonly size: number; arrayBuffer(): Promise<ArrayBuffer> };

/**
 * A Baton client, as returned by connect(). It elects leaders, sends messages
 * and shares state among a user's tabs and devices. `Data` is the type of your
 * messages, and `Activity` is the type of the activities in presence.
 */
export interface Baton<Data = unknown, Activity = string> {
  /** The name of this device, which all tabs of this browser profile share. */
  readonly device: string;
  /** The name of this tab, which is unique on the device. */
  readonly tab: string;
  /**
   * Makes this tab a candidate for a built-in role: "user" elects one tab
   * across all of the user's devices, and "device" elects one tab on each
   * device. Calls `run` each time this tab becomes the leader. Stop your work
   * when `term.signal` aborts.
   *
   * If `run` throws, it is called again with backoff. Returns a function that
   * withdraws the candidacy.
   */
  lead<State = unknown>(
    scope: Scope,
    run: (term: Term<State> & Responder) => unknown,
    options?: LeadOptions,
  ): () => void;
  /**
   * Makes this tab a candidate for the role called `name`, and calls `run` each
   * time this tab becomes its leader. By default, one tab leads across all of
   * the user's devices. Stop your work when `term.signal` aborts.
   *
   * The tab stays the leader after `run` returns. If `run` throws, it is called
   * again with backoff. Returns a function that withdraws the candidacy.
   */
  lead<State = unknown>(
    name: string,
    run: (term: RoleTerm<State>) => unknown,
    options?: RoleOptions & { slots?: undefined },
  ): () => void;
  /**
   * Runs `run` in at most `slots` of the user's tabs at a time, like a
   * semaphore. Stop your work when `term.signal` aborts. Returns a function
   * that withdraws this tab's candidacy.
   */
  lead<State = unknown>(
    name: string,
    run: (term: SlotTerm<State> & Responder) => unknown,
    options: { slots: number },
  ): () => void;
  /**
   * Adds an event listener, and returns a function that removes it. Listeners
   * for "leader", "presence", "status" and "quality" are first called with the
   * current value.
   */
  on<K extends keyof Events>(
    name: K,
    listener: (event: Events<Data, Activity>[K]) => void,
  ): () => void;
  /**
   * Changes this tab's activity, features or capabilities. The user's other
   * devices see the change in their "presence" event.
   */
  update(
    changes: Changes<string extends Activity ? unknown : Activity | null>,
  ): Promise<void>;
  /**
   * Sends a message of up to 65,536 bytes to other tabs, or to your backend.
   * Binary data is sent as it is, and any other value as JSON. While the client
   * is offline, the message is queued and the promise stays pending.
   *
   * If you pass a term, the message is rejected unless this tab is still the
   * leader. A message to "backend" resolves when your backend has accepted it,
   * or rejects with a BackendError.
   */
  send(
    to: Target,
    data: Data | Bytes,
    options?: AnyTerm | SendOptions,
  ): Promise<void>;
  /**
   * Sends a request to one tab, and resolves with the answer from that tab's
   * respond() handler. If the target is a device, one of its tabs answers. The
   * request is delivered at most once, and rejects with a RequestError.
   *
   * A request to "backend" resolves with the body of your backend's response,
   * or rejects with a BackendError.
   */
  request<T = unknown>(
    to: Exclude<Target, "all">,
    data: unknown,
    options?: RequestOptions,
  ): Promise<T>;
  /**
   * Registers a handler that answers requests to this tab. If you register
   * several handlers, the newest handler answers. Returns a function that
   * removes the handler.
   */
  respond<T = unknown>(handler: Handler<T>): () => void;
  /**
   * Gives up the leadership of a role. The next candidate takes over, or the
   * device that you name in `to`. Does nothing if this tab isn't the leader.
   */
  resign(
    scope: Scope | (string & {}),
    options?: { reason?: string; to?: string },
  ): Promise<void>;
  /**
   * Chooses one tab to act on an event that every tab has seen. The first tab
   * to claim `key` gets true. The user's other tabs, on all devices, get false
   * for the next `ttl` milliseconds (30,000 by default).
   *
   * If the winning tab claims the key again, it gets true again, and the `ttl`
   * isn't extended.
   */
  claim(key: string, options?: { ttl?: number }): Promise<boolean>;
  /**
   * Returns the key-value map with that name, which is kept in sync across all
   * of the user's tabs and devices.
   */
  state<T extends object = Record<string, unknown>>(
    name: string,
    options?: StateOptions<T>,
  ): SharedState<T>;
  /**
   * Joins a room, in which several users share leaders, messages, presence and
   * state. Rejects if the relay refuses, for example because the token doesn't
   * allow the room. An unreachable relay isn't an error.
   *
   * Until the room closes, joining it again returns the same object.
   */
  join<RoomData = unknown, RoomActivity = string>(
    name: string,
    options?: RoomOptions,
  ): Promise<Room<RoomData, RoomActivity>>;
  join(name: string, options?: RoomOptions): Promise<Room>;
  /**
   * Disconnects this tab gracefully. Other tabs take over its roles, and the
   * data stored in the browser stays.
   */
  close(): Promise<void>;
  /**
   * Call this at logout. It closes the user's clients in every tab of this
   * device, and erases the user's data from the browser, including unconfirmed
   * writes and messages. It works offline, and doesn't revoke the token.
   */
  signOut(): Promise<SignedOut>;
  /**
   * Leaders, shared state, presence and status as observable values, for
   * Svelte, Vue and other UI frameworks.
   */
  readonly stores: Stores<Leader, Device<Activity>>;
  /** Tools for inspecting the client during development. */
  readonly debug: {
    /** Returns this tab's current status, leaders, devices and counters. */
    snapshot(): Snapshot;
    /** Measures one round trip to the relay, in milliseconds. */
    ping(): Promise<number>;
  };
}

/** The error with which request() rejects. */
export interface RequestError extends BatonError {
  /**
   * True if a handler may have received the request. If it is false, you can
   * safely retry.
   */
  maybeDone: boolean;
}

/**
 * The error with which send() and request() reject when the target is
 * "backend". `status` is "REFUSED" if your backend responded with 4xx, and
 * "FAILED" if it responded with 3xx or 5xx.
 */
export interface BackendError extends RequestError {
  /** The HTTP status of your backend's response, if a response arrived. */
  httpStatus?: number;
  /** The body of your backend's 4xx response, parsed if it is JSON. */
  data?: unknown;
}

/**
 * Why a tab stopped leading, as found in `term.signal.reason.why`. The command
 * `baton why` uses the same words. A relay may also send reasons that aren't
 * listed here.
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
