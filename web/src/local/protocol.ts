/* What the tabs of a browser tell each other. Pages of different releases meet
 * here, so fields may be added, but the times below must stay. */
import type { Message, Scope } from "../types.js";

/** A tab with a claim writes its row so often. Throttling adds up to 1,000 ms. */
export const RENEW_MS = 400;
/** Unless a row names another time, it gives a right for so long from its write. */
export const RIGHT_MS = 1700;
/** Such a row may be evicted so long after it was seen. Each clock may err by 100 ms. */
export const EVICT_MS = RIGHT_MS + 200;
/** Its role then has a successor within this time, even with throttled timers. */
export const REPLACE_MS = 3000;
/** A successor waits so long for a state that it knows to be on its way. */
export const STATE_WAIT_MS = 1000;

/** Roles of the device and of the user may have the same name. */
export type RoleKey = `${Scope}/${string}`;

export interface OfUser {
  /** A digest. Absent: the tab has no user yet. Once set, it never changes. */
  user?: string;
}

/** Tabs of two users are no rivals, and exchange nothing. */
export const areStrangers = (a: OfUser, b: OfUser): boolean =>
  !!a.user && !!b.user && a.user != b.user;

/** A tab's part in the election for one role. */
export interface Candidacy {
  /** The higher one is preferred. Absent: the tab can't lead now. */
  score?: number;
  /** The tab holds the role, or is about to. */
  claims?: boolean;
  /** Of its term. */
  epoch?: number;
  /** It's ready to take over from the term with this epoch. */
  readyFor?: number;
  /** It has posted the state of its ended term with this epoch. */
  left?: number;
  /** No function of the tab wants the role any more. */
  hasEnded?: boolean;
}

export interface Presence {
  tab: string;
  visible: boolean;
  features: string[];
  info?: unknown;
}

/** A tab's content in the table. */
export interface Entry extends Presence, OfUser {
  /** Its client has no URL. */
  isAlone: boolean;
  roles: Partial<Record<RoleKey, Candidacy>>;
  /** In place of RIGHT_MS. Absent: the tab is of 0.5.0, and ignores this field. */
  rightMs?: number;
}

export interface Row extends Entry {
  /** New each time that the tab joins. Older tabs sort first. */
  id: string;
  version: number;
  /** The highest epoch that the tab knows. */
  highest: number;
}

/** A term has begun or, with `state` as JSON, has ended. */
export interface TermNote extends OfUser {
  key: RoleKey;
  epoch: number;
  state?: string;
  /** The state is only for tabs with `encrypt`. */
  isSecret?: boolean;
}

export interface Mail extends OfUser {
  /** A row's id. Absent: all other clients without a URL, or those of `connected`. */
  to?: string;
  /** It's for the clients with a URL, which may have no row; with `tab`, for one. */
  connected?: { tab?: string };
  message: Omit<Message, "data">;
  /** It's for the holder of this role. */
  key?: RoleKey;
  isRequest?: boolean;
  /** The id of a request. */
  answers?: string;
  /** Of enum Failure. */
  failed?: number;
}

/** A message on the channel. */
export interface Post {
  /** The sender is breaking the row of the table with this id. */
  evicts?: string;
  /** The sender has begun to write this version of its row; with `changed`, it has written it. */
  version?: number;
  /** With `version`: the sender stops leading for a newer tab (outsiders.ts). */
  givesWay?: boolean;
  /** The tabs may be using two lock managers (page-locks.ts). */
  isSplit?: boolean;
  /** The table has changed by more than a renewal. */
  changed?: boolean;
  terms?: TermNote[];
  /** A sign-out erases the states that terms up to this epoch have left. */
  erases?: OfUser & { epoch: number };
  /** The sender's last post, with the requests that it has taken and not answered. */
  goodbye?: string[];
  mail?: Mail;
  broadcast?: unknown;
  /** The sender is about to store the version of state() with this number. */
  stores?: number;
}
