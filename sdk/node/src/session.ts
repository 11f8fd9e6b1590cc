// The common base of candidates and of the workers of partitions.
import { randomUUID } from "node:crypto";

import { sleep } from "./clock.js";
import { passes, PATIENCE_MS, Route } from "./relays.js";

export const PATH = "/v1/sessions";

/** A relay's answer about one session. */
export interface Role {
  session: string;
  slot?: number;
  error?: string;
  leads: boolean;
  epoch: number;
  leadsMs: number;
  yieldMs?: number;
  state?: unknown;
  seen: string;
  crowded?: boolean;
}

export class Session {
  protected readonly opening: Record<string, unknown>;
  protected readonly waitMs: number;
  protected readonly patienceMs: number;
  readonly #ttlMs: number;

  constructor(
    protected route: Route,
    fields: object,
    ttlMs = 8000,
  ) {
    if (!(ttlMs >= 1000 && ttlMs <= 240_000)) {
      throw new RangeError(`expected a ttlMs of 1000 to 240000, not ${ttlMs}`);
    }
    // The session's TTL is a quarter longer than the caller's, and a renewal
    // waits for a tenth of it. So the right never falls below the caller's TTL.
    this.#ttlMs = Math.round(ttlMs * 1.25);
    this.waitMs = Math.floor(this.#ttlMs / 10);
    this.patienceMs = Math.min(this.waitMs + 500, PATIENCE_MS);
    const ours = { id: randomUUID(), ttlMs: this.#ttlMs, longRight: true };
    this.opening = { ...fields, ...ours, op: "open" };
  }

  /** Leaves a margin for late timers. */
  protected rightUntil(sent: number, role: Role): number {
    return sent + role.leadsMs - this.#ttlMs / 100;
  }

  protected pause(signal = this.route.signal): Promise<void> {
    return sleep(Math.min(this.waitMs, 1000), signal);
  }

  /** Returns a refusal. Without an answer, the sessions expire. */
  protected async close(fields: object): Promise<unknown> {
    const { relays, relay } = this.route;
    try {
      await new Route(relays, undefined, relay).call(
        PATH,
        { op: "close", ...fields },
        0,
        Math.min(this.#ttlMs, relays.timeoutMs),
      );
    } catch (error) {
      if (!passes(error)) {
        relays.report(error);
        return error;
      }
    }
  }
}
