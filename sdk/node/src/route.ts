// Attempts and retries, by the rules of docs/internals/server-libraries.md.
import { setMaxListeners } from "node:events";
import type * as http from "node:http";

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
import { Exchange } from "./exchange.js";
import { PATIENCE_MS, type Relays } from "./relays.js";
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
  /** The result of `token`, if the caller has already needed it. */
  token?: string;
  headers?: http.OutgoingHttpHeaders;
  /** An answer without this text is no relay's. */
  expects?: string;
  /** `post` returns an empty answer, without parsing the real one. */
  skips?: boolean;
}

interface Call<T> {
  waitMs?: number;
  /** Shortens the client's timeout. */
  mostMs?: number;
  /** Makes the first attempt, instead of `post`. */
  first?: (attempt: Attempt) => Promise<T>;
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

  /** The request of the last attempt, if it got that far. */
  #last?: Exchange;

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

  /** Counts a shared request on another route as this caller's own attempt. */
  adopt(other: Route): void {
    this.#relay = other.#relay;
    this.#timeouts = other.#timeouts;
    this.#last = other.#last;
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

  /** Returns the token for an attempt. */
  token({ signal = this.signal, deadline = Infinity }: Attempt) {
    signal?.throwIfAborted();
    const limitMs = Math.max(PATIENCE_MS, (deadline - now()) / 2);
    return this.#tokens.next(limitMs, signal);
  }

  async #send(path: string, attempt: Attempt, body?: string) {
    const { signal = this.signal, nextMs } = attempt;
    this.#last = undefined;
    const token = attempt.token ?? (await this.token(attempt));
    signal?.throwIfAborted();
    const headers: http.OutgoingHttpHeaders = {
      ...attempt.headers,
      Authorization: `Bearer ${token}`,
    };
    if (body) {
      headers["Content-Type"] = "application/json";
    }
    const method = body ? "POST" : "GET";
    const request = this.relays.request(this.#relay, path, method, headers);
    const limitMs = attempt.waitMs + this.#patienceMs(attempt);
    const limits = { limitMs, nextMs, signal };
    return (this.#last = new Exchange(request, body, limits));
  }

  /** Returns the error for a request that got no complete answer. */
  #lost({ limits }: Exchange, error: unknown): unknown {
    if (limits.signal?.aborted) {
      return limits.signal.reason;
    }
    // A name with several addresses fails with a list.
    const cause = error instanceof AggregateError ? error.errors[0] : error;
    return this.failure(cause.message, NOT_SENT.includes(cause.syscall));
  }

  #end(exchange: Exchange): void {
    exchange.end();
    if (exchange.timedOut) {
      this.#timeouts++;
      this.relays.closeIdle();
    }
  }

  /** Makes one attempt at a GET, and yields the body of an answer with 200. */
  async *stream(path: string, attempt: Attempt) {
    const exchange = await this.#send(path, attempt);
    let refusal = "";
    try {
      for await (const piece of exchange.pieces()) {
        if (exchange.code == 200) {
          yield piece;
        } else {
          refusal += piece;
        }
      }
    } catch (error) {
      throw this.#lost(exchange, error);
    } finally {
      this.#end(exchange);
    }
    if (exchange.code != 200) {
      throw this.#refusal(exchange.code, decode<Refusal>(refusal));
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
    const body = await encode(fields, (loss) => this.relays.warn(loss));
    const exchange = await this.#send(path, attempt, body);
    let json: string;
    try {
      json = await exchange.text();
    } catch (error) {
      throw this.#lost(exchange, error);
    } finally {
      this.#end(exchange);
    }
    if (exchange.code != 200) {
      throw this.#refusal(exchange.code, decode<Refusal>(json));
    }
    const answer = decode<T>(attempt.skips ? "{}" : json);
    if (!answer || !json.includes(attempt.expects ?? "{")) {
      throw this.failure("the body is no relay's");
    }
    // A wait that news has ended tells nothing about the round trip.
    const tripMs = exchange.tookMs - attempt.waitMs;
    if (tripMs >= 0 && !exchange.wePaused) {
      this.#roundTripMs = (this.#roundTripMs + tripMs) / 2;
      this.relays.roundTripMs = this.#roundTripMs;
    }
    this.succeeded();
    return answer;
  }

  /** Repeats a request until it is answered, or the time is over. */
  async call<T>(path: string, fields: object, how: Call<T> = {}) {
    const { waitMs = 0, mostMs = Infinity } = how;
    const deadline = now() + waitMs + Math.min(mostMs, this.relays.timeoutMs);
    const attempt = { waitMs, deadline, nextMs: PATIENCE_MS };
    this.#isCall = true;
    let unknown: BatonError | undefined;
    for (let { first } = how; ; first = undefined) {
      try {
        return await (first?.(attempt) ?? this.post<T>(path, fields, attempt));
      } catch (error) {
        if (error instanceof BatonError && error.status == "UNKNOWN") {
          unknown = error;
        }
        // Otherwise callers with short timeouts would stay at a silent relay.
        const tookMs = this.#last?.tookMs ?? 0;
        if (this.signal?.aborted && tookMs > waitMs + SUSPECT_MS) {
          this.relays.leave(this.#relay, this.#last?.address);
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
    if (this.#last?.wePaused) {
      return; // the timeout says nothing about the relay
    }
    relays.report(shown);
    if (!noToken) {
      this.#relay = relays.leave(this.#relay, this.#last?.address);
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
