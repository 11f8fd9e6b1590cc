/* A tab as its features see it: messages, shared state, rooms and slots. */
import type { Cipher } from "../crypt/crypt.js";
import type { Refusal } from "../errors.js";
import type { Group } from "../host/group.js";
import type { Ask, HostStatus, ToHost, ToTab, Will } from "../host/protocol.js";
import type { Roles } from "../lead/roles.js";
import type { Store } from "../storage/store.js";
import type {
  Baton,
  Counts,
  EndReason,
  Events,
  Options,
  Transport,
} from "../types.js";
import type { RelayFrame } from "../wire/wire.js";
import type { Emitter } from "./events.js";
import type { LinkOptions } from "./link.js";
import type { Start } from "./start.js";
import type { Tab } from "./tab.js";

/** A sign-out drops these: the ids or keys of writes, and a number of messages. */
export interface Unsent {
  writes: (number | string)[];
  messages: number;
}

/** The API's events, and those for the library itself. */
export interface CoreEvents extends Events {
  /** Each message from the host, except for data (isData) and a contender's. */
  host: ToTab;
  /** The tab has learned its cluster, so more stored data may be its own. */
  cluster: undefined;
  /** It's time to look for data that other pages have left in storage. */
  poll: undefined;
  /** The tab is about to close, or to freeze (true); it can still post. */
  leave: boolean;
  /** The goodbye of a tab that holds a baton; it leaves now, or may soon. */
  will: Will;
  /** The user signs out. */
  out: Unsent;
}

export interface Core extends Baton {
  readonly options: Options;
  readonly linkOptions: LinkOptions;
  readonly store: Store;
  readonly startup: Start;
  /** With the option `encrypt`. */
  readonly cipher?: Cipher;
  readonly status: HostStatus;
  readonly transport: Transport;
  readonly group: Group;
  readonly named: Roles;
  readonly counts: Counts;
  /** Aborts at close(). Later calls fail with `whyClosed`. */
  readonly closed: AbortSignal;
  readonly whyClosed: Refusal;
  /** 0: none. */
  readonly session: number;
  /** The relay's features (enum Feature), known from the first session on. */
  readonly features: number;
  /** The tab holds a baton, or is giving it up. */
  readonly holds: boolean;
  /** Of the tab's first token (storage/claims.ts); empty until it has one. */
  readonly claims: string;
  readonly subject: string;
  /** Why the tab ends its session, while it does so. */
  readonly departure?: EndReason;
  /** Why rights on its connection run out: a sentence, and the word. */
  readonly lapse: [string, EndReason];
  /** The tab's user for good; empty until a relay has named it. */
  readonly user: string;

  /** The library listens here for its own events; on() is for those of the API. */
  readonly events: Emitter<CoreEvents>;
  /** False: there's no listener, and `make` isn't called. */
  emit<K extends keyof CoreEvents>(name: K, make: () => CoreEvents[K]): boolean;
  listens(name: keyof CoreEvents): boolean;
  /** Reports to on("error"), or else to the console. */
  failed(error: unknown): void;
  /** Adds a line to the log of debug.snapshot(). */
  note(text: string): void;
  /** Notes why, and shows the leaders that have changed. */
  changed(why: string): void;

  /** Sends a request once. Resolves with any answer, also NOT_SENT and LOST. */
  attempt(frame: Ask): Promise<RelayFrame>;
  /**
   * Waits for a session, repeats a request whose answer was lost, and rejects
   * if the relay refuses it.
   */
  ask(frame: Ask): Promise<RelayFrame>;
  /** Passes a cloneable value to the host's other tabs, also while offline. */
  broadcast(value: object): void;
  /** Posts to the host. True: it's a goodbye that couldn't be sent. */
  post(message: ToHost): boolean | void;

  /** Makes this page's tab for a room, or its contender for a slot. */
  newTab(options: Options, link: Partial<LinkOptions>): Tab;
  setStatus(status: HostStatus): void;
  /** Refuses the waiting writes, forgets the user's data, and stores no more. */
  dropData(refusal: Refusal, unsent?: Unsent): Unsent;
  /** Unlike close(), it doesn't wait for Web Crypto. */
  closeNow(): void;
}
