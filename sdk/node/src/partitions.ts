// A worker is a session with many parts, which it yields one by one.
import { randomBytes } from "node:crypto";
import { hostname } from "node:os";

import { now } from "./clock.js";
import { hasCode, passes } from "./errors.js";
import type { Relays } from "./relays.js";
import { type Job, type Part, Session } from "./session.js";
import { type Grant, type HeldTerm, unwrapped } from "./term.js";

/**
 * A worker that leaves waits this long for each request to yield. Other hand-offs
 * can delay one by the policy's `yield_ms`, and the last worker gets none.
 */
const LEAVE_MS = 5000;

export class Worker extends Session {
  /** The last such epoch of each partition. */
  readonly #yielded = new Map<number | undefined, number>();
  readonly #keep: boolean;
  /** When the last list of partitions arrived. */
  #listed = 0;
  #weightless = false;
  #giveUp?: number;

  constructor(relays: Relays, { name, keep = false, ...job }: Job) {
    const ours = `${process.pid}@${hostname()}.${randomBytes(3).toString("hex")}`;
    super(relays, { ...job, tab: name || ours });
    if (keep && !name) {
      throw new TypeError("keep needs a name");
    }
    this.#keep = keep;
  }

  protected async step(): Promise<void> {
    const parts = [...this.parts.values()];
    const part =
      parts.find(({ over, term }) => over && !term) ??
      parts.find(({ unread }) => unread);
    if (this.leaving && !parts.some(({ term }) => term) && !this.#owes(parts)) {
      this.spent = true;
    } else if (this.leaving && !this.#keep && !this.#weightless) {
      await this.renew({ op: "update", weight: 0 });
      this.#weightless = true;
    } else if (!part || (part.unread && part.over != "lost")) {
      await this.renew(part && { partition: part.partition });
    } else {
      await this.#yield(part);
    }
  }

  /** True while a worker that leaves may still hand a state over. */
  #owes(parts: Part[]): boolean {
    const owed = ({ unread, state, over }: Part) =>
      (unread || state != undefined) && (over || !this.#keep);
    this.#giveUp ??= now() + LEAVE_MS;
    return now() <= this.#giveUp && parts.some(owed);
  }

  protected override async recover(error: unknown): Promise<void> {
    if (this.session || !hasCode(error, 409)) {
      return super.recover(error);
    }
    // Another worker has our name.
    this.route.relays.report(error);
    await this.pause();
  }

  async #yield(part: Part): Promise<void> {
    const { partition = 0, epoch } = part;
    const state = part.state ?? undefined;
    try {
      await this.post({ op: "yield", partition, epoch, state });
    } catch (error) {
      if (state === undefined || passes(error) || hasCode(error, 401, 410)) {
        throw error;
      }
      // The next attempt goes without the refused state.
      part.state = undefined;
      return this.route.relays.report(error);
    }
    this.parts.delete(partition);
    this.#yielded.set(partition, epoch);
    this.#giveUp = undefined;
    // Yields bring no right, so a long row of them needs renewals in between.
    if (now() - this.#listed > this.waitMs / 2) {
      await this.renew();
    }
  }

  protected override take(grants: Grant[], until: number, read: unknown) {
    this.#listed = now();
    // A yielded epoch returns after a relay had lost the cluster. An earlier
    // attempt to yield may still take effect, so only a new session works safely.
    if (grants.some((one) => this.#yielded.get(one.partition) == one.epoch)) {
      this.spent = true;
    } else {
      super.take(grants, until, read);
    }
  }

  protected async serve(term: HeldTerm): Promise<void> {
    try {
      await this.work(term);
    } catch (error) {
      if (!term.signal.aborted) {
        this.fail(error);
      } else if (unwrapped(error, term) !== term.signal.reason) {
        this.route.relays.report(error);
      }
    }
  }

  protected async finish(): Promise<void> {
    const { session, leaving } = this;
    if (session) {
      await this.close({ session, detach: this.#keep && leaving });
    }
  }
}
