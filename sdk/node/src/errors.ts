import { inspect } from "node:util";

/** Baton rejected a request, or no relay answered. */
export class BatonError extends Error {
  override name = "BatonError";

  constructor(
    /**
     * A status such as `CONFLICT`. `UNKNOWN` means that the call may have taken
     * effect.
     */
    readonly status: string,
    message: string,
    /** The HTTP status, or 0 if no relay answered. */
    readonly code = 0,
    /** The key's current revision, after a `CONFLICT`. */
    readonly revision?: number,
  ) {
    super(message);
  }
}

/** Another process still held the lock when the wait limit was reached. */
export class HeldError extends BatonError {
  override name = "HeldError";

  constructor(message: string) {
    super("CONFLICT", message, 409);
  }
}

/** An answer that is no relay's: a proxy's, or that of a wrong URL. */
export class ForeignAnswer extends BatonError {}

/** A refusal that passes: the namespace has reached its rate of writes. */
export class RateLimited extends BatonError {
  constructor(
    status: string,
    message: string,
    readonly retryMs: number,
  ) {
    super(status, message, 429);
  }
}

/** The app's function hangs, or has thrown the `cause`. */
export class NoToken extends BatonError {
  constructor(thrown?: { cause: unknown }) {
    super("UNAVAILABLE", "the token function gives no token");
    Object.assign(this, thrown);
  }
}

/** With these codes, a proxy may refuse one request for its size or content. */
const ABOUT_THE_REQUEST = [400, 403, 413, 414, 431];

/** True if a repeat can succeed. */
export const passes = (error: unknown): boolean =>
  error instanceof ForeignAnswer
    ? !ABOUT_THE_REQUEST.includes(error.code)
    : error instanceof RateLimited ||
      hasCode(error, 0, 503) ||
      (hasCode(error, 429) && (error as BatonError).status == "BUSY");

/** A proxy's codes don't count, because they say nothing about a session. */
export const hasCode = (error: unknown, ...codes: number[]): boolean =>
  error instanceof BatonError &&
  !(error instanceof ForeignAnswer) &&
  codes.includes(error.code);

/** The cluster's records keep only the beginning of a message. */
const MESSAGE_MAX = 200;

/** Describes anything that an app may throw, briefly and never as empty text. */
export function messageOf(error: unknown): string {
  const said = (error as Error | undefined)?.message ?? error;
  const text = said && typeof said == "string" ? said : inspect(error);
  // The cut must not leave half of a surrogate pair.
  return Buffer.from(text.slice(0, MESSAGE_MAX)).toString();
}

/** The error of a limited wait in which no attempt has brought a decision. */
export const unreachable = (last: unknown): BatonError =>
  last instanceof RateLimited
    ? last
    : new BatonError(
        "UNAVAILABLE",
        `Baton can't be reached: ${messageOf(last)}`,
      );

export const MAX_RUN = "max_run";

/** The end of a term at its maximum run time. */
export const overrun = () => new TermEnded("expired", MAX_RUN);

const REASONS = {
  handoff: "a successor waits",
  lost: "the baton was taken away",
  expired: "the right ran out before a renewal",
  stopped: "the worker stops",
  closed: "the work has returned",
};

/** For an end that no relay has explained. */
const USUAL_WHY = {
  handoff: "handoff",
  lost: "unknown",
  expired: "silent",
  stopped: "closed",
  closed: "closed",
};

/**
 * The term has ended, so the work must stop. This is also the abort reason of
 * `term.signal`.
 */
export class TermEnded extends Error {
  override name = "TermEnded";

  constructor(
    readonly reason: keyof typeof REASONS,
    /**
     * A more specific cause, as shown by `baton why`, such as `demoted` or
     * `outranked`.
     */
    readonly why: string = USUAL_WHY[reason],
  ) {
    super(
      why == MAX_RUN
        ? "the work has exceeded its maximum run time"
        : `the term has ended: ${REASONS[reason]}`,
    );
  }
}
