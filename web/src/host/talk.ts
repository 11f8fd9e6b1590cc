/* The messages between a tab and the host of its connection, over a MessagePort
 * or a substitute. Pages with old and new versions may share a host. So any
 * change other than a new field needs a new number in TALK. */
import type { Group } from "./group.js";
import type { Quality, Status } from "../types.js";
import type {
  Cursor,
  RelayFrame,
  TabFrame,
  TabLeave,
  TabOpen,
} from "../wire/wire.js";

export const TALK = "baton-5";
/** Starts the names in storage, which must outlive a change of TALK. */
export const HOME = "baton-4";

/** A tab's view of the host; the tab adds how it reaches it. */
export type HostStatus = Omit<Status, "transport">;
export const CONNECTING: HostStatus = {
  state: "connecting",
  stale: false,
  relay: "",
  user: "",
  reason: "",
  code: 0,
};

/**
 * A tab for which another host may have to say goodbye. The other tabs keep
 * this: for a leader, in case it crashes together with the host, and for a tab
 * whose goodbye wasn't sent.
 */
export interface Kin {
  /** With its session. */
  open: TabOpen;
  /** The tab holds this lock while it lives. Absent: it has left. */
  lock?: string;
  bye?: TabLeave;
  /** A stored goodbye may reach another user's page. */
  user?: string;
}

/** What a tab needs to reach the relay without its host. */
export interface Ticket {
  url: string;
  token: string;
}

/** A page's tab in a room. */
export interface Member {
  /** The page chooses a new one each time that the tab arrives. */
  number: number;
  /** The room's. */
  name: string;
  /** Only a connection of this user may carry it: "namespace/user". */
  user: string;
}

export interface ToHost {
  /** Registers the tab: at the start, and as an answer to `roll`. */
  open?: TabOpen;
  /** With `open`: the tab's place in the kept messages. */
  cursor?: Cursor;
  /** A Web Lock that the tab holds while it lives; empty: none any more. */
  lock?: string;
  /** The number of the answered ping. */
  echo?: number;
  /** A request for the relay, with an id of the tab's own. */
  ask?: TabFrame;
  /** The answer to `needs_token`, or the reason why there's none. */
  token?: string;
  failed?: string;
  /** An encoded TabFrame from a part, which needs no welcome and no answer. */
  raw?: Uint8Array<ArrayBuffer>;
  /** With `token`: the only user that it may be for; empty: any. */
  user?: string;
  /**
   * Asks for a message after this many ms, because a hidden tab's own timers
   * may be late.
   */
  alarm?: number;
  /** The tab woke up, went online or became visible: check the connection. */
  wake?: boolean;
  /** The tab closes or freezes. */
  bye?: TabLeave;
  /** With `bye`: what a later connection needs to say it. */
  will?: Kin;
  /**
   * The goodbye in case the tab ends without one. Firefox cancels the scripts
   * of a closed tab at any moment, also during `pagehide`.
   */
  deposit?: TabLeave;
  /** Sent when there's a session, for a host that may not know them. */
  kin?: Kin[];
  /** A message of the tab's contender with this number. */
  guest?: number;
  /** A message of the page's tab in a room. */
  member?: Member;
  inner?: ToHost;
  /** From a part, for the other tabs. */
  told?: unknown;
}

export interface ToTab {
  /** Asks who is alive. With `counted`, the host has known the tab before. */
  roll?: boolean;
  needs_token?: boolean;
  frame?: RelayFrame;
  /**
   * With a ping or grant: the last ping for which the relay counted this tab's
   * answer; 0: none.
   */
  counted?: number;
  group?: Group;
  /** With a frame: the relay's features (enum Feature). */
  features?: number;
  /** Events or messages were missed. */
  gap?: boolean;
  status?: HostStatus;
  quality?: Quality;
  /** A Web Lock that the host holds while it lives. */
  lock?: string;
  /** The host doesn't watch the tab's lock any more. */
  unlock?: boolean;
  /** With a ping, or after a goodbye. */
  kin?: Kin[];
  /** A message for the tab's contender with this number. */
  guest?: number;
  /** A message for the page's tab in a room, by Member.number. */
  member?: number;
  /** With `member`: the device's name in that room. */
  device?: string;
  inner?: ToTab;
  /**
   * With a ping: index of the connected relay's address. That relay knows the
   * device's tabs, so the next host tries it first.
   */
  at?: number;
  /**
   * The host has no other page, so the browser may end it before it has passed
   * on the tab's goodbye. False: it has others.
   */
  alone?: Ticket | false;
  /** With a challenge, which only one tab gets: the token to prove. */
  ticket?: Ticket;
  /** An encoded RelayFrame with an event that only a part may know. */
  raw?: Uint8Array;
  /** From a part in another tab. */
  told?: unknown;
}

/** The used part of a MessagePort. */
export interface Port<Out, In> {
  postMessage(message: Out): void;
  onmessage: ((event: { data: In }) => boolean | void) | null;
}
export type HostPort = Port<ToTab, ToHost>;

/** A tab as its host sees it. */
export interface HostTab {
  port: HostPort;
  number: number;
  /** Set while the tab has answered the last roll call. */
  open?: TabOpen;
  cursor?: Cursor;
  session: number;
  counted: number;
  lock?: string;
  alarm?: ReturnType<typeof setTimeout>;
  /** It's a contender for this slot. */
  slot?: string;
  /** Its contenders, by their numbers. */
  guests: Record<number, HostTab>;
  deposit?: TabLeave;
  /** None of its messages waits for a repeat (messages/line.ts). */
  flows?: boolean;
  /** The relay has ended its session, and it hasn't opened again. */
  ended?: boolean;
  /** It has had a grant, so others should be able to mourn it. */
  led?: boolean;
  /** It's a ghost, which only says this goodbye. */
  will?: Kin;
}
