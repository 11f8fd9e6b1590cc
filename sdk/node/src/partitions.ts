// A worker sends one request at a time, because each renews its session and
// lists all its partitions: so the last answer is the truth.
import { randomBytes } from "node:crypto";
import { hostname } from "node:os";

import { now } from "./clock.js";
import { TermEnded } from "./errors.js";
import { hasCode, passes, type Relays, Route } from "./relays.js";
import { PATH, type Role, Session } from "./session.js";
import { guard, HeldTerm, unwrapped } from "./term.js";
import type { PartitionOptions, Term } from "./types.js";
import type { Fields } from "./wire.js";

/**
 * A worker that leaves waits this long for each request to yield. Other hand-offs
 * can delay one by the policy's `yield_ms`, and the last worker gets none.
 */
const LEAVE_MS = 5000;

interface Answer extends Role {
  partitions: (Role & { partition: number; stateBytes?: number })[];
}

/** One partition under one epoch, from its grant to its yield. */
interface Part {
  partition: number;
  epoch: number;
  state?: unknown;
  /** Only while the work runs. */
  term?: HeldTerm<unknown>;
  returned?: Promise<void>;
  /** The predecessor's state is still in the cluster. */
  unread: boolean;
  /** The work has returned, and not because its right ran out. */
  done?: boolean;
  /** Asked for or gone, so a yield is due. */
  over?: boolean;
}

/** Lasts for one session. */
export class Worker extends Session {
  readonly #parts = new Map<number, Part>();
  /** The last such epoch of each partition. */
  readonly #yielded = new Map<number, number>();
  /** Ends the waiting renewal. */
  #wake = new AbortController();
  #last?: Answer;
  /** The last answer had no news, so the next renewal may wait. */
  #calm = false;
  /** When its request was sent, and when its right ends. */
  #listed = 0;
  #until = -Infinity;
  #leaving = false;
  #weightless = false;
  #giveUp?: number;
  #failure?: { error: unknown };

  constructor(
    relays: Relays,
    user: string,
    partitions: number,
    private readonly work: (term: Term) => unknown,
    private readonly options: PartitionOptions,
  ) {
    const { name, weight, keep, ttlMs } = options;
    const tab =
      name || `${process.pid}@${hostname()}.${randomBytes(3).toString("hex")}`;
    super(new Route(relays), { user, partitions, tab, weight }, ttlMs);
    if (keep && !name) {
      throw new TypeError("keep needs a name");
    }
  }

  async run(): Promise<void> {
    const { signal, keep = false } = this.options;
    const parts = () => [...this.#parts.values()];
    const leave = () => this.#leave();
    const guarding = new AbortController();
    const terms = () => parts().flatMap((part) => part.term ?? []);
    void guard(terms, guarding.signal, this.waitMs);
    signal?.addEventListener("abort", leave);
    try {
      while (await this.#step());
    } catch (error) {
      this.#leave({ error });
    }
    guarding.abort();
    parts().forEach((part) => end(part, "lost"));
    await Promise.all(parts().map((part) => part.returned));
    signal?.removeEventListener("abort", leave);
    if (this.#last) {
      const { session } = this.#last;
      await this.close({ session, detach: keep && this.#leaving });
    }
    if (this.#failure) {
      throw this.#failure.error;
    }
  }

  #leave(failure?: { error: unknown }): void {
    this.#failure ??= failure;
    this.#leaving = true;
    const reason = new TermEnded("stopped");
    this.#parts.forEach((part) => part.term?.end(reason));
    this.#wake.abort();
  }

  /** Makes one request. Returns false when the session is of no more use. */
  async #step(): Promise<boolean> {
    const { signal: woken } = (this.#wake = new AbortController());
    const [fields, part] = this.#next();
    if (!fields) {
      return false;
    }
    const waits = this.#calm && fields.op == "renew" && !part;
    const waitMs = Math.min(this.waitMs, this.#leaving ? 1000 : Infinity);
    const { session, seen } = this.#last ?? {};
    const sent = now();
    // Thousands of partitions in each answer would make the next yields late.
    const skips = fields.op == "yield" && sent - this.#listed < this.waitMs / 2;
    let answer: Answer;
    this.#calm = false;
    try {
      answer = await this.route.post(
        PATH,
        { ...fields, session, ...(waits && { seen, waitMs }) },
        this.patienceMs + (waits ? waitMs : 0),
        { signal: waits ? woken : undefined, skips },
      );
    } catch (error) {
      const carrier = fields.state == undefined ? undefined : part;
      return (waits && woken.aborted) || this.#survives(error, carrier);
    }
    this.#weightless ||= fields.op == "update";
    if (part && fields.op == "yield") {
      this.#parts.delete(part.partition);
      this.#yielded.set(part.partition, part.epoch);
      this.#giveUp = undefined;
    }
    if (skips) {
      return true;
    }
    this.#calm = answer.seen == seen;
    this.#last = answer;
    this.#until = this.rightUntil(sent, answer);
    this.#listed = sent;
    const usable = this.#take(answer, part);
    if (answer.crowded && this.#calm) {
      await this.pause(woken);
    }
    return usable;
  }

  /** Returns the most urgent request and its part; none if the worker can close. */
  #next(): [Fields?, Part?] {
    const { keep } = this.options;
    const parts = [...this.#parts.values()];
    if (this.#leaving && !parts.some((part) => part.term)) {
      const owed = ({ unread, state, over }: Part) =>
        (unread || state != undefined) && (over || !keep);
      this.#giveUp ??= now() + LEAVE_MS;
      if (!parts.some(owed) || now() > this.#giveUp) {
        return [];
      }
    }
    if (!this.#last) {
      return [this.opening];
    }
    if (this.#leaving && !keep && !this.#weightless) {
      return [{ op: "update", weight: 0 }];
    }
    const part =
      parts.find(({ over, term }) => over && !term) ??
      parts.find(({ unread }) => unread);
    if (!part || part.unread) {
      return [{ op: "renew", partition: part?.partition }, part];
    }
    const { partition, epoch, state } = part;
    return [{ op: "yield", partition, epoch, state: state ?? undefined }, part];
  }

  /** Prepares the next attempt. `carrier` is the part whose state was sent. */
  async #survives(error: unknown, carrier?: Part): Promise<boolean> {
    if (hasCode(error, 410)) {
      return false;
    }
    if (hasCode(error, 409) && !this.#last) {
      // Another worker has our name.
      this.route.relays.report(error);
      await this.pause(this.#wake.signal);
    } else if (carrier && !passes(error) && !hasCode(error, 401)) {
      this.route.relays.report(error);
      carrier.state = undefined;
    } else if (now() < this.#until) {
      // The right outlasts any error, and another relay may renew it.
      await this.route.moveOn(error);
    } else {
      await this.route.retry(error);
    }
    return true;
  }

  /** Follows the answer to a request that named the part `asked`. */
  #take(answer: Answer, asked?: Part): boolean {
    const fresh = this.#until - now() > this.waitMs;
    const gone = new Set(this.#parts.values());
    for (const item of answer.partitions) {
      const { partition, epoch } = item;
      if (this.#yielded.get(partition) == epoch) {
        // A relay had lost the cluster. An earlier attempt to yield may still
        // take effect, so only a new session can work safely.
        return false;
      }
      const unread = Boolean(item.stateBytes);
      const part = this.#parts.get(partition) ?? { partition, epoch, unread };
      this.#parts.set(partition, part);
      if (part.epoch != epoch) {
        continue;
      }
      gone.delete(part);
      if (part == asked) {
        Object.assign(part, { state: item.state, unread: false });
      }
      if (item.yieldMs) {
        end(part, "handoff");
      } else if (part.term) {
        part.term.extend(this.#until);
      } else if (
        fresh &&
        !(this.#leaving || part.unread || part.done || part.over)
      ) {
        part.returned = this.#serve(part);
      }
    }
    for (const part of gone) {
      end(part, "lost");
      Object.assign(part, { state: undefined, unread: false });
    }
    return true;
  }

  async #serve(part: Part): Promise<void> {
    const term = (part.term = new HeldTerm(part, this.#until));
    try {
      await this.work(term);
    } catch (error) {
      if (!term.signal.aborted) {
        this.#leave({ error });
      } else if (unwrapped(error, term) !== term.signal.reason) {
        this.route.relays.report(error);
      }
    }
    part.done = term.signal.reason?.reason != "expired";
    term.end(new TermEnded("closed"));
    Object.assign(part, { term: undefined, state: term.state });
    this.#wake.abort();
  }
}

function end(part: Part, reason: "handoff" | "lost"): void {
  if (!part.over) {
    part.over = true;
    part.term?.end(new TermEnded(reason));
  }
}
