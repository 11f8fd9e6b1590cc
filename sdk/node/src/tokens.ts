import { validateHeaderValue } from "node:http";

import { now, within } from "./clock.js";
import { NoToken } from "./errors.js";
import { PATIENCE_MS, type Relays } from "./relays.js";

/** A request waits this long for a new token, if it has an earlier one. */
const FRESH_MS = 250;
/** After this time, a call of the app's function counts as hung. */
const HUNG_MS = 5000;
const FLEETING = /^(exp|iat|jti|nbf)$/;

/** One caller's tokens. The last one stands in while the app's function fails or hangs. */
export class Tokens {
  #last?: string;
  /** The function's latest call, until it ends. */
  #running?: { began: number };

  constructor(readonly relays: Relays) {}

  get last(): string | undefined {
    const { token } = this.relays;
    return typeof token == "string" ? token.trim() : this.#last;
  }

  /**
   * A token function may serve several namespaces, and the relay's settings say
   * which claim names them. So this has all claims that stay with a new token.
   */
  get identity(): string {
    if (this.#last == undefined) {
      return "";
    }
    try {
      const json = Buffer.from(this.#last.split(".")[1], "base64url");
      const claims = Object.entries(JSON.parse(json.toString()));
      return JSON.stringify(claims.filter(([name]) => !FLEETING.test(name)));
    } catch {
      return this.#last;
    }
  }

  /** A relay has refused the last token. */
  discard(): void {
    this.#last = undefined;
  }

  async next(limitMs: number, signal?: AbortSignal): Promise<string> {
    const { token } = this.relays;
    if (typeof token == "string") {
      return token.trim();
    }
    if (this.#last != undefined && this.#running) {
      const ageMs = now() - this.#running.began;
      if (ageMs > PATIENCE_MS) {
        this.relays.report(new NoToken());
      }
      if (ageMs < HUNG_MS) {
        return this.#last;
      }
    }
    const ms = this.#last == undefined ? Math.min(limitMs, HUNG_MS) : FRESH_MS;
    const failure = await within(ms, this.#call(token), signal);
    signal?.throwIfAborted();
    if (this.#last == undefined) {
      throw failure ?? new NoToken();
    }
    return this.#last;
  }

  /** A late token still serves the next request. */
  async #call(token: () => string | Promise<string>) {
    const call = (this.#running = { began: now() });
    try {
      const text = (await token()).trim();
      validateHeaderValue("Authorization", text);
      this.#last = text;
    } catch (cause) {
      if (this.#last == undefined) {
        return new NoToken({ cause });
      }
      this.relays.report(cause);
    } finally {
      if (this.#running == call) {
        this.#running = undefined;
      }
    }
  }
}
