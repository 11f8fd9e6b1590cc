// Attempts and retries, by the rules of docs/reference/libraries.md.
import { once, setMaxListeners } from "node:events";
import type * as http from "node:http";
import { text } from "node:stream/consumers";

import { now, sleep } from "./clock.js";
import {
  BatonError,
  ForeignAnswer,
  hasCode,
  HeldError,
  NoToken,
  passes,
  RateLimited,
} from "./errors.js";
import { PATIENCE_MS, type Relays } from "./relays.js";
import { reset } from "./reset.js";
import { Tokens } from "./tokens.js";
import { afterUnknown } from "./unknown.js";
import type { Abortable } from "./types.js";
import { decode, encode } from "./wire.js";

const PATIENCE_MAX_MS = 10_000;
/** A relay needs several round trips to the cluster to take a session over. */
const ROUND_TRIPS = 6;
/** A call that is aborted after so much silence counts against its relay. */
const SUSPECT_MS = 250;
const NOT_SENT = ["connect", "getaddrinfo"];

/** An error as a relay sends it. */
export type Refusal = Omit<BatonError, "status"> & {
  error: string;
  held?: boolean;
  retryMs?: number;
};

export interface Attempt extends Abortable {
  /** For how long the relay itself may wait before it answers. */
  waitMs: number;
  /** The least patience beyond that. */
  leastMs?: number;
  /** When an answer is of no more use, by now(). */
  deadline?: number;
  /** The longest silence after each piece. Without it, the patience covers all. */
  nextMs?: number;
  headers?: http.OutgoingHttpHeaders;
  /** An answer without this text is no relay's. */
  expects?: string;
  /** `post` returns an empty answer, without parsing the real one. */
  skips?: boolean;
}

/**
 * One caller's way through the relays. It stays at a relay while that answers,
 * because moving a session costs a write in the cluster.
 */
export class Route {
  #relay: number;
  #tokens: Tokens;
  #roundTripMs: number;
  #hasSucceeded = false;
  /** A call has an end, unlike a session or a watch. */
  #isCall = false;

  // Since the last success:
  #failures = 0;
  #timeouts = 0;
  #refusals = 0;
  #tokenRefused = false;
  #limitedSince?: number;

  // Of the last attempt:
  #address?: string;
  #tookMs = 0;
  #wePaused = false;

  constructor(
    readonly relays: Relays,
    readonly signal?: AbortSignal,
  ) {
    this.#relay = relays.current;
    this.#tokens = new Tokens(relays);
    this.#roundTripMs = relays.roundTripMs;
    // One signal may end hundreds of calls, which is no leak to warn of.
    if (signal) {
      setMaxListeners(0, signal);
    }
  }

  /** Returns a route for a request beside this one's. */
  fork(signal?: AbortSignal): Route {
    const route = new Route(this.relays, signal);
    route.#relay = this.#relay;
    route.#tokens = this.#tokens;
    return route;
  }

  /** Goes on from where a request on another route has left this caller's session. */
  follow(other: Route): void {
    this.#relay = other.#relay;
    this.#tokens = other.#tokens;
    this.#roundTripMs = other.#roundTripMs;
    this.#failures = other.#failures;
    this.#timeouts = other.#timeouts;
    this.#refusals = other.#refusals;
    this.#tokenRefused = other.#tokenRefused;
  }

  /** Skips the relays that other callers have left meanwhile. */
  rejoin(): void {
    this.#relay = this.relays.current;
  }

  get isCurrent(): boolean {
    return this.#relay == this.relays.current;
  }

  /** Callers with the same identity are in the same namespace. */
  get identity(): string {
    return this.#tokens.identity;
  }

  /** Returns what another thread needs to go on with this route. */
  describe() {
    const { urls, agent, timeoutMs } = this.relays;
    const inOrder = [...urls.slice(this.#relay), ...urls.slice(0, this.#relay)];
    const token = this.#tokens.last;
    return { urls: inOrder, token, agent, timeoutMs };
  }

  get #url(): string {
    return this.relays.urls[this.#relay];
  }

  /** A relay that adds this much to a request's own waiting counts as failed. */
  #patienceMs({ waitMs, leastMs = PATIENCE_MS, deadline = Infinity }: Attempt) {
    const leftMs = Math.min(deadline - now() - waitMs, 2 * PATIENCE_MAX_MS);
    const seenMs = Math.min(ROUND_TRIPS * this.#roundTripMs, PATIENCE_MAX_MS);
    if (!this.#failures && !this.#timeouts) {
      // However short the time is, a move takes longer than a usual answer.
      const answerMs = Math.min(1.5 * this.#roundTripMs, seenMs);
      return Math.max(leastMs, answerMs, Math.min(seenMs, leftMs / 3));
    }
    const usualMs = Math.max(leastMs, seenMs);
    const untried = this.relays.urls.length - this.#failures;
    const shareMs = leftMs / Math.max(untried, 2);
    return Math.max(usualMs, Math.min(usualMs * 2 ** this.#timeouts, shareMs));
  }

  async #send(path: string, attempt: Attempt, body?: string) {
    const { signal = this.signal, deadline = Infinity } = attempt;
    signal?.throwIfAborted();
    this.#address = undefined;
    this.#tookMs = 0;
    this.#wePaused = false;
    const tokenMs = Math.max(PATIENCE_MS, (deadline - now()) / 2);
    const Authorization = `Bearer ${await this.#tokens.next(tokenMs, signal)}`;
    const headers = { ...attempt.headers, Authorization };
    const options = { method: body ? "POST" : "GET", headers };
    signal?.throwIfAborted();
    const request = this.relays.request(this.#relay, path, options);
    const abort = () => reset(request, "aborted");
    signal?.addEventListener("abort", abort);
    request.on("close", () => signal?.removeEventListener("abort", abort));
    request.on("socket", (socket) => {
      this.#address = socket.remoteAddress;
      if (socket.connecting) {
        socket.once("connect", () => (this.#address = socket.remoteAddress));
      }
    });
    // After the answer has begun, its body reports the errors.
    request.on("error", () => {}).end(body);
    return { request, answered: once(request, "response") };
  }

  /** Makes one attempt, and yields the body of an answer with 200. */
  async *stream(path: string, attempt: Attempt, body?: string) {
    const { nextMs, signal = this.signal } = attempt;
    const { request, answered } = await this.#send(path, attempt, body);
    const sent = now();
    const limitMs = attempt.waitMs + this.#patienceMs(attempt);
    let timedOut = false;
    const giveUp = () => {
      timedOut = true;
      reset(request, "timeout");
    };
    // After a blocked loop, timers fire before a waiting answer is read.
    const late = (): void => void (timer = setTimeout(giveUp, 1));
    let timer = setTimeout(late, limitMs);
    let answer: http.IncomingMessage;
    let refusal = "";
    try {
      [answer] = await answered;
      for await (const piece of answer.setEncoding("utf8")) {
        if (answer.statusCode != 200) {
          refusal += piece;
        } else if (nextMs) {
          clearTimeout(timer); // a slow reader is no silent relay
          yield piece as string;
          timer = setTimeout(late, nextMs);
        } else {
          yield piece as string;
        }
      }
    } catch (error) {
      signal?.throwIfAborted();
      // A name with several addresses fails with a list.
      const cause = error instanceof AggregateError ? error.errors[0] : error;
      throw this.failure(cause.message, NOT_SENT.includes(cause.syscall));
    } finally {
      clearTimeout(timer);
      this.#tookMs = now() - sent;
      // A watch has no body, and lasts for any time.
      this.#wePaused = Boolean(body) && this.#tookMs > 1.5 * limitMs;
      if (timedOut) {
        this.#timeouts++;
        this.relays.closeIdle();
      }
    }
    if (answer.statusCode != 200) {
      throw this.#refusal(answer.statusCode!, decode<Refusal>(refusal));
    }
  }

  #refusal(code: number, said?: Refusal): BatonError {
    if (typeof said?.message == "string" && /^[A-Z_]+$/.test(said.error)) {
      if (code == 429 && said.error == "LIMIT" && said.retryMs != undefined) {
        return new RateLimited(said.error, said.message, said.retryMs);
      }
      return said.held
        ? new HeldError(said.message)
        : new BatonError(said.error, said.message, code, said.revision);
    }
    return code >= 500 || code == 429
      ? this.failure(`HTTP ${code}`)
      : new ForeignAnswer("INVALID", `${this.#url} says HTTP ${code}`, code);
  }

  failure(why: string, unsent = false): BatonError {
    const status = unsent ? "UNAVAILABLE" : "UNKNOWN";
    return new BatonError(status, `no answer from ${this.#url}: ${why}`);
  }

  /** Makes one attempt, and returns the answer. */
  async post<T>(path: string, fields: object, attempt: Attempt): Promise<T> {
    const headers = { "Content-Type": "application/json" };
    const body = await encode(fields, (loss) => this.relays.warn(loss));
    const pieces = this.stream(path, { ...attempt, headers }, body);
    const json = await text(pieces);
    const answer = decode<T>(attempt.skips ? "{}" : json);
    if (!answer || !json.includes(attempt.expects ?? "{")) {
      throw this.failure("the body is no relay's");
    }
    // A wait that news has ended tells nothing about the round trip.
    const tripMs = this.#tookMs - attempt.waitMs;
    if (tripMs >= 0 && !this.#wePaused) {
      this.#roundTripMs = (this.#roundTripMs + tripMs) / 2;
      this.relays.roundTripMs = this.#roundTripMs;
    }
    this.succeeded();
    return answer;
  }

  /** Repeats a request until it is answered, or the time is over. */
  async call<T>(path: string, fields: object, waitMs = 0, mostMs = Infinity) {
    const deadline = now() + waitMs + Math.min(mostMs, this.relays.timeoutMs);
    const attempt = { waitMs, deadline, nextMs: PATIENCE_MS };
    this.#isCall = true;
    for (let unknown: BatonError | undefined; ;) {
      try {
        return await this.post<T>(path, fields, attempt);
      } catch (error) {
        if (error instanceof BatonError && error.status == "UNKNOWN") {
          unknown = error;
        }
        // Otherwise callers with short timeouts would stay at a silent relay.
        if (this.signal?.aborted && this.#tookMs > waitMs + SUSPECT_MS) {
          this.relays.leave(this.#relay, this.#address);
        }
        await this.retry(error).catch((refusal) => {
          throw unknown && !this.signal?.aborted
            ? afterUnknown(path, fields, refusal)
            : refusal;
        });
        if (now() >= deadline && !this.signal?.aborted) {
          throw unknown ?? error;
        }
      }
    }
  }

  succeeded(): void {
    this.#hasSucceeded = this.relays.hasSucceeded = true;
    this.#failures = this.#timeouts = this.#refusals = 0;
    this.#tokenRefused = false;
    this.#limitedSince = undefined;
  }

  /** True for a rate limit that hasn't yet lasted for the client's timeout. */
  waitsOut(error: unknown): boolean {
    return (
      error instanceof RateLimited &&
      now() - (this.#limitedSince ??= now()) < this.relays.timeoutMs
    );
  }

  /** `retry` in the words of the state machines. */
  async recover(error: unknown, insists = false) {
    try {
      await this.retry(error, insists);
      return { failure: "retry" as const, cause: error };
    } catch (cause) {
      return { failure: "refused" as const, cause };
    }
  }

  /**
   * Takes the next relay, and pauses once all of them have failed. Throws an
   * error that a repeat can't cure, unless the caller `insists`.
   */
  async retry(error: unknown, insists = false): Promise<void> {
    const { relays } = this;
    this.signal?.throwIfAborted();
    if (error instanceof RateLimited) {
      // The limit is the cluster's, so another relay wouldn't help.
      relays.report(error);
      const pauseMs = Math.max(error.retryMs, 10) * (1 + Math.random() / 2);
      return sleep(Math.min(pauseMs, relays.timeoutMs), this.signal);
    }
    if (error instanceof BatonError && error.code == 401) {
      this.#tokens.discard();
      if (!this.#tokenRefused) {
        this.#tokenRefused = true; // it may have expired on its way
        return;
      }
    }
    const noToken = error instanceof NoToken;
    const shown = noToken && "cause" in error ? error.cause : error;
    if (!insists && !this.#outlasts(error)) {
      throw shown;
    }
    if (this.#wePaused) {
      return; // the timeout says nothing about the relay
    }
    relays.report(shown);
    if (!noToken) {
      this.#relay = relays.leave(this.#relay, this.#address);
    }
    if (++this.#failures >= relays.urls.length || noToken) {
      const pauseMs = Math.min(50 * this.#failures, 500);
      await sleep((pauseMs * (1 + Math.random())) / 2, this.signal);
    }
  }

  /** Until the client's first success, an error may mean a wrong URL or token. */
  #outlasts(error: unknown): boolean {
    const { hasSucceeded, token, urls } = this.relays;
    const awaitsToken =
      hasSucceeded && !this.#isCall && typeof token != "string";
    if (error instanceof NoToken) {
      return awaitsToken || !("cause" in error);
    }
    if (error instanceof ForeignAnswer) {
      const passing = this.#hasSucceeded || (hasSucceeded && passes(error));
      return passing || ++this.#refusals < urls.length;
    }
    if (hasCode(error, 401)) {
      return awaitsToken || ++this.#refusals < urls.length;
    }
    return passes(error);
  }
}
