/* Requests to tabs and to the backend, and their answers. Each is a direct
 * message, sent at most once. */
import { checkOptions } from "../arguments.js";
import { fromUtf8, parseJson, randomBytes } from "../bytes.js";
import { failure, type BatonError } from "../errors.js";
import { TIMER_MAX_MS } from "../host/limits.js";
import type { Envelope, Received } from "../host/protocol.js";
import { backendAnswer, backendError } from "./backend.js";
import { UNREAD, unreadable } from "../crypt/unreadable.js";
import {
  checkTarget,
  envelopeOf,
  messageOf,
  payloadOf,
  roleOf,
  senderOf,
} from "./envelope.js";
import type { ListenerBudget } from "./listener-budget.js";
import type { Core } from "../tab/core.js";
import type {
  Handler,
  Message,
  RequestError,
  RequestOptions,
  Target,
} from "../types.js";
import { isBlob, readBlob } from "../values.js";
import {
  NOT_SENT,
  INVALID,
  LOST,
  FAILURE_NO_HANDLER,
  NOT_FOUND,
  FEATURE_REQUESTS,
  FAILURE_ERROR,
  FAILURE_UNDELIVERED,
  TARGET_TAB,
  UNAVAILABLE,
  UNKNOWN,
  UNSUPPORTED,
  type RelayFrame,
} from "../wire/wire.js";

export const TIMEOUT_MS = 10_000;
export const REASON_MAX = 1000;
/* The pauses of a request to a named role. A new holder ends them, but no view
 * shows a new handler, and a token may lack the permission for views. */
const FIRST_PAUSE_MS = 10;
const LONGEST_PAUSE_MS = 500;
/* An answer is sent at most so many times, if connections are lost meanwhile. */
const ANSWER_ATTEMPTS = 3;
const UNDELIVERED =
  "didn't get the request: it's away or busy, doesn't lead any more, or its library is too old for requests";

/** A random number of 56 bits, as the varint that goes on the wire. */
const newNumber = (): Uint8Array =>
  randomBytes(8).map((byte, at) => (at < 7 ? byte | 128 : (byte & 127) | 1));

/** After these errors, no handler has got the request, but a later one may. */
const repeatable = new WeakSet<Error>();

function mayRepeat(error: RequestError): RequestError {
  repeatable.add(error);
  return error;
}

const isForOwnTab = (core: Core, { name, device }: Envelope): boolean =>
  !!name && (device || core.device) == core.device;

/** Ends early if `isOver` holds after news of the leaders, or at an abort. */
function pause(
  core: Core,
  ms: number,
  isOver: () => boolean,
  signal?: AbortSignal,
) {
  let ends: (() => void)[];
  return new Promise<void>((done) => {
    const timer = setTimeout(done, ms);
    const look = () => isOver() && done();
    ends = [
      () => clearTimeout(timer),
      core.events.add("host", ({ group, view }) => (group ?? view) && look()),
      core.events.add("leader", look),
      onAbort(core.closed, done),
      onAbort(signal, done),
    ];
    look();
  }).then(() => ends.forEach((end) => end()));
}

/** Bytes stay bytes, as far as the receiver can tell: they aren't JSON. */
export function valueOf({ data, kind }: Received): unknown {
  if (kind == "bytes") {
    return data;
  }
  try {
    return data.length ? JSON.parse(fromUtf8(data)) : undefined;
  } catch {
    return data; // from a client in another language
  }
}

export function requestError(
  status: number,
  text: string,
  maybeDone = status == UNKNOWN,
): RequestError {
  return Object.assign(failure(status, text), { maybeDone });
}

export function errorOf(answer: Received): RequestError {
  const who = `${answer.device}/${answer.tab}`;
  if (answer.unreadable) {
    const error = unreadable(`the answer of ${who}`, answer.unreadable);
    return Object.assign(error, { maybeDone: true });
  }
  if (answer.failed == FAILURE_NO_HANDLER && answer.kind == UNREAD) {
    const error = unreadable("the request", `${who} can't decrypt it`);
    return Object.assign(error, { maybeDone: false });
  }
  if (answer.failed == FAILURE_ERROR) {
    const text = `the handler of ${who} failed: ${String(valueOf(answer))}`;
    return Object.assign(requestError(UNKNOWN, text), { status: "FAILED" });
  }
  return mayRepeat(
    answer.failed == FAILURE_NO_HANDLER
      ? requestError(UNSUPPORTED, `${who} takes no requests: call respond()`)
      : requestError(UNAVAILABLE, `${who} ${UNDELIVERED}`),
  );
}

/**
 * A request has one receiver: for a device, that's its leader tab. If it has
 * none, `otherwise` lets the relay choose a tab. An older relay refuses that.
 */
function envelopesOf(
  core: Core,
  to: Target,
  data: unknown,
  options: RequestOptions,
): { send: Envelope; otherwise?: Envelope } {
  checkTarget(to);
  if (to == "all") {
    throw failure(INVALID, 'a request has one receiver, not "all"');
  }
  const named = to == "device" ? {} : to;
  const one: Target =
    typeof named == "string" || named.tab
      ? named
      : {
          device: named.device ?? (named.role ? "" : core.device),
          role: named.role ?? "leader",
        };
  const payload = payloadOf(core, "data", data);
  const kind = to == "backend" ? options.kind : payload.kind;
  const { term, urgency } = options;
  const plain = envelopeOf(one, payload, { term, urgency, keep: false, kind });
  const send = { ...plain, request: newNumber() };
  return typeof named == "string" || named.tab || named.role
    ? { send }
    : { send, otherwise: { ...send, target: TARGET_TAB, name: "" } };
}

/** A request of this tab that has no answer yet. */
interface Pending {
  /** Sends it, unless it may have left already. */
  attempt(): Promise<void>;
  settle(answer: Received): void;
}

export class Calls {
  readonly #core: Core;
  /** The newest one answers. */
  #handlers: { handler: Handler }[] = [];
  /** By the requests' numbers. */
  readonly #pending = new Map<string, Pending>();
  readonly #budget: ListenerBudget;
  /** Other tabs' requests, while the app has used up its budget. */
  readonly #received: Received[] = [];

  constructor(core: Core, budget: ListenerBudget) {
    this.#core = core;
    this.#budget = budget;
    core.events.add("leave", () => {
      for (const request of this.#received.splice(0)) {
        this.#decline(request, FAILURE_UNDELIVERED);
      }
    });
  }

  respond(handler: Handler): () => void {
    const entry = { handler };
    this.#handlers.push(entry);
    return () => {
      this.#handlers = this.#handlers.filter((other) => other != entry);
    };
  }

  get handler(): Handler | undefined {
    return this.#handlers.at(-1)?.handler;
  }

  get waiting(): number {
    return this.#received.length;
  }

  /** Takes a request or an answer. */
  receive(delivery: Received): void {
    if (delivery.answers) {
      this.#pending.get(String(delivery.answers))?.settle(delivery);
    } else {
      this.#received.push(delivery);
      this.drain();
    }
  }

  drain(): void {
    while (this.#received.length && !this.#budget.mustPause) {
      const beganAt = performance.now();
      void this.#handle(this.#received.shift()!);
      this.#budget.charge(beganAt);
    }
  }

  async #handle(request: Received): Promise<void> {
    const core = this.#core;
    if (request.unreadable) {
      const what = `a request from ${senderOf(request)}`;
      core.failed(unreadable(what, request.unreadable));
      return this.#decline(request, FAILURE_NO_HANDLER, UNREAD);
    }
    const handler = core.named.handlerFor(request, this.handler);
    if (!handler) {
      const lacksTerm = core.named.lacksTermFor(request);
      return this.#decline(
        request,
        lacksTerm ? FAILURE_UNDELIVERED : FAILURE_NO_HANDLER,
      );
    }
    try {
      const message: Message = messageOf(request);
      await this.#reply(request, await handler(valueOf(request), message));
    } catch (error) {
      // The asking tab reports it, or its timeout does.
      const reason = String(error).slice(0, REASON_MAX);
      await this.#reply(request, reason, FAILURE_ERROR).catch(() => {});
    }
  }

  #decline(request: Received, failed: number, kind?: string): void {
    this.#reply(request, "", failed, kind).catch(() => {});
  }

  /** Rejects if the answer is refused. A lost connection isn't the handler's fault. */
  async #reply(
    { device, tab, request }: Received,
    data: unknown,
    failed?: number,
    kind?: string,
  ): Promise<void> {
    const payload = payloadOf(this.#core, "answer", data);
    const send = envelopeOf({ device, tab }, payload, {
      keep: false,
      kind: kind ?? payload.kind,
    });
    if (isBlob(data)) {
      send.data = await readBlob(data);
    }
    for (let attempt = 0; attempt < ANSWER_ATTEMPTS; attempt++) {
      try {
        await this.#core.ask({ send: { ...send, answers: request, failed } });
        return;
      } catch (error) {
        // The asking tab ignores a second answer.
        if ((error as BatonError).status != "UNKNOWN") {
          throw error;
        }
      }
    }
  }

  /** The tab has a new session. */
  resume(): void {
    this.#pending.forEach((request) => void request.attempt());
  }

  request(
    to: Target,
    data: unknown,
    options: RequestOptions = {},
  ): Promise<unknown> {
    checkOptions(
      this.#core,
      "request()",
      options,
      "term urgency timeout signal kind",
    );
    const asked =
      to && roleOf(to)
        ? this.#askRole(to, data, options)
        : this.#ask(to, data, options);
    return asked.catch((error: Error) => {
      throw Object.assign(error, { maybeDone: false }, { ...error });
    });
  }

  /** Waits for a holder with a handler, in this browser or elsewhere. */
  async #askRole(to: Target, given: unknown, options: RequestOptions) {
    const { named } = this.#core;
    const { signal, timeout: whole = TIMEOUT_MS } = options;
    const end = performance.now() + whole;
    const left = () => Math.ceil(end - performance.now());
    checkTarget(to);
    // The app may change its value during the wait.
    const { bytes, kind } = payloadOf(this.#core, "data", given);
    const data = isBlob(given) ? given : kind ? bytes : parseJson(bytes);
    for (let ms = FIRST_PAUSE_MS; ; ms = Math.min(2 * ms, LONGEST_PAUSE_MS)) {
      const lookUp = named.lookUp(to);
      if (lookUp) {
        await lookUp;
      }
      const rest = { ...options, timeout: left() };
      if (named.isLocal(to)) {
        return named.local!.request(to, data, rest);
      }
      const before = left();
      const epoch = named.shownEpochOf(to);
      const hasMoved = () =>
        named.isLocal(to) || named.shownEpochOf(to) > epoch;
      try {
        return await this.#ask(to, data, rest);
      } catch (error) {
        if (!repeatable.has(error as Error)) {
          throw error;
        }
        // An attempt that the timeout cuts short would leave the caller in doubt.
        const needed = 2 * (before - left()) + FIRST_PAUSE_MS;
        await pause(this.#core, Math.min(ms, left()), hasMoved, signal);
        ms = hasMoved() ? FIRST_PAUSE_MS : ms;
        if (left() < needed) {
          throw error;
        }
      }
    }
  }

  #ask(to: Target, data: unknown, options: RequestOptions): Promise<unknown> {
    const { timeout = TIMEOUT_MS, signal } = options;
    const core = this.#core;
    const ends: (() => void)[] = [];
    return new Promise((resolve, reject) => {
      const { send, otherwise } = envelopesOf(core, to, data, options);
      let left = false; // it may have reached the relay
      let over = false;
      let isRead = !isBlob(data);
      const giveUp = (why: string) => {
        over = true;
        reject(
          left
            ? requestError(UNKNOWN, `${why}: the request may have been done`)
            : requestError(UNAVAILABLE, `${why}: the request wasn't sent`),
        );
      };
      const attempt = async () => {
        if (left || over || !isRead) {
          return;
        }
        if (core.session && !(core.features & FEATURE_REQUESTS)) {
          reject(requestError(UNSUPPORTED, "requests need a newer relay"));
          return;
        }
        if (!core.session && !send.role && !isForOwnTab(core, send)) {
          return;
        }
        left = true;
        let answer = await this.#post(send);
        if (answer.status == NOT_FOUND && otherwise && !over) {
          answer = await core.attempt({
            send: { ...otherwise, data: send.data },
          });
        }
        const { status = 0, message = "" } = answer;
        left = status != NOT_SENT;
        if (to == "backend" && status == LOST) {
          giveUp("the connection was lost");
        } else if (to == "backend" && !status) {
          resolve(backendAnswer(answer));
        } else if (to == "backend" && left) {
          reject(backendError(answer));
        } else if (status && left && status != LOST) {
          // After LOST, a tab's answer may still come on the next connection.
          const error = requestError(status, message, false);
          reject(status == NOT_FOUND ? mayRepeat(error) : error);
        } else if (!left && send.role) {
          const text = "there's no connection: the request wasn't sent";
          over = true;
          reject(mayRepeat(requestError(UNAVAILABLE, text)));
        }
      };
      const timer = setTimeout(
        () => giveUp(`no answer within ${timeout} ms`),
        Math.min(timeout, TIMER_MAX_MS),
      );
      this.#pending.set(String(send.request), {
        attempt,
        settle: (answer) =>
          answer.failed || answer.unreadable
            ? reject(errorOf(answer))
            : resolve(valueOf(answer)),
      });
      ends.push(
        () => clearTimeout(timer),
        () => this.#pending.delete(String(send.request)),
        onAbort(core.closed, () => giveUp("the client is closed")),
        onAbort(signal, () => giveUp("aborted")),
      );
      if (isBlob(data)) {
        readBlob(data).then((bytes) => {
          send.data = bytes;
          isRead = true;
          void attempt();
        }, reject);
      } else {
        void attempt();
      }
    }).finally(() => ends.forEach((end) => end()));
  }

  /** Without a session, only the answer of a tab of the same host finds this one. */
  async #post(send: Envelope): Promise<RelayFrame> {
    const core = this.#core;
    if (!core.session) {
      const answer = await core.attempt({ send: { ...send, route: "local" } });
      const isPending = this.#pending.has(String(send.request));
      if (answer.status != NOT_SENT || !core.session || !isPending) {
        return answer;
      }
    }
    return core.attempt({ send });
  }
}

/* Requests share one listener for each signal, because Node.js warns of a leak
 * at the eleventh. */
const aborts = new WeakMap<AbortSignal, Set<() => void>>();

function abortAll(this: AbortSignal): void {
  aborts.get(this)!.forEach((act) => act());
}

/** Returns a function that ends the wait. */
export function onAbort(
  signal: AbortSignal | undefined,
  act: () => void,
): () => void {
  if (!signal) {
    return () => {};
  }
  if (signal.aborted) {
    act();
  }
  const acts = aborts.get(signal) ?? new Set();
  if (!acts.size) {
    signal.addEventListener("abort", abortAll);
  }
  aborts.set(signal, acts.add(act));
  return () => {
    acts.delete(act);
    if (!acts.size) {
      signal.removeEventListener("abort", abortAll);
    }
  };
}
