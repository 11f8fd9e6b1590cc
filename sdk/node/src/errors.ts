/** A relay's refusal, or the lack of an answer. */
export class BatonError extends Error {
  override name = "BatonError";

  constructor(
    /** A word such as `CONFLICT`. After `UNKNOWN`, the call may have taken effect. */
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

const REASONS = {
  handoff: "a successor waits",
  lost: "the baton was taken away",
  expired: "the right ran out before a renewal",
  stopped: "the worker stops",
  closed: "the work has returned",
};

/** The reason of a term's signal. */
export class TermEnded extends Error {
  override name = "TermEnded";

  constructor(readonly reason: keyof typeof REASONS) {
    super(`the term has ended: ${REASONS[reason]}`);
  }
}
