// Finds work that asks for a lock which it already holds, and so would wait forever.
import { AsyncLocalStorage } from "node:async_hooks";

import type { Claim } from "./candidate.js";
import { BatonError } from "./errors.js";
import { describeScope } from "./group.js";
import type { Relays } from "./relays.js";

interface Hold {
  name: string;
  /** Clients with different tokens may be in different namespaces. */
  token: Relays["token"];
}

/** A context can outlive its work, so only these holds count. */
const active = new Set<Hold>();
const context = new AsyncLocalStorage<Hold[]>();
/** The locks that this process holds through a handle, by name. */
const handles = new Map<string, Hold>();

function holdOf({ urls, token }: Relays, claim: Claim): Hold {
  const { user, room, role, slots, pool = "slots" } = claim;
  const name = JSON.stringify([urls, user, room, role, slots ? pool : null]);
  return { name, token };
}

const enclosing = () =>
  context.getStore()?.filter((hold) => active.has(hold)) ?? [];

/** Runs work in an async context that holds the lock. */
export async function holding<T>(
  relays: Relays,
  claim: Claim,
  work: () => Promise<T>,
): Promise<T> {
  const hold = holdOf(relays, claim);
  active.add(hold);
  try {
    return await context.run([...enclosing(), hold], work);
  } finally {
    active.delete(hold);
    if (!active.size) {
      context.disable(); // tracking slows down all promises of the process
    }
  }
}

/** Work may take a further slot of its pool, unless it holds them all. */
function isNested(relays: Relays, claim: Claim): boolean {
  const { name, token } = holdOf(relays, claim);
  const own = enclosing().filter((h) => h.name == name && h.token == token);
  return own.length >= (claim.slots || 1);
}

const describeNesting = (claim: Claim) =>
  `this work already holds ${describeScope(claim)}, and locks aren't reentrant`;

export function refuseIfNested(relays: Relays, claim: Claim): void {
  if (isNested(relays, claim)) {
    throw new BatonError("INVALID", describeNesting(claim));
  }
}

export function warnIfNested(relays: Relays, claim: Claim): void {
  if (isNested(relays, claim)) {
    relays.alert(
      `${describeNesting(claim)}: the nested call waits until the outer work returns. lock() refuses such a call`,
    );
  }
}

/** Returns the function to call when the handle's lock is released. */
export function noteHandle(relays: Relays, claim: Claim): () => void {
  const hold = holdOf(relays, claim);
  handles.set(hold.name, hold);
  return () => handles.get(hold.name) == hold && handles.delete(hold.name);
}

/**
 * A handle has no async context that would tell its owner from other callers.
 * So a long wait behind a handle only gets a warning. Returns the function to
 * call at the end of the wait.
 */
export function watchWait(relays: Relays, claim: Claim): () => void {
  const { name, token } = holdOf(relays, claim);
  const handle = handles.get(name);
  if (handle?.token != token) {
    return () => {};
  }
  const timer = setTimeout(() => {
    if (handles.get(name) == handle) {
      relays.alert(
        `a call is still waiting for ${describeScope(claim)}, which this process holds. Check for a missing release() or a nested lock`,
      );
    }
  }, relays.timeoutMs);
  return () => clearTimeout(timer);
}
