/* The contract between the core and the parts that it loads when they are used.
 *
 * A part is a file of its own in the build, which the core gets by
 * `import("./NAME.js")`. It has its own copy of each module that it imports, so
 * it takes what the core has through `Core` where it can. A build
 * that bundles the parts has no import() left, as service workers require. */
import type { decode, encode, tables } from "../wire/codec.js";
import type { Cipher } from "../crypt/crypt.js";
import type { LinkOptions } from "./link.js";
import type * as Calls from "../messages/calls.js";
import type { keep, kept } from "../storage/storage.js";
import type { HostStatus, Kin, ToHost, ToTab } from "../host/talk.js";
import type {
  Baton,
  BatonError,
  Counts,
  Events,
  Options,
  Scope,
  Transport,
} from "../types.js";
import type { Cursor, RelayFrame, TabFrame } from "../wire/wire.js";

/** What a sign-out drops: the ids or keys of writes, and the number of messages. */
export interface Unsent {
  writes: (number | string)[];
  messages: number;
}

/** The API's events, and those for parts. */
export interface CoreEvents extends Events {
  /**
   * The tab has a session on this connection, perhaps again. The relay has
   * forgotten what parts asked for on an earlier connection.
   */
  session: undefined;
  /** An encoded RelayFrame with an event that the core doesn't know. */
  frame: Uint8Array;
  /** A part in another tab of this host has called tell(). */
  told: unknown;
  /** Each message from the host. */
  host: ToTab;
  /** The tab is about to close, or to freeze (true); it can still post. */
  leave: boolean;
  /** The goodbye of a tab that holds a baton; it leaves now, or may soon. */
  will: Kin;
  /** A function for that scope has ended, or rests. */
  rested: Scope;
  /** The user signs out: drop all data, and store nothing any more. */
  out: Unsent;
}

/** Functions of the core that parts need, too. */
export interface Tools {
  tables: typeof tables;
  encode: typeof encode;
  decode: typeof decode;
  keep: typeof keep;
  kept: typeof kept;
  failure(status: number, message: string): BatonError;
}

export interface Core extends Baton {
  readonly options: Options;
  readonly tools: Tools;
  /** With the option `encrypt`. */
  readonly cipher?: Cipher;
  /** Aborts at close(). */
  readonly closed: AbortSignal;
  /** 0: none. */
  readonly session: number;
  /** The relay's features (enum Feature), known from the first session on. */
  readonly features: number;
  /**
   * Names this device, scope and relays in storage, in every version. Data of a
   * user needs a name that storage/erase.ts knows.
   */
  readonly home: string;
  /** Of the tab's first token (storage/claims.ts); empty until it has one. */
  readonly claims: string;
  readonly subject: string;
  /** The tab's user for good; empty until a relay has named it. */
  readonly user: string;
  on<K extends keyof CoreEvents>(
    name: K,
    listener: (event: CoreEvents[K]) => void,
  ): () => void;
  /** False: there's no listener, and `make` isn't called. */
  emit<K extends keyof CoreEvents>(name: K, make: () => CoreEvents[K]): boolean;
  /**
   * Sends a request once, and resolves with any answer: also with the statuses
   * AWAY (not sent) and LOST (sent, but no answer).
   */
  once(frame: TabFrame): Promise<RelayFrame>;
  /**
   * Waits for a session, repeats a request whose answer was lost, and rejects
   * if the relay refuses it.
   */
  ask(frame: TabFrame): Promise<RelayFrame>;
  /** Passes a cloneable value to the host's other tabs, also while offline. */
  tell(told: unknown): void;
  status: HostStatus;
  /** The tab's place in the kept messages. */
  cursor?: Cursor;
  readonly counts: Counts;
  /** The results of state(), by name: see state/front.ts. */
  readonly fronts: Map<string, Record<string, unknown>>;
  /**
   * The import for which respond() waits. A request must wait behind it, because
   * two imports of one file can end in any order.
   */
  readonly calls?: Promise<typeof Calls>;
  readonly transport: Transport;
  /** Posts to the host. True: it's a goodbye that couldn't be sent. */
  post(message: ToHost): boolean | void;
  readonly linkOptions: LinkOptions;
  /** Set by rooms: a tab of this page in a room holds its Web Lock. */
  roomNeedsLock?: () => boolean;
  /** Connects a tab that a part has made. */
  start(): Promise<void>;
  /** Adds a line to the log of debug.snapshot(). */
  changed(why: string): void;
  /** Reports to on("error"), or else to the console. */
  failed(error: unknown): void;
}
