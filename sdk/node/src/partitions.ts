// Drives a PartitionsMachine, and runs the work for each of its terms.
import { randomBytes, randomUUID } from "node:crypto";
import { hostname } from "node:os";

import { Backoff } from "./backoff.js";
import { now } from "./clock.js";
import { Driver } from "./driver.js";
import { BatonError, hasCode, messageOf, passes, TermEnded } from "./errors.js";
import { closeAtExit, type Exiting, type LastRequests } from "./exit.js";
import {
  type PartitionsAction,
  type PartitionsEvent,
  type PartitionsFailure,
  PartitionsMachine,
} from "./machine/partitions.js";
import type { Request } from "./machine/session.js";
import type { Relays } from "./relays.js";
import {
  type Answer,
  attemptOf,
  forOlderRelay,
  processName,
  Session,
  SESSIONS_PATH,
} from "./session.js";
import { HeldTerm, isEndOf } from "./term.js";
import type { PartitionOptions, Work } from "./types.js";

/** The key of a failing partition outlasts the longest pause before a retry. */
const FAILING_MS = 90_000;

type Share = PartitionOptions & { user: string; partitions: number };

/** One session of `leadPartitions`. */
export class Worker
  extends Driver<PartitionsEvent, PartitionsAction>
  implements Exiting
{
  protected readonly machine: PartitionsMachine;
  readonly #session: Session;
  readonly #share: Share;
  readonly #work: Work;
  /** By partition, while the work runs. */
  readonly #terms = new Map<number, HeldTerm>();
  readonly #done = Promise.withResolvers<string>();
  #pending?: AbortController;
  #refusal?: unknown;
  /** The first error of the work. */
  #failure?: { error: unknown };

  constructor(relays: Relays, share: Share, work: Work) {
    super();
    const { name, keep, ...fields } = share;
    if (keep && !name) {
      throw new TypeError("keep needs a name");
    }
    const ours = `${process.pid}@${hostname()}.${randomBytes(3).toString("hex")}`;
    const repartition = share.repartition || undefined;
    this.#session = new Session(
      relays,
      { ...fields, retry: undefined, repartition, tab: name || ours },
      { process: name || processName() },
    );
    this.#share = share;
    this.#work = work;
    this.machine = new PartitionsMachine({
      ttlMs: this.#session.ttlMs,
      timeoutMs: relays.timeoutMs,
      weight: share.weight ?? 1,
      keep,
    });
  }

  /** Returns after a stop, or when a new session must replace this one. */
  async run(): Promise<void> {
    const stop = () => this.send({ type: "stop" });
    const cancelExit = closeAtExit(this);
    this.#share.signal?.addEventListener("abort", stop);
    this.send({ type: "start" });
    const outcome = await this.#done.promise;
    this.#share.signal?.removeEventListener("abort", stop);
    cancelExit();
    if (this.#failure) {
      throw this.#failure.error;
    }
    if (outcome == "refused") {
      throw this.#refusal;
    }
  }

  protected perform(action: PartitionsAction): void {
    switch (action.type) {
      case "send":
        return void this.#request(action.request);
      case "cancel":
        return this.#pending?.abort();
      case "begin":
        return void this.#serve(action);
      case "extend":
        return this.#terms.forEach((term) => term.extend(action.until));
      case "end": {
        const reason = new TermEnded(action.reason, action.why);
        return this.#terms.get(action.partition)?.end(reason);
      }
      case "close":
        return void this.#close(action.requests);
      case "late":
        return this.#session.reportLate(action.tookMs);
      case "report":
        return this.#session.relays.report(this.#refusal);
      case "unsaved":
        return this.#reportUnsaved(action.count);
      case "done":
        this.#done.resolve(action.outcome);
    }
  }

  // Requests

  async #request(request: Request): Promise<void> {
    const { signal } = (this.#pending = new AbortController());
    let event: PartitionsEvent;
    try {
      const { sent, answer } =
        request.op == "open"
          ? await this.#session.open()
          : { sent: now(), answer: await this.#post(request, signal) };
      event = { type: "answered", sent, role: answer, crowded: answer.crowded };
    } catch (error) {
      if (signal.aborted) {
        return;
      }
      event = { type: "failed", failure: await this.#recover(request, error) };
    }
    if (!signal.aborted) {
      this.send(event);
    }
  }

  async #post(request: Request, signal: AbortSignal): Promise<Answer> {
    const { timing, until, session } = this.machine;
    const body = this.#session.numbered({ ...request, session });
    const attempt = attemptOf(timing, until, request.waitMs as number);
    try {
      return await this.#session.route.post(SESSIONS_PATH, body, {
        ...attempt,
        signal,
        expects: request.op == "save" ? "{" : attempt.expects,
        // Thousands of partitions in each answer would make the next yields late.
        skips: request.op == "yield",
      });
    } catch (error) {
      const older = forOlderRelay(request);
      if (!older || !hasCode(error, 400)) {
        throw error;
      }
      return this.#post(older, signal);
    }
  }

  async #recover(request: Request, error: unknown): Promise<PartitionsFailure> {
    if (hasCode(error, 410)) {
      return "gone";
    }
    const isAboutState = request.op == "save" || request.state != undefined;
    if (!isAboutState || passes(error) || hasCode(error, 401)) {
      // A right outlasts any error, and another relay may renew it.
      const insists = now() < this.machine.until;
      const recovery = await this.#session.route.recover(error, insists);
      if (recovery.failure == "retry") {
        return "retry";
      }
      error = recovery.cause;
    }
    this.#refusal = error;
    return hasCode(error, 409) ? "conflict" : "refused";
  }

  async #close(requests: Request[]): Promise<void> {
    const saves = this.#withSession(requests);
    const close = saves.pop()!;
    let unsaved = saves.length;
    for (const save of saves) {
      const error = await this.#session.saveLast(save);
      if (!error) {
        unsaved--;
      } else if (passes(error)) {
        break;
      }
    }
    this.#reportUnsaved(unsaved);
    await this.#session.close(close);
    this.send({ type: "closed" });
  }

  #withSession(requests: Request[]): Request[] {
    const { session } = this.machine;
    return requests.map((request) => ({ ...request, session }));
  }

  #reportUnsaved(count: number): void {
    if (count) {
      const message = `the states of ${count} partitions of ${this.#share.user} weren't handed over`;
      const error = new BatonError("UNAVAILABLE", message);
      this.#session.relays.reportFailure("a worker's stop", error);
    }
  }

  // The work

  async #serve(grant: PartitionsAction & { type: "begin" }): Promise<void> {
    const { partition } = grant;
    const scope = { user: this.#share.user, partition };
    const handle = this.machine.session!;
    const term = new HeldTerm({ session: this.#session, handle, scope }, grant);
    this.#terms.set(partition, term);
    await this.#callWork(term);
    term.end(new TermEnded("closed"));
    this.#terms.delete(partition);
    const expired = term.ended.reason.reason == "expired";
    this.send({ type: "returned", partition, expired, ...term.takeResult() });
  }

  async #callWork(term: HeldTerm): Promise<void> {
    const work = this.#work;
    let backoff;
    do {
      try {
        await work(term);
        return term.noteSuccess();
      } catch (error) {
        if (term.ended.aborted) {
          if (!isEndOf(term, error)) {
            this.#session.relays.report(error);
          }
        } else if (this.#share.retry) {
          backoff ??= new Backoff();
          await this.#showFailure(term, error, backoff.failed());
          await backoff.pause(term.ended);
        } else {
          this.#failure ??= { error };
          return this.send({ type: "stop" });
        }
      }
    } while (!term.ended.aborted);
  }

  /** Tells the app, and writes the key that `baton partitions` prints. */
  async #showFailure(term: HeldTerm, error: unknown, failures: number) {
    const { relays, route } = this.#session;
    const { partition, ended } = term;
    relays.reportFailure(
      `partition ${partition} of ${this.#share.user}`,
      error,
    );
    try {
      await route.fork(ended).call("/v1/state", {
        ...term.fence,
        op: "set",
        id: randomUUID(),
        key: `failing/partition-${partition}`,
        value: { error: messageOf(error), failures },
        ttlMs: FAILING_MS,
      });
    } catch (refusal) {
      if (!ended.aborted) {
        relays.report(refusal);
      }
    }
  }

  get isWorking(): boolean {
    return this.#terms.size > 0;
  }

  exit(): LastRequests {
    this.#terms.forEach((term) => term.end(new TermEnded("stopped")));
    const resultOf = (partition: number) =>
      this.#terms.get(partition)?.takeResult();
    const requests = this.machine.lastRequests(resultOf);
    return this.#session.forThread(this.#withSession(requests));
  }
}
