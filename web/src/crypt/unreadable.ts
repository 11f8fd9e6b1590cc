/* How the library treats a value or message that doesn't decrypt. */
import { BatonError } from "../errors.js";

/**
 * Starts the text of such a value in a tab's map; the reason follows. Neither
 * JSON nor decoded UTF-8 has a lone surrogate.
 */
export const UNREADABLE = "\ud800";

/** The kind of the answer to such a request. */
export const UNREAD = "unreadable";

export const isUnreadable = (text?: string): text is string =>
  !!text?.startsWith(UNREADABLE);

export const unreadable = (what: string, why: string): BatonError =>
  new BatonError("UNREADABLE", `${what} can't be read: ${why}`);
