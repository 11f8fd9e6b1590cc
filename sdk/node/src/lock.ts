// `lock` is `lead` for work that doesn't watch its term.
import { type Candidate, checkMaxRun, type Claim } from "./candidate.js";
import { overrun, TermEnded } from "./errors.js";
import { describeScope } from "./group.js";
import { complete, win, type Work } from "./lead.js";
import { refusingGenerators } from "./mistakes.js";
import { holding, noteHandle, refuseIfNested, watchWait } from "./nesting.js";
import type { Relays } from "./relays.js";
import { type HeldTerm, isEndOf, unwrapped } from "./term.js";
import type { Lock, LockOptions } from "./types.js";

/** Without `work`, it returns a handle. */
export async function lock<T>(
  relays: Relays,
  { maxRunMs, ...claim }: Claim & LockOptions,
  work?: Work<T>,
): Promise<T | Lock> {
  checkMaxRun(maxRunMs);
  work &&= refusingGenerators(work);
  refuseIfNested(relays, claim);
  const endWatch = watchWait(relays, claim);
  const use = (candidate: Candidate, term: HeldTerm) => {
    endWatch();
    const held = { relays, claim, candidate, term, maxRunMs };
    return work ? run(held, work) : handleOf(held);
  };
  const how = { survivesBlocking: true };
  return win<T | Lock>(relays, claim, how, use).finally(endWatch);
}

interface Held {
  relays: Relays;
  claim: Claim;
  candidate: Candidate;
  term: HeldTerm;
  maxRunMs?: number;
}

async function run<T>(held: Held, work: Work<T>): Promise<T> {
  const { relays, claim, candidate, term } = held;
  let value: T;
  try {
    value = await holding(relays, claim, () => withinLimit(held, work));
  } catch (error) {
    await candidate.release();
    throw unwrapped(error, term);
  }
  await release(held);
  return value;
}

/** Rejects at the maximum run time, even if the work goes on. */
function withinLimit<T>(held: Held, work: Work<T>): Promise<T> {
  const { relays, claim, candidate, term, maxRunMs } = held;
  return new Promise((resolve, reject) => {
    let isAbandoned = false;
    if (maxRunMs) {
      candidate.limitRun(maxRunMs, () => {
        isAbandoned = true;
        reject(overrun());
      });
    }
    complete(term, work).then(resolve, (error) => {
      term.noteFailure();
      if (isAbandoned && !isEndOf(term, error)) {
        relays.reportFailure(`the work of ${describeScope(claim)}`, error);
      }
      reject(error);
    });
  });
}

function handleOf(held: Held): Lock {
  const { relays, claim, candidate, term, maxRunMs } = held;
  void candidate.done.then(noteHandle(relays, claim));
  if (maxRunMs) {
    candidate.limitRun(maxRunMs, () => {
      relays.reportFailure(`the lock ${describeScope(claim)}`, overrun());
      void candidate.release();
    });
  }
  let isReleased = false;
  const releaseOnce = async () => {
    if (isReleased) {
      return void (await candidate.done);
    }
    isReleased = true;
    term.noteSuccess();
    await release(held);
  };
  return Object.assign(term, {
    release: releaseOnce,
    [Symbol.asyncDispose]: releaseOnce,
  });
}

/** Throws unless the lock was held until now. */
async function release({ candidate, term }: Held): Promise<void> {
  const { hasOverrun } = term;
  const outcome = await candidate.release();
  const { reason: end } = term.ended;
  if (hasOverrun) {
    throw overrun();
  }
  if (end?.reason == "lost" || end?.reason == "expired") {
    throw end;
  }
  // The term had ended for another reason, such as a hand-off, before the loss.
  if (outcome == "lost" || outcome == "expired") {
    throw new TermEnded(outcome);
  }
  candidate.warnOfRefusedState();
}
