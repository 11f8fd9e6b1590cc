// One session of a worker of partitions. It sends one request at a time, because
// each answer lists all its partitions: so the last answer is the truth.
import {
  type EndReason,
  type Grant,
  mustErase,
  type Request,
  type Result,
  type Role,
  Timing,
} from "./session.js";

/** A worker that can't save its states waits this long for each request to yield. */
const LEAVE_MS = 5000;

export type PartitionsState =
  "opening" | "serving" | "leaving" | "draining" | "closing" | "closed";

/** `conflict` is a 409. `refused` is any other error that a repeat can't cure. */
export type PartitionsFailure = "retry" | "gone" | "conflict" | "refused";

export interface PartitionsOptions {
  ttlMs: number;
  /** The client's timeout. */
  timeoutMs: number;
  weight: number;
  keep?: boolean;
}

/** A `yield` or `save` needs no `role`, so the driver needn't parse its answer. */
type Answer = { sent: number; role?: Role; crowded?: boolean };
type Returned = { partition: number; expired?: boolean } & Result;

export type PartitionsEvent =
  | { type: "start" | "tick" | "stop" | "closed" }
  | ({ type: "answered" } & Answer)
  | { type: "failed"; failure: PartitionsFailure }
  | ({ type: "returned" } & Returned);

export type PartitionsAction =
  | { type: "send"; request: Request }
  | { type: "cancel" }
  | ({
      type: "begin";
      partition: number;
      epoch: number;
      until: number;
    } & Result)
  | { type: "extend"; until: number }
  | { type: "end"; partition: number; reason: EndReason; why?: string }
  | { type: "close"; requests: Request[] }
  | { type: "late"; tookMs: number }
  | { type: "report" }
  | { type: "unsaved"; count: number }
  | { type: "done"; outcome: "stopped" | "refused" | "reopen" };

/** A partition under one epoch, from its grant until it is passed on. */
interface Part extends Result {
  partition: number;
  epoch: number;
  phase: "unread" | "ready" | "working" | "stopping" | "resting";
  /** The end of its term's right. */
  until: number;
  /** Why the worker must yield it. */
  over?: "handoff" | "lost";
  /** The outcome of leaving its state in the cluster for the next holder. */
  save?: "saved" | "refused";
  /** It was lost while its work was still stopping for a hand-off. */
  isOverdue?: boolean;
}

const isRunning = ({ phase }: Part) =>
  phase == "working" || phase == "stopping";
const needsSave = (part: Part) =>
  !part.save && (part.state != undefined || mustErase(part));
const isUnsaved = (part: Part) => part.phase == "unread" || needsSave(part);

export class PartitionsMachine {
  state: PartitionsState = "opening";
  session?: string;
  /** The end of the longest right so far. */
  until = 0;
  readonly timing: Timing;
  readonly #options: PartitionsOptions;
  /** In the order of their grants. */
  readonly #parts = new Map<number, Part>();
  /** The last such epoch of each partition. */
  readonly #yielded = new Map<number, number>();
  readonly #begun: Record<number, number> = {};
  #pending?: Request;
  #seen?: string;
  /** The last answer had no news, so the next renewal may wait. */
  #isCalm = false;
  /** When the last list of partitions arrived. */
  #listedAt = 0;
  /** A yield makes the cluster ask for the next partition, which that list lacks. */
  #hasYielded = false;
  /** The weight in the cluster. Undefined after an update without an answer. */
  #weight?: number;
  /** Once all work has stopped: since when no state has gone out. */
  #stalledAt?: number;
  /** The session is alive, but a new session has to replace it. */
  #isReplaced = false;
  #resumeAt = Infinity;
  /** No term expires before this time. */
  #expiresAt = Infinity;
  #outcome?: "stopped" | "refused";
  #now = 0;
  #actions: PartitionsAction[] = [];

  constructor(options: PartitionsOptions) {
    this.timing = new Timing(options.ttlMs);
    this.#options = options;
    this.#weight = options.weight;
  }

  /** When the machine needs a `tick`. */
  get wakeAt(): number {
    return Math.min(this.#resumeAt, this.#expiresAt);
  }

  step(now: number, event: PartitionsEvent): PartitionsAction[] {
    this.#now = now;
    this.#actions = [];
    if (now >= this.#expiresAt) {
      this.#expireTerms();
    }
    if (now >= this.#resumeAt) {
      this.#resumeAt = Infinity;
    }
    switch (event.type) {
      case "answered":
        this.#onAnswer(event);
        break;
      case "failed":
        this.#onFailure(event.failure);
        break;
      case "returned":
        this.#onReturn(event);
        break;
      case "stop":
        this.#stop("stopped");
        break;
      case "closed":
        this.#finish();
    }
    if (!this.#pending && this.#resumeAt == Infinity) {
      this.#advance();
    }
    return this.#actions;
  }

  // Events

  #onAnswer({ sent, role, crowded }: Answer): void {
    const { op, partition, weight } = this.#pending!;
    const part = this.#parts.get(partition as number);
    this.#pending = undefined;
    if (op == "yield") {
      this.#parts.delete(part!.partition);
      this.#yielded.set(part!.partition, part!.epoch);
      this.#hasYielded = true;
      return this.#notePassedOn();
    }
    if (op == "save") {
      return this.#noteSave(part!, "saved");
    }
    if (op == "open") {
      this.session = role!.session;
      this.state = this.#outcome ? "leaving" : "serving";
    } else if (op == "update") {
      this.#weight = weight as number;
    }
    if (this.timing.noteLatency(this.#now - sent)) {
      this.#actions.push({ type: "late", tookMs: this.#now - sent });
    }
    this.#isCalm = role!.seen == this.#seen;
    this.#seen = role!.seen;
    if (crowded && this.#isCalm) {
      this.#resumeAt = this.#now + this.timing.pauseMs;
    }
    this.#takeList(role!, this.timing.rightUntil(sent, role!), part);
  }

  #onFailure(failure: PartitionsFailure): void {
    const { op, partition, state } = this.#pending!;
    const part = this.#parts.get(partition as number)!;
    this.#pending = undefined;
    if (failure == "retry") {
      return;
    } else if (failure == "gone") {
      this.#drain();
    } else if (op == "save") {
      // A lost partition refuses the save, and older relays have nothing to erase.
      const isLost = part.over == "lost";
      const isMoot = mustErase(part) || (isLost && failure == "conflict");
      if (isLost && !isMoot) {
        this.#actions.push({ type: "report" });
      } else if (part.isOverdue && !mustErase(part)) {
        this.#actions.push({ type: "unsaved", count: 1 });
      }
      this.#noteSave(part, isMoot ? "saved" : "refused");
    } else if (op == "yield" && state != undefined) {
      // The next attempt goes without the refused state.
      part.state = undefined;
      part.hadState = false;
      this.#actions.push({ type: "report" });
    } else if (op == "open" && failure == "conflict") {
      // Another worker has our name, or the others still have another count.
      this.#resumeAt = this.#now + this.timing.pauseMs;
      this.#actions.push({ type: "report" });
    } else {
      this.#stop("refused");
      this.#drain();
    }
  }

  #onReturn({ partition, expired, state, hadState, finished }: Returned): void {
    const phase = expired ? "ready" : "resting";
    const part = this.#parts.get(partition)!;
    Object.assign(part, { phase, state, hadState, finished });
    this.#interrupt();
  }

  /** Renewals go on, because the work needs its right while it stops. */
  #stop(outcome: "stopped" | "refused"): void {
    if (this.#outcome != "refused") {
      this.#outcome = outcome;
    }
    if (this.state == "serving") {
      this.state = "leaving";
    }
    this.#endAllTerms("stopped");
    this.#interrupt();
  }

  /** Ends a pause or a waiting renewal, because there may be something to send. */
  #interrupt(): void {
    this.#resumeAt = Infinity;
    if (this.#pending?.waitMs) {
      this.#pending = undefined;
      this.#actions.push({ type: "cancel" });
    }
  }

  // Terms

  /** Begins, extends and ends terms. The request asked for the state of `read`. */
  #takeList(role: Role, until: number, read?: Part): void {
    const { partitions: grants = [], endReason } = role;
    this.#listedAt = this.#now;
    this.#hasYielded = false;
    this.until = Math.max(this.until, until);
    // A yielded epoch returns after a relay had lost the cluster. An earlier
    // attempt to yield may still take effect, so only a new session works safely.
    if (grants.some((one) => this.#yielded.get(one.partition!) == one.epoch)) {
      this.#isReplaced = true;
      return this.#drain();
    }
    const epochs = new Map(grants.map((one) => [one.partition, one.epoch]));
    for (const part of this.#parts.values()) {
      if (epochs.get(part.partition) == part.epoch) {
        continue;
      }
      part.isOverdue ||= part.over == "handoff" && part.phase == "stopping";
      part.over = "lost";
      this.#endTerm(part, "lost", endReason);
      // A yield could complete a hand-off without the unread state.
      if (part.phase == "unread") {
        this.#parts.delete(part.partition);
      }
    }
    if (grants.length) {
      this.#actions.push({ type: "extend", until });
    }
    for (const grant of grants) {
      const part = this.#partFor(grant);
      if (part.epoch != grant.epoch) {
        continue;
      }
      if (part == read) {
        part.state = grant.state;
        part.phase = "ready";
      }
      part.until = Math.max(part.until, until);
      if (grant.yieldMs) {
        part.over = "handoff";
        this.#endTerm(part, "handoff", endReason);
      } else if (part.phase == "ready" && !part.over) {
        this.#beginTerm(part, until);
      }
    }
    this.#expireTerms();
  }

  #partFor({ partition = 0, epoch, stateBytes }: Grant): Part {
    if (!this.#parts.has(partition)) {
      const phase = stateBytes ? "unread" : "ready";
      this.#parts.set(partition, { partition, epoch, phase, until: 0 });
    }
    return this.#parts.get(partition)!;
  }

  #beginTerm(part: Part, until: number): void {
    if (this.state == "serving" && this.timing.isFresh(this.#now, until)) {
      const { partition, epoch, state, hadState } = part;
      const term = { partition, epoch, state, hadState, until };
      part.phase = "working";
      part.until = until;
      this.#begun[partition] = epoch;
      this.#actions.push({ type: "begin", ...term });
    }
  }

  #endTerm(part: Part, reason: EndReason, why?: string): void {
    if (part.phase == "working") {
      const { partition } = part;
      part.phase = "stopping";
      this.#actions.push({ type: "end", partition, reason, why });
    }
  }

  #endAllTerms(reason: EndReason): void {
    this.#parts.forEach((part) => this.#endTerm(part, reason));
    this.#expiresAt = Infinity;
  }

  #expireTerms(): void {
    this.#expiresAt = Infinity;
    for (const part of this.#parts.values()) {
      if (this.#now >= part.until) {
        this.#endTerm(part, "expired");
      } else if (part.phase == "working") {
        this.#expiresAt = Math.min(this.#expiresAt, part.until);
      }
    }
  }

  #drain(): void {
    this.state = "draining";
    this.#endAllTerms("lost");
  }

  // Requests

  /** Sends the most urgent request. */
  #advance(): void {
    const parts = [...this.#parts.values()];
    const isIdle = !parts.some(isRunning);
    switch (this.state) {
      case "opening":
        return this.#outcome ? this.#finish() : this.#send({ op: "open" });
      case "serving":
        return this.#send(this.#nextRequest(parts, false));
      case "leaving":
        return isIdle && !this.#owesStates(parts)
          ? this.#close(parts)
          : this.#send(this.#nextRequest(parts, isIdle));
      case "draining":
        return isIdle ? this.#close(parts) : undefined;
    }
  }

  #nextRequest(parts: Part[], hasStopped: boolean): Request {
    const isLeaving = this.state == "leaving";
    const sheds = (isLeaving && !this.#options.keep) || this.timing.isTooSlow;
    const weight = sheds ? 0 : this.#options.weight;
    if (weight != this.#weight) {
      this.#weight = undefined;
      return { op: "update", weight };
    }
    const part =
      parts.find((one) => one.over && !isRunning(one)) ??
      parts.find((one) => one.phase == "unread");
    if (part) {
      return requestFor(part);
    }
    const unasked = hasStopped && parts.find(needsSave);
    if (unasked && !this.#hasYielded) {
      return saveOf(unasked, unasked.finished);
    }
    const waitMs = isLeaving ? this.timing.pauseMs : this.timing.waitMs;
    return this.#isCalm
      ? { op: "renew", seen: this.#seen, waitMs }
      : { op: "renew" };
  }

  #send(request: Request): void {
    this.#pending = request;
    this.#isCalm = false;
    this.#actions.push({ type: "send", request });
  }

  #noteSave(part: Part, save: Part["save"]): void {
    part.save = save;
    part.hadState = false;
    this.#notePassedOn();
  }

  /** Yields and saves bring no right, so a long row of them needs renewals in between. */
  #notePassedOn(): void {
    this.#stalledAt = undefined;
    if (this.#now - this.#listedAt > this.timing.waitMs / 2) {
      this.#send({ op: "renew" });
    }
  }

  /** True while a worker that has stopped may still hand a state over. */
  #owesStates(parts: Part[]): boolean {
    const { timeoutMs, keep } = this.#options;
    const stalledMs = this.#now - (this.#stalledAt ??= this.#now);
    const refused = parts.filter((part) => part.save == "refused");
    if (parts.some(isUnsaved) || refused.some((part) => part.over)) {
      return stalledMs <= Math.max(LEAVE_MS, timeoutMs);
    }
    // A successor may still ask for a state that the cluster refused to keep.
    return refused.length > 0 && !keep && stalledMs <= LEAVE_MS;
  }

  #close(parts: Part[]): void {
    const count = parts.filter(isUnsaved).length;
    if (count && this.state == "leaving") {
      this.#actions.push({ type: "unsaved", count });
    }
    if (parts.some((part) => part.save == "refused")) {
      this.#actions.push({ type: "report" });
    }
    if (!this.session) {
      return this.#finish();
    }
    // The next session runs even finished work again.
    const kept = this.#isReplaced ? parts.filter(needsSave) : [];
    const saves = kept.map((part) => saveOf(part, false));
    const requests = [...saves, this.#closeRequest()];
    this.state = "closing";
    this.#actions.push({ type: "close", requests });
  }

  #closeRequest(): Request {
    const detach = Boolean(this.#options.keep && this.#outcome);
    return { op: "close", detach, begun: this.#begun };
  }

  #finish(): void {
    this.state = "closed";
    this.#actions.push({ type: "done", outcome: this.#outcome ?? "reopen" });
  }

  /** Only for Node.js, whose exit can't wait for answers or for running work. */
  lastRequests(resultOf: (partition: number) => Result | undefined): Request[] {
    const saves = [...this.#parts.values()]
      .map((part) => ({ ...part, ...resultOf(part.partition) }))
      .filter(needsSave)
      .map((part) => saveOf(part, part.finished));
    const close = { ...this.#closeRequest(), detach: this.#options.keep };
    return this.session ? [...saves, close] : [];
  }
}

/** Returns the next request for a partition that is unread, or must be yielded. */
function requestFor(part: Part): Request {
  const { partition, epoch, state } = part;
  if (part.phase == "unread") {
    return { op: "renew", partition };
  }
  // The session may still hold a partition that has vanished from an answer. No
  // hand-off waits then, so the yield alone would drop the state.
  if (mustErase(part) || (part.over == "lost" && needsSave(part))) {
    return saveOf(part, false);
  }
  return { op: "yield", partition, epoch, state };
}

/** Leaves the state for the next holder, or erases the saved state. */
function saveOf(
  { partition, epoch, state }: Part,
  finished?: boolean,
): Request {
  const save = { op: "save", partition, epoch };
  return state == undefined
    ? save
    : { ...save, state, stopped: true, finished: finished || undefined };
}
