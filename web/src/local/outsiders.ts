/* Tabs that post on the channel, but never appear in the table. They use another
 * lock manager (page-locks.ts), so the table doesn't exclude their terms.
 *
 * Pages then move to the same manager. A worker or a page of 0.5.0 can't move, so
 * one side stops leading for as long as the other side has a claim. */
import { EVICT_MS, type Post } from "./protocol.js";

/* A new tab may post its first claims before it holds its locks. */
const JOINING_MS = 1000;
/* Both sides have had the time to move by then. */
const MOVING_MS = 2500;

/** All times are of performance.now(). */
interface Outsider {
  heardAt: number;
  /** From this time on, a reading must show the tab. */
  dueAt: number;
  /** A reading has failed to show it. */
  isMissing?: boolean;
  /** When it last renewed a claim that goes before this tab's. */
  claimedAt: number;
}

export interface FormerClaim {
  id: string;
  /** Its right is certainly over at this time, unless it renews. */
  expiry: number;
  /** How far a renewal moves the expiry. */
  leaseMs: number;
}

export class Outsiders {
  readonly #ownId: string;
  /** A reading has shown these tabs, and their posts may outlast them. */
  readonly #members = new Set<string>();
  readonly #unseen = new Map<string, Outsider>();
  /** The tabs that had a claim in this tab's former table, and haven't left that. */
  readonly #leftBehind = new Map<string, FormerClaim>();

  constructor(ownId: string) {
    this.#ownId = ownId;
  }

  /** This tab must not lead before that time. */
  get leadUntil(): number {
    const ends = [...this.#unseen.values()]
      .filter((one) => one.isMissing && one.claimedAt > one.heardAt + MOVING_MS)
      .map(({ claimedAt }) => claimedAt + EVICT_MS);
    return Math.max(0, ...ends);
  }

  /** A busy leader moves late, and keeps its right meanwhile. */
  get formerClaims(): FormerClaim[] {
    const now = performance.now();
    return [...this.#leftBehind.values()].filter(({ expiry }) => expiry > now);
  }

  respect(claims: FormerClaim[]): void {
    claims.forEach((claim) => this.#leftBehind.set(claim.id, claim));
  }

  /** Returns true if the post calls for a reading. */
  hear(id: string, { version, changed, goodbye, givesWay }: Post): boolean {
    if (goodbye) {
      this.#members.delete(id);
      this.#unseen.delete(id);
      this.#leftBehind.delete(id);
    }
    const former = this.#leftBehind.get(id);
    if (former && version) {
      former.expiry = performance.now() + former.leaseMs;
    }
    if (this.#members.has(id) || !version) {
      return false;
    }
    const now = performance.now();
    const outsider = this.#unseen.get(id) ?? {
      heardAt: now,
      dueAt: now + JOINING_MS,
      claimedAt: 0,
    };
    this.#unseen.set(id, outsider);
    if (changed) {
      outsider.dueAt = Math.min(outsider.dueAt, now);
    } else if (!givesWay || id > this.#ownId) {
      // The newer tab is more likely to have the current lock manager.
      outsider.claimedAt = now;
    }
    return now >= outsider.dueAt;
  }

  /** Takes a reading that began at that time. Returns true if it reveals an outsider. */
  read(alive: Set<string>, beganAt: number): boolean {
    for (const id of alive) {
      this.#members.add(id);
      this.#unseen.delete(id);
    }
    const missing = [...this.#unseen.values()].filter(
      ({ isMissing, dueAt }) => !isMissing && dueAt <= beganAt,
    );
    missing.forEach((outsider) => (outsider.isMissing = true));
    return missing.length > 0;
  }
}
