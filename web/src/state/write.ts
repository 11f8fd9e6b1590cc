/* One write of shared state, and all changes of its state.
 *
 *                   .--no effect--.
 *                   v             |
 *    replaced <-- unsent ------> sent ------> confirmed
 *                   |             |
 *                   '-> refused <-'  from "sent", the status is UNKNOWN
 *
 * Any tab of the device may advance a write. Tabs exchange whole records,
 * directly and through storage, and isLaterWrite() decides between two. */
import { randomId } from "../bytes.js";
import type { Refusal } from "../errors.js";
import { CONFLICT, UNKNOWN } from "../wire/wire.js";
import type { Text } from "./map.js";
import type { Expiring } from "./time.js";

/** "sent": an attempt may have taken effect, so the next one must be the same. */
export type WriteState =
  "unsent" | "sent" | "confirmed" | "refused" | "replaced";

export interface Outcome {
  status: number;
  /** 0: the write has changed nothing. */
  revision: number;
  message?: string;
}

export interface Write extends Expiring {
  id: number;
  state: WriteState;
  /** Set in the three final states. */
  outcome?: Outcome;
  /** Rises with each change of the state. */
  turn: number;
  /** The page that made it. */
  page: number;
  /** Its position among the device's writes. */
  order: number;
  /** By Date.now(). Older releases have stored none. */
  madeAt?: number;
  user: string;
  /** No relay had named the user yet: `user` is the one before. */
  guess: boolean;
  /** With `guess`: of the page's token, if it had one. */
  subject?: string;
  /** Of its page's device key. Only a page with that key may send it. */
  jkt?: string;
  key: string;
  text: Text;
  epoch: number;
  /** The epoch is this slot's, not that of the user's leader. */
  slot?: string;
  leaderOnly: boolean;
  /** "merge" and "update" apply only while the key has the value `before`. */
  kind: "set" | "merge" | "update";
  before: Text;
  /** The revision that the device had seen; else that of the last attempt. */
  base: number;
  /** Only in storage: `text` and `before`, encrypted. */
  sealed?: Uint8Array;
}

/* A page's ids rise in random steps from a random start. So the cluster's map shows
 * that a page has made a later write, even if storage has lost that fact. */
const ID_STEP = 2 ** 12;
/* Each step leaves ids free for the writes that take this one's place (batches.ts). */
export const BATCH_ID = 1;
export const SPLIT_ID = 2;

export const idAfter = (id: number): number =>
  id + SPLIT_ID + 1 + (randomId() % ID_STEP);

export const isLaterId = (a: number, b: number): boolean =>
  a > b && a < b + ID_STEP ** 2;

function enter(write: Write, state: WriteState, outcome?: Outcome): void {
  write.state = state;
  write.outcome = outcome;
  write.turn++;
}

export const markSent = (write: Write): void => enter(write, "sent");

/** No attempt has taken effect, and none is under way. */
export const markUnsent = (write: Write): void => enter(write, "unsent");

export const markConfirmed = (write: Write, revision: number): void =>
  enter(write, "confirmed", { status: 0, revision });

/** A later write of the same page makes this one needless. */
export const markReplaced = (write: Write): void =>
  enter(write, "replaced", { status: 0, revision: 0 });

export const inDoubt = ({ status, message }: Partial<Refusal>): Refusal => ({
  status: UNKNOWN,
  message:
    status == UNKNOWN
      ? message!
      : `${message}; the write may have been applied`,
});

export function markRefused(write: Write, refusal: Refusal): void {
  const why = write.state == "sent" ? inDoubt(refusal) : refusal;
  enter(write, "refused", { ...why, revision: 0 });
}

/** Only an answer with CONFLICT, one turn after an attempt, proves it had no effect. */
export const followsAttempt = (refused: Write, sent: Write): boolean =>
  refused.outcome?.status == CONFLICT && refused.turn > sent.turn + 1;

const finality = ({ state, outcome }: Write): number =>
  state == "confirmed" ? 2 : outcome ? 1 : 0;

/** True if record `a` of a write replaces its record `b`. */
export const isLaterWrite = (a: Write, b: Write): boolean =>
  finality(a) > finality(b) ||
  (!b.outcome && (a.turn - b.turn || a.order - b.order) > 0);
