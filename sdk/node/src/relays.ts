// Requests to several relays, and the rules for repeating them.
import { once, setMaxListeners } from "node:events";
import * as http from "node:http";
import * as https from "node:https";
import { text } from "node:stream/consumers";

import { now, sleep } from "./clock.js";
import { BatonError } from "./errors.js";
import type { Abortable, Options } from "./types.js";
import { decode, encode } from "./wire.js";

/** A relay that adds this much to a request's own waiting counts as failed. */
export const PATIENCE_MS = 2000;
const NOT_SENT = ["connect", "getaddrinfo"];

/** An error as a relay sends it. */
export type Refusal = Omit<BatonError, "status"> & { error: string };

interface Attempt extends Abortable {
  /** For how long the relay may be silent before the body's first piece. */
  firstMs: number;
  /** The same after each piece. */
  nextMs?: number;
  headers?: http.OutgoingHttpHeaders;
  /** `post` returns an empty answer, without parsing the real one. */
  skips?: boolean;
}

/** True if a repeat can succeed. */
export const passes = (error: unknown): boolean =>
  hasCode(error, 0, 503) ||
  (hasCode(error, 429) && (error as BatonError).status == "BUSY");

export const hasCode = (error: unknown, ...codes: number[]): boolean =>
  error instanceof BatonError && codes.includes(error.code);

const isHttp = (url: string) => /^https?:\/\//.test(url) && URL.canParse(url);

/** The shared state of a client's calls. */
export class Relays {
  readonly urls: string[];
  readonly timeoutMs: number;
  readonly token: () => string | Promise<string>;
  /** Where new requests begin. */
  current = 0;
  readonly #options: Options;
  readonly #plain = new http.Agent({ keepAlive: true });
  readonly #secure = new https.Agent({ keepAlive: true });
  #quietUntil = -Infinity;

  constructor(options: Options) {
    const relays = options.relays ?? process.env.BATON_RELAYS ?? "";
    const token = options.token ?? process.env.BATON_BACKEND_TOKEN;
    const list = typeof relays == "string" ? relays.split(",") : relays;
    this.urls = list.map((url) => url.trim().replace(/\/+$/, ""));
    if (!list.length || !this.urls.every(isHttp)) {
      throw new TypeError(
        `expected http(s) URLs in relays or BATON_RELAYS, not "${relays}"`,
      );
    }
    if (!token) {
      throw new TypeError("expected a token in token or BATON_BACKEND_TOKEN");
    }
    this.token = typeof token == "string" ? () => token : token;
    this.timeoutMs = options.timeoutMs ?? 10_000;
    this.#options = options;
  }

  request(url: string, options: http.RequestOptions): http.ClientRequest {
    const { agent } = this.#options;
    return url.startsWith("https:")
      ? https.request(url, { ...options, agent: agent ?? this.#secure })
      : http.request(url, { ...options, agent: agent ?? this.#plain });
  }

  report(error: unknown): void {
    if (this.#options.onError) {
      // Outside of our loops, which must go on if it throws.
      queueMicrotask(() => this.#options.onError?.(error));
    } else if (now() >= this.#quietUntil) {
      this.#quietUntil = now() + 10_000;
      console.warn(`baton: ${error}`);
    }
  }
}

/**
 * One caller's way through the relays. It stays at a relay while that answers,
 * because moving a session costs a write in the cluster.
 */
export class Route {
  /** Of the last attempt. */
  #url = "";
  #failures = 0;
  #tokenRefused = false;
  #wePaused = false;

  constructor(
    readonly relays: Relays,
    readonly signal?: AbortSignal,
    public relay = relays.current,
  ) {
    // One signal may end hundreds of calls, which is no leak to warn of.
    if (signal) {
      setMaxListeners(0, signal);
    }
  }

  /** Makes one attempt, and yields the body of an answer with 200. */
  async *stream(path: string, attempt: Attempt, body?: string) {
    const { firstMs, nextMs = PATIENCE_MS, signal = this.signal } = attempt;
    signal?.throwIfAborted();
    const Authorization = `Bearer ${(await this.relays.token()).trim()}`;
    const headers = { ...attempt.headers, Authorization };
    const options = { method: body ? "POST" : "GET", headers, signal };
    this.#url = this.relays.urls[this.relay];
    const request = this.relays.request(this.#url + path, options).end(body);
    const late = () => request.destroy(new Error("timeout"));
    let timer = setTimeout(late, firstMs);
    let answer: http.IncomingMessage;
    let refusal = "";
    try {
      // After the answer has begun, its body reports the errors.
      request.on("error", () => {});
      [answer] = await once(request, "response");
      for await (const piece of answer.setEncoding("utf8")) {
        clearTimeout(timer); // a slow reader is no silent relay
        if (answer.statusCode == 200) {
          yield piece as string;
        } else {
          refusal += piece;
        }
        timer = setTimeout(late, nextMs);
      }
    } catch (error) {
      signal?.throwIfAborted();
      // A name with several addresses fails with a list.
      const cause = error instanceof AggregateError ? error.errors[0] : error;
      throw this.failure(cause.message, NOT_SENT.includes(cause.syscall));
    } finally {
      clearTimeout(timer);
    }
    if (answer.statusCode != 200) {
      throw this.#refusal(answer.statusCode!, decode<Refusal>(refusal));
    }
  }

  #refusal(code: number, said?: Refusal): BatonError {
    if (typeof said?.error == "string") {
      return new BatonError(said.error, said.message, code, said.revision);
    }
    // A proxy has answered.
    return code >= 500 || code == 429
      ? this.failure(`HTTP ${code}`)
      : new BatonError("INVALID", `${this.#url} says HTTP ${code}`, code);
  }

  failure(why: string, unsent = false): BatonError {
    const status = unsent ? "UNAVAILABLE" : "UNKNOWN";
    return new BatonError(status, `no answer from ${this.#url}: ${why}`);
  }

  /** Makes one attempt, and returns the answer. */
  async post<T>(path: string, fields: object, attempt: Attempt): Promise<T> {
    const lateAt = now() + 1.5 * attempt.firstMs;
    const headers = { "Content-Type": "application/json" };
    const pieces = this.stream(path, { ...attempt, headers }, encode(fields));
    const json = await text(pieces).finally(() => {
      this.#wePaused = now() > lateAt;
    });
    const answer = decode<T>(attempt.skips ? "{}" : json);
    if (!answer) {
      throw this.failure("the body is no JSON");
    }
    this.succeeded();
    return answer;
  }

  /** Repeats a request until it is answered, or the time is over. */
  async call<T>(path: string, fields: object, waitMs = 0, mostMs = Infinity) {
    const deadline = now() + waitMs + Math.min(mostMs, this.relays.timeoutMs);
    const firstMs = waitMs + PATIENCE_MS;
    for (let unknown: BatonError | undefined; ;) {
      try {
        return await this.post<T>(path, fields, { firstMs });
      } catch (error) {
        if (error instanceof BatonError && error.status == "UNKNOWN") {
          unknown = error;
        }
        await this.retry(error);
        if (now() >= deadline && !this.signal?.aborted) {
          throw unknown ?? error;
        }
      }
    }
  }

  succeeded(): void {
    this.#failures = 0;
    this.#tokenRefused = false;
  }

  /**
   * Takes the next relay, and pauses once all of them have failed. Throws an
   * error that a repeat can't cure, unless the caller `insists`.
   */
  async retry(error: unknown, insists = false): Promise<void> {
    const { relays } = this;
    this.signal?.throwIfAborted();
    if (!insists && !passes(error)) {
      if (this.#tokenRefused || !hasCode(error, 401)) {
        throw error;
      }
      this.#tokenRefused = true; // it may have expired on its way
      return;
    }
    if (this.#wePaused) {
      return; // the timeout says nothing about the relay
    }
    relays.report(error);
    if (relays.current == this.relay) {
      relays.current = (this.relay + 1) % relays.urls.length;
    }
    this.relay = relays.current;
    if (++this.#failures >= relays.urls.length) {
      const pauseMs = Math.min(50 * this.#failures, 500);
      await sleep((pauseMs * (1 + Math.random())) / 2, this.signal);
    }
  }
}
