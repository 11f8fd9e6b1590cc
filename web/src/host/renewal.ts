/* Gives a connection its next token: before the old one expires, and when a room
 * needs new rights. */
import { claimsOf, subjectOf } from "../storage/claims.js";
import type { Connection, ConnectionOwner } from "./connection.js";
import { RENEWAL_MS, TIMER_MAX_MS, TOKEN_GAP_MS } from "./limits.js";

/* refresh() waits so long for the app's function and the relay. After 5 s, join()
 * would resolve as if the device were offline. */
const REFRESH_MS = 4_500;

type Refreshed = (isNew: boolean) => void;

export class Renewal {
  readonly #connection: Connection;
  readonly #host: ConnectionOwner;
  #timer?: ReturnType<typeof setTimeout>;
  /** When the relay last got or accepted a token. */
  #lastAt = 0;
  /** Callers of refresh() whose token is still to be asked for, or under way. */
  #waiting: Refreshed[] = [];
  #served: Refreshed[] = [];
  #refresh?: ReturnType<typeof setTimeout>;

  constructor(connection: Connection, host: ConnectionOwner) {
    this.#connection = connection;
    this.#host = host;
  }

  /** The relay has accepted a token. */
  onWelcome(): void {
    this.#lastAt = performance.now();
    this.#plan();
    this.#finish(true);
  }

  /** Asks for a token soon. Resolves with true if the relay has got a new one. */
  refresh(): Promise<boolean> {
    return new Promise((resolve) => {
      const timer = setTimeout(() => resolve(false), REFRESH_MS);
      this.#waiting.push((isNew) => {
        clearTimeout(timer);
        resolve(isNew);
      });
      if (!this.#served.length) {
        this.#finish(false);
      }
    });
  }

  /** The connection has ended. */
  stop(): void {
    clearTimeout(this.#timer);
    this.#served.push(...this.#waiting.splice(0));
    this.#finish(false);
  }

  /** The app's function has failed. */
  onFailure(): void {
    this.#finish(false);
  }

  /** The token expires in so many ms; a failed renewal is retried in time. */
  #plan(left = this.#connection.token_ms): void {
    const ms = left * 0.8;
    clearTimeout(this.#timer);
    if (ms > RENEWAL_MS && ms < TIMER_MAX_MS) {
      this.#timer = setTimeout(() => {
        this.#plan(left - ms);
        this.#ask();
      }, ms);
    }
  }

  /** Ends the running refresh, and starts the next one. */
  #finish(isNew: boolean): void {
    const pause = this.#lastAt + TOKEN_GAP_MS - performance.now();
    clearTimeout(this.#refresh);
    this.#served.splice(0).forEach((resolve) => resolve(isNew));
    if (this.#waiting.length && pause > 0) {
      this.#refresh = setTimeout(() => this.#finish(false), pause);
    } else if (this.#waiting.length) {
      this.#served = this.#waiting.splice(0);
      this.#refresh = setTimeout(() => this.#finish(false), REFRESH_MS);
      this.#ask(true);
    }
  }

  /** `isEarly`: the old token still works, so an error's text must not replace it. */
  #ask(isEarly = false): void {
    const connection = this.#connection;
    const subject = (token: string) => subjectOf(claimsOf(token));
    connection.takeToken = (token) =>
      isEarly && subject(token) != subject(connection.credentials!.token)
        ? this.#finish(false)
        : this.#send(token);
    this.#host.askToken();
  }

  #send(token: string): void {
    const connection = this.#connection;
    if (token == connection.credentials!.token) {
      this.#finish(false); // a cached token gains nothing
    } else {
      connection.credentials!.token = token;
      connection.send({ id: ++connection.ids, token: { token } });
      this.#lastAt = performance.now();
      this.#plan(); // older relays don't report the new token's time
    }
  }
}
