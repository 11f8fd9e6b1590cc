/* The messages between a tab and the host of its connection, over a MessagePort
 * or a substitute. Pages with old and new versions may share a host. So any
 * change other than a new field needs a new number in PROTOCOL. So does a field
 * that a host must not ignore, such as a fence. */
import type { Group } from "./group.js";
import type { Quality, Status } from "../types.js";
import type {
  Cursor,
  Delivery,
  TabProof,
  TabSend,
  RelayFrame,
  TabFrame,
  TabLeave,
  TabOpen,
  View,
} from "../wire/wire.js";

export const PROTOCOL = "baton-7";

/**
 * "first": no earlier message of the tab is under way. "next": it follows those
 * that are. "local": only for the host's own tabs (messages/send-queue.ts).
 */
export type Route = "first" | "next" | "local";

/** A message on its way from a tab. The relay gets only the fields of TabSend. */
export interface Envelope extends TabSend {
  target: number;
  data: Uint8Array;
  /** Absent for requests and answers, which have no order. */
  route?: Route;
  /** Even the host's own tabs get it through the relay. */
  viaRelay?: boolean;
  /** It replaces the tab's waiting message that has the same text here. */
  latest?: string;
  /** `data` is encrypted already. */
  sealed?: boolean;
}

/** A tab with the option `encrypt` adds these to a value or message. */
export interface Decrypted {
  /** The cluster's bytes of a value. */
  sealed?: Uint8Array;
  /** Why the bytes didn't decrypt. */
  unreadable?: string;
}

/** A message on its way to a tab. */
export interface Received extends Delivery, Pick<Decrypted, "unreadable"> {
  /** It comes from a tab of the same host. "copy": the relay gets it, too. */
  local?: "only" | "copy";
}

/** A request for the relay. The host adds the tab's number. */
export type Ask = TabFrame & { send?: Envelope };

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

/* Reasons in a status: the app's function has failed, or no tab has answered. */
export const NO_TOKEN = "no token";
export const NO_TOKEN_SOURCE = "no tab gave a token";

/**
 * A tab's last will, by which another host says its goodbye. The other tabs keep
 * it: for a leader, in case it crashes together with the host, and for a tab
 * whose goodbye wasn't sent.
 */
export interface Will {
  /** With its session. */
  open: TabOpen;
  /** The tab holds this lock while it lives. Absent: it has left. */
  lock?: string;
  bye?: TabLeave;
  /** A stored goodbye may reach another user's page. */
  user?: string;
}

/** With these, a tab reaches the relay without its host. */
export interface Credentials {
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
  /** The page has a function for tokens, which may give one with new rights. */
  canRefresh: boolean;
}

export interface ToHost {
  /** Registers the tab: at the start, and as an answer to `rollCall`. */
  open?: TabOpen;
  /** With `open`: the time from which the tab counts its rights, by its own clock. */
  openedAt?: number;
  /** With `open`: the tab's position in the kept messages. */
  cursor?: Cursor;
  /** With `open`: the revision of the last kept message that the tab has sent. */
  sent?: number;
  /** With `open`: the device's activity, as the tab last knew it. */
  activity?: KnownActivity;
  /**
   * With `open`: the tab understands `willOf` and `reopen`, and its contenders
   * need no views. Pages of 0.5.0 don't set it.
   */
  takesChanges?: boolean;
  /** A Web Lock that the tab holds while it lives; empty: none any more. */
  lock?: string;
  /** The number of the answered ping. */
  echo?: number;
  /** A request for the relay, with an id of the tab's own. */
  ask?: Ask;
  /** The answer to `needsToken`, or the reason why there's none. */
  token?: string;
  failed?: string;
  /** The answer to a challenge. */
  proof?: TabProof;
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
  will?: Will;
  /**
   * The goodbye in case the tab ends without one. Firefox cancels the scripts
   * of a closed tab at any moment, also during `pagehide`.
   */
  deposit?: TabLeave;
  /** The page is about to freeze. Its goodbyes follow, so its lock isn't needed. */
  freezes?: boolean;
  /** Sent when there's a session, for a host that may not know them. */
  wills?: Will[];
  /** A message of the tab's contender with this number. */
  contender?: number;
  /** A message of the page's tab in a room. */
  member?: Member;
  inner?: ToHost;
  /** For the host's other tabs. */
  broadcast?: object;
}

export interface ToTab {
  /** Asks who is alive. With `counted`, the host has known the tab before. */
  rollCall?: boolean;
  /** The host has dropped the contender's open (waiting-opens.ts), and takes it now. */
  reopen?: boolean;
  needsToken?: boolean;
  frame?: RelayFrame;
  /**
   * With a ping or grant: the last ping for which the relay counted this tab's
   * answer; 0: none.
   */
  counted?: number;
  /** With a ping or grant: see HostTab. Hosts of 0.5.0 don't send it. */
  openedAt?: number;
  /** The first after the tab's open is whole. Then it gets only the changes. */
  group?: Group;
  view?: View;
  /** With a frame: the relay's features (enum Feature). */
  features?: number;
  delivery?: Received;
  /** The position in the kept messages has moved, without one for this tab. */
  cursor?: Cursor;
  /** With `status`: the cluster's id, if the relay has named it. */
  stream?: Uint8Array;
  /** The device's, for the tab's next host. */
  activity?: KnownActivity;
  /** Events or messages were missed. */
  gap?: boolean;
  status?: HostStatus;
  /** The socket is open, so a welcome or a refusal follows. */
  answers?: boolean;
  quality?: Quality;
  /** The tab sends messages faster than they leave. */
  backlog?: boolean;
  /** A Web Lock that the host holds while it lives. */
  lock?: string;
  /** The host doesn't watch the tab's lock any more. */
  unlock?: boolean;
  /** With a ping, or after a goodbye. Contenders get none. */
  wills?: Will[];
  /** `wills` replaces only the will whose `open` has this secret. */
  willOf?: Uint8Array;
  /** A message for the tab's contender with this number. */
  contender?: number;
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
  alone?: Credentials | false;
  /** With a challenge, which only one tab gets: the token to prove. */
  credentials?: Credentials;
  /** From another tab of the host. */
  broadcast?: object;
}

/**
 * True for a message from the relay, or a step of the cursor, perhaps in a room.
 * These are frequent, and concern no session, so each layer passes them first.
 */
export function isData(message: ToTab): boolean {
  const { delivery, cursor } = message.inner ?? message;
  return delivery ? !delivery.local : !!cursor;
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
  /** Empty until it has opened. */
  name: string;
  /** Set while the tab has answered the last roll call. */
  open?: TabOpen;
  cursor?: Cursor;
  /** From its last open, also while it hasn't answered a roll call. */
  secret?: Uint8Array;
  takesChanges?: boolean;
  /** It has got the whole group since it last opened. */
  hasGroup?: boolean;
  session: number;
  counted: number;
  /**
   * Of the first open that may have led to its session on this connection. A
   * blocked tab may repeat its open before it reads the frames for the first one.
   */
  openedAt?: number;
  lock?: string;
  alarm?: ReturnType<typeof setTimeout>;
  /** It's a contender for this slot. */
  slot?: string;
  /** A contender's page. */
  page?: HostTab;
  /** Settles when `lock` is free, and the host has acted on that. */
  watched?: Promise<unknown>;
  /** Stops waiting for `lock`. */
  unwatch?: () => void;
  /** Its contenders, by their numbers. */
  contenders: Record<number, HostTab>;
  deposit?: TabLeave;
  /** None of its messages waits for a repeat (messages/send-queue.ts). */
  maySend?: boolean;
  /** It has got `backlog`. */
  hadBacklog?: boolean;
  /** The relay hasn't answered its last open. */
  isOpening?: boolean;
  /** The relay has ended its session, and it hasn't opened again. */
  ended?: boolean;
  /** It has had a grant, so others keep its will. */
  led?: boolean;
  /** It stands for a dead tab, and only says this goodbye. */
  will?: Will;
}

export interface KnownActivity {
  text: string;
  /** When a host has first seen it, by the wall clock. */
  since: number;
  /** It comes from a view, so another connection may have set a later one. */
  isSeen?: boolean;
}
