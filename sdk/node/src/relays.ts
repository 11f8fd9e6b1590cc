// A client's relays, and its connections to them.
import * as http from "node:http";
import * as https from "node:https";
import { urlToHttpOptions } from "node:url";

import { now } from "./clock.js";
import { BatonError, messageOf } from "./errors.js";
import { Resolver } from "./resolver.js";
import { Semaphore } from "./semaphore.js";
import type { Options } from "./types.js";

/** What a relay may add to a request's own waiting, while answers are fast. */
export const PATIENCE_MS = 2000;
/** Balancers commonly forget an idle connection after a minute. */
const POOL = { keepAlive: true, timeout: 60_000 };
/** A busy relay must not get a new connection for each of its refusals. */
const RECONNECT_MS = 1000;
/** Warnings may have the app's ids, so their number has no end. */
const WARNINGS_MAX = 1000;

/** A loop over many keys or locks would repeat an alert for each of them. */
const ALERT_MS = 60_000;
/** A burst of thousands of locks must not open a connection for each. */
const CONCURRENCY = 64;

let clients = 0;

const isHttp = (url: string) => /^https?:\/\//.test(url) && URL.canParse(url);

/** The shared state of a client's calls. */
export class Relays {
  readonly id = ++clients;
  readonly opens = new Semaphore(CONCURRENCY);
  readonly closes = new Semaphore(CONCURRENCY);
  readonly urls: string[];
  readonly timeoutMs: number;
  readonly token: NonNullable<Options["token"]>;
  /** Where new requests begin. */
  current = 0;
  /** The latest estimate of any caller. */
  roundTripMs = 0;
  /** So the URLs and the token were right at some time. */
  hasSucceeded = false;
  readonly #options: Options;
  /** The parsed `urls`. */
  readonly #targets: http.RequestOptions[];
  readonly #resolvers: Resolver[];
  readonly #plain: http.Agent;
  readonly #secure: http.Agent;
  readonly #warnings = new Set<string>();
  /** Until when each topic of an alert stays quiet. */
  readonly #alerts = new Map<string, number>();
  #prefetched = false;
  #quietUntil = -Infinity;
  #reconnectAt = -Infinity;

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
    this.token = token;
    this.timeoutMs = options.timeoutMs ?? 10_000;
    this.#options = options;
    this.#targets = this.urls.map((url) => urlToHttpOptions(new URL(url)));
    this.#resolvers = this.urls.map((url) => new Resolver(url));
    this.#plain = options.agent ?? new http.Agent(POOL);
    this.#secure = options.agent ?? new https.Agent(POOL);
  }

  /** The app's own agent. */
  get agent(): http.Agent | undefined {
    return this.#options.agent;
  }

  request(
    relay: number,
    path: string,
    method: string,
    headers: http.OutgoingHttpHeaders,
  ): http.ClientRequest {
    const { protocol, hostname, port, path: base } = this.#targets[relay];
    const isSecure = protocol == "https:";
    return (isSecure ? https : http).request({
      protocol,
      hostname,
      port,
      path: base == "/" ? path : base + path,
      method,
      headers,
      lookup: this.#resolvers[relay].lookup,
      agent: isSecure ? this.#secure : this.#plain,
    });
  }

  /** A holder that must change relays has no time for a slow look-up. */
  prefetch(): void {
    if (!this.#prefetched) {
      this.#prefetched = true;
      this.#resolvers.forEach((resolver) => resolver.prefetch());
    }
  }

  /** A NAT or balancer that has forgotten one connection has forgotten all. */
  closeIdle(): void {
    for (const agent of [this.#plain, this.#secure]) {
      const sockets = Object.values(agent.freeSockets ?? {}).flat();
      sockets.forEach((socket) => socket?.destroy());
    }
  }

  /**
   * Returns the relay to try after this one has failed. Its URL may stand for
   * several relays, of which only a new connection reaches another.
   */
  leave(relay: number, address?: string): number {
    this.#resolvers[relay].avoid(address);
    if (now() >= this.#reconnectAt) {
      this.#reconnectAt = now() + RECONNECT_MS;
      this.closeIdle();
    }
    if (this.current == relay) {
      this.current = (relay + 1) % this.urls.length;
    }
    return this.current;
  }

  /** Names each mistake of the app once. */
  warn(text: string): void {
    if (!this.#warnings.has(text) && this.#warnings.size < WARNINGS_MAX) {
      this.#warnings.add(text);
      console.warn(`baton: ${text}`);
    }
  }

  /** Warns about a job or lock. No other topic or error can suppress it. */
  alert(message: string, { topic = message, quietMs = ALERT_MS } = {}): void {
    if (now() < (this.#alerts.get(topic) ?? -Infinity)) {
      return;
    }
    if (this.#alerts.size >= WARNINGS_MAX) {
      this.#alerts.clear();
    }
    this.#alerts.set(topic, now() + quietMs);
    if (this.#options.onError) {
      this.report(Object.assign(new Error(message), { name: "Warning" }));
    } else {
      console.warn(`baton: ${message}`);
    }
  }

  /** No call throws such a failure of the app's work, so the console shows each. */
  reportFailure(what: string, cause: unknown): void {
    if (this.#options.onError) {
      const message = `${what} has failed: ${messageOf(cause)}`;
      this.report(Object.assign(new BatonError("FAILED", message), { cause }));
    } else {
      console.warn("baton: %s has failed:", what, cause);
    }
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
