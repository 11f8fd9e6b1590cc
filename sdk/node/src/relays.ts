// Requests to several relays, and the rules for repeating them.
import { setMaxListeners } from "node:events";
import * as http from "node:http";
import * as https from "node:https";

import { now, sleep } from "./clock.js";
import { BatonError } from "./errors.js";
import type { Abortable, Options } from "./types.js";
import { decode, encode } from "./wire.js";

/** A relay that adds this much to a request's own waiting counts as failed. */
export const PATIENCE_MS = 2000;
const NOT_SENT = ["connect", "getaddrinfo"];

export interface Refusal {
  error?: string;
  message: string;
  code: number;
  revision?: number;
}

/** True if a repeat can succeed. */
export const passes = (error: unknown): boolean =>
  error instanceof BatonError &&
  (error.code == 0 ||
    error.code == 503 ||
    (error.code == 429 && error.status == "BUSY"));

export const hasCode = (error: unknown, code: number): boolean =>
  error instanceof BatonError && error.code == code;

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
    const {
      relays = process.env.BATON_RELAYS ?? "",
      token = process.env.BATON_BACKEND_TOKEN,
    } = options;
    this.urls = (typeof relays == "string" ? relays.split(",") : relays).map(
      (url) => url.trim().replace(/\/+$/, ""),
    );
    const isGood = (url: string) =>
      /^https?:\/\//.test(url) && URL.canParse(url);
    if (!this.urls.length || !this.urls.every(isGood)) {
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

/** One request and its answer. It fails if the relay is silent for too long. */
export class Exchange {
  readonly #request: http.ClientRequest;
  readonly #answer: Promise<http.IncomingMessage>;
  #pieces?: AsyncIterator<string>;

  constructor(
    readonly relay: string,
    request: http.ClientRequest,
  ) {
    this.#request = request;
    this.#answer = new Promise((resolve, reject) =>
      request.on("response", resolve).on("error", reject),
    );
  }

  /** Resolves once the relay has answered with 200. */
  async begin(limitMs: number): Promise<void> {
    const answer = await this.#within(limitMs, this.#answer);
    this.#pieces = answer.setEncoding("utf8")[Symbol.asyncIterator]();
    const code = answer.statusCode ?? 0;
    if (code == 200) {
      return;
    }
    const said = decode<Refusal>(await this.rest());
    if (typeof said?.error == "string") {
      throw new BatonError(said.error, said.message, code, said.revision);
    }
    // A proxy has answered.
    throw code >= 500 || code == 429
      ? this.failure(`HTTP ${code}`)
      : new BatonError("INVALID", `${this.relay} says HTTP ${code}`, code);
  }

  /** Returns the next piece of the body, or undefined at its end. */
  async read(limitMs: number): Promise<string | undefined> {
    return (await this.#within(limitMs, this.#pieces!.next())).value;
  }

  async rest(): Promise<string> {
    let text = "";
    for (let piece; (piece = await this.read(PATIENCE_MS));) {
      text += piece;
    }
    return text;
  }

  close(): void {
    this.#request.destroy();
  }

  failure(why: string, status = "UNKNOWN"): BatonError {
    return new BatonError(status, `no answer from ${this.relay}: ${why}`);
  }

  async #within<T>(limitMs: number, step: Promise<T>): Promise<T> {
    const late = () => this.#request.destroy(new Error("timeout"));
    const timer = setTimeout(late, limitMs);
    try {
      return await step;
    } catch (error) {
      // A name with several addresses fails with a list.
      const { syscall = "", message } = (
        error instanceof AggregateError ? error.errors[0] : error
      ) as NodeJS.ErrnoException;
      throw NOT_SENT.includes(syscall)
        ? this.failure(message, "UNAVAILABLE")
        : this.failure(message);
    } finally {
      clearTimeout(timer);
    }
  }
}

/**
 * One caller's way through the relays. It stays at a relay while that answers,
 * because moving a session costs a write in the cluster.
 */
export class Route {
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

  async send(
    path: string,
    options: http.RequestOptions,
    body?: string,
  ): Promise<Exchange> {
    const Authorization = `Bearer ${(await this.relays.token()).trim()}`;
    const url = this.relays.urls[this.relay];
    const request = this.relays.request(url + path, {
      signal: this.signal,
      ...options,
      headers: { ...options.headers, Authorization },
    });
    return new Exchange(url, request.end(body));
  }

  /** Makes one attempt. With `skips`, it returns an empty answer. */
  async post<T>(
    path: string,
    fields: object,
    limitMs: number,
    { skips, ...options }: Abortable & { skips?: boolean } = {},
  ): Promise<T> {
    const sent = now();
    const headers = { "Content-Type": "application/json" };
    this.#wePaused = false;
    const exchange = await this.send(
      path,
      { method: "POST", headers, ...options },
      encode(fields),
    );
    try {
      await exchange.begin(limitMs);
      const text = await exchange.rest();
      const answer = decode<T>(skips ? "{}" : text);
      if (!answer) {
        throw exchange.failure("the body is no JSON");
      }
      this.succeeded();
      return answer;
    } finally {
      this.#wePaused = now() - sent > 1.5 * limitMs;
    }
  }

  /** Repeats a request until it is answered, or the time is over. */
  async call<T>(
    path: string,
    fields: object,
    waitMs = 0,
    timeoutMs = this.relays.timeoutMs,
  ): Promise<T> {
    const deadline = now() + waitMs + timeoutMs;
    for (let unknown: BatonError | undefined; ;) {
      try {
        this.signal?.throwIfAborted();
        return await this.post<T>(path, fields, waitMs + PATIENCE_MS);
      } catch (error) {
        if (error instanceof BatonError && error.status == "UNKNOWN") {
          unknown = error;
        }
        await this.retry(error);
        if (now() >= deadline) {
          throw unknown ?? error;
        }
      }
    }
  }

  succeeded(): void {
    this.#failures = 0;
    this.#tokenRefused = false;
  }

  /** Prepares the next attempt, or throws the error that forbids one. */
  async retry(error: unknown): Promise<void> {
    this.signal?.throwIfAborted();
    if (hasCode(error, 401) && !this.#tokenRefused) {
      this.#tokenRefused = true; // it may have expired on its way
    } else if (passes(error)) {
      await this.moveOn(error);
    } else {
      throw error;
    }
    this.signal?.throwIfAborted();
  }

  /** Takes the next relay, and pauses once all of them have failed. */
  async moveOn(error: unknown): Promise<void> {
    const { relays } = this;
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
