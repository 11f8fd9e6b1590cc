/* The errors of rejected calls. */
import { INVALID, STATUS_NAMES } from "./wire/wire.js";

/**
 * The kinds of BatonError. Any string fits this type, because a newer relay may
 * add more kinds.
 */
type ErrorStatus =
  | "BUSY"
  | "CONFLICT"
  | "EXPIRED"
  | "FAILED"
  | "INVALID"
  | "LIMIT"
  | "NOT_ALLOWED"
  | "NOT_FOUND"
  | "NO_QUORUM"
  | "REFUSED"
  | "STALE_EPOCH"
  | "UNAVAILABLE"
  | "UNKNOWN"
  | "UNREADABLE"
  | "UNSUPPORTED"
  | (string & {});

/**
 * The error with which Baton's calls fail. `message` explains the problem to a
 * developer, and `status` is a fixed string that your code can test.
 */
export class BatonError extends Error {
  /** The kind of error, such as "NOT_FOUND" or "STALE_EPOCH". */
  status: ErrorStatus;
  /**
   * The WebSocket close code with which the relay refused connect() or join().
   * For example, 4101 means that the relay rejected the token.
   */
  declare code?: number;

  constructor(status: ErrorStatus, message: string) {
    super(message);
    this.status = status;
  }
}
// As a field, it would show in the error's copies and in its JSON.
BatonError.prototype.name = "BatonError";

/** Why a call can't succeed. `status` is a value of enum Status. */
export interface Refusal {
  status: number;
  message: string;
}

export function failure(status: number, message: string): BatonError {
  const name = STATUS_NAMES[status] ?? `${status}`;
  return new BatonError(name, message || name);
}

export const errorFrom = ({ status = 0, message = "" }: Partial<Refusal>) =>
  failure(status, message);

/** Throws if the value isn't in the list, with the allowed ones. */
export function oneOf(
  known: string[],
  what: string,
  value: unknown,
  hint = "",
): void {
  if (!value || !known.includes(value as string)) {
    const names = known.filter(Boolean).join(", ");
    throw failure(
      INVALID,
      `"${String(value)}" isn't a ${what}: ${names}${hint}`,
    );
  }
}
