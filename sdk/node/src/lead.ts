// Runs the work of `lead` and of electors for one term.
import { Candidate, type Claim, endOfWait } from "./candidate.js";
import { now } from "./clock.js";
import { withOwnExit } from "./exit.js";
import { describeScope } from "./group.js";
import { holding, warnIfNested } from "./nesting.js";
import type { Relays } from "./relays.js";
import { type HeldTerm, unwrapped } from "./term.js";

/** Work that reacts to the end of its right within this time gets no warning. */
const REACTION_MS = 1000;

export type Work<T> = (term: HeldTerm) => T | Promise<T>;

/** Waits for a term and calls `use`, which must release the candidate. */
export async function win<T>(
  relays: Relays,
  claim: Claim,
  { survivesBlocking }: { survivesBlocking: boolean },
  use: (candidate: Candidate, term: HeldTerm) => T | Promise<T>,
): Promise<T> {
  const how = { waitUntil: endOfWait(claim.waitMs), survivesBlocking };
  for (;;) {
    const candidate = new Candidate(relays, claim, how);
    const term = await candidate.start();
    if (!term) {
      throw candidate.errorOf(await candidate.done);
    }
    // One answer can grant several locks, and the first one's work may block.
    if (term.leftMs()) {
      return use(candidate, term);
    }
    await candidate.release();
  }
}

/** Returns or throws what the work does. */
export function runTerm<T>(relays: Relays, claim: Claim, work: Work<T>) {
  const how = { survivesBlocking: false };
  return win(relays, claim, how, async (candidate, term) => {
    let value: T;
    try {
      value = await work(term);
    } catch (error) {
      term.noteFailure();
      throw unwrapped(error, term);
    } finally {
      await candidate.release();
    }
    if (candidate.stateRefusal) {
      throw candidate.stateRefusal;
    }
    return value;
  });
}

/** Runs work whose success completes the job, unlike an elector's callback. */
export async function complete<T>(term: HeldTerm, work: Work<T>): Promise<T> {
  const succeed = () => term.noteSuccess();
  const value = await withOwnExit(() => work(term), succeed);
  succeed();
  return value;
}

export function lead<T>(relays: Relays, claim: Claim, work: Work<T>) {
  warnIfNested(relays, claim);
  return runTerm(relays, claim, async (term) => {
    const onReturn = watchOvertime(relays, claim, term);
    try {
      return await holding(relays, claim, () => complete(term, work));
    } finally {
      onReturn();
    }
  });
}

/** Warns if the work goes on without a right. Call the result when it returns. */
function watchOvertime(relays: Relays, claim: Claim, term: HeldTerm) {
  let timer: NodeJS.Timeout | undefined;
  const check = (allowedMs: number) => {
    if (now() > term.until + allowedMs) {
      clearInterval(timer);
      relays.alert(
        `the work of ${describeScope(claim)} has outlived its term, so another worker may have led beside it. Use lock(), which survives a blocked event loop and throws if the lock is lost`,
      );
    }
  };
  const watch = () => {
    timer = setInterval(check, REACTION_MS, REACTION_MS).unref();
  };
  term.ended.addEventListener("abort", watch);
  return () => {
    term.ended.removeEventListener("abort", watch);
    clearInterval(timer);
    check(term.mayHaveSeenEnd ? REACTION_MS : 0);
  };
}
