/* Looks for a relay while none is connected, by HTTP. Frequent WebSocket attempts
 * wouldn't do: each needs a token, browsers delay them more after each failure,
 * and one that hangs blocks the next. */
import type { Connection } from "./connection.js";

/* Between two rounds pass half of this to all of it, at random. So the devices
 * of a relay that returns arrive spread over this time. */
const ROUND_MS = 1_500;
const ANSWER_MS = 3_000;
/* If an answer takes longer, an attempt to connect may be slow rather than hung. */
const PROMPT_MS = 1_000;

export type Fetch = (
  url: string,
  init: RequestInit,
) => Promise<{ status: number }>;

/* A content security policy has refused a request, and would report each. */
let forbidden = false;
globalThis.addEventListener?.("securitypolicyviolation", (event) => {
  forbidden ||= event.effectiveDirective == "connect-src";
});

export const mayFetch = (): boolean => !forbidden;

/** Resolves with `at` if the relay answers. */
async function ask(
  url: string,
  at: number,
  by: Fetch = fetch,
): Promise<number> {
  const { status } = await by(url.replace("ws", "http"), {
    method: "HEAD",
    mode: "no-cors",
    cache: "no-store",
    signal: AbortSignal.timeout(ANSWER_MS),
  });
  if (status >= 500) {
    throw new Error("a proxy answers for a relay that is gone");
  }
  return at;
}

export class Prober {
  /** No relay has answered in the last round. */
  down = false;
  readonly #connection: Connection;
  readonly #fetch?: Fetch;
  #timer?: ReturnType<typeof setTimeout>;
  /** Numbers the rounds; the result of one that was overtaken is void. */
  #begun = 0;
  #ended = 0;
  #stopped = 0;

  constructor(connection: Connection, fetch?: Fetch) {
    this.#connection = connection;
    this.#fetch = fetch;
  }

  start(): void {
    this.#timer ??= setTimeout(
      () => void this.#round(),
      (ROUND_MS * (1 + Math.random())) / 2,
    );
  }

  stop(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    this.#ended = this.#stopped = this.#begun;
    this.down = false;
  }

  async #round(): Promise<void> {
    const round = ++this.#begun;
    const began = performance.now();
    this.#timer = undefined;
    this.start();
    const at = forbidden
      ? 0
      : await Promise.any(
          this.#connection.urls.map((url, at) => ask(url, at, this.#fetch)),
        ).catch(() => -1);
    // An answer counts also if a round before it still hangs.
    if (round > this.#ended) {
      const hangs = this.down || round > this.#ended + 1;
      const first = this.#ended == this.#stopped;
      this.#ended = round;
      this.down = at < 0;
      if (at >= 0 && (hangs || first)) {
        this.#connection.found(
          at,
          hangs && performance.now() - began < PROMPT_MS,
        );
      }
    }
  }
}
