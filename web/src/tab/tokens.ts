/* Gives the host a tab's tokens, and the proofs of its device's key.
 *
 * A tab belongs to one user for good. Its first token chooses its host, so that
 * tabs of different users share nothing. The first welcome names the user, and
 * the host refuses a connection as any other. */
import {
  NO_TOKEN,
  type HostStatus,
  type ToHost,
  type ToTab,
} from "../host/protocol.js";
import { claimsOf, expiryOf, subjectOf } from "../storage/claims.js";
import { NO_PROOFS, SCHEME } from "../trust/trust.js";
import { lacksProofs } from "../wire/older-relays.js";
import { CLOSE_TOKEN } from "../wire/wire.js";
import type { Session } from "./session.js";

/* The user of no token. */
const NOBODY = "/";

type Given = Pick<ToHost, "token" | "failed">;

export class Tokens {
  readonly #tab: Session;
  readonly #chooseHost: (claims: string) => void;
  #awaitsFirst = false;
  #expires = Infinity;
  /** The token that chose the host, until that asks for one. */
  #spare?: Given;

  constructor(tab: Session, chooseHost: (claims: string) => void) {
    this.#tab = tab;
    this.#chooseHost = chooseHost;
  }

  /** By the last token's own word, and the device's clock. */
  get isExpired(): boolean {
    return this.#expires <= Date.now();
  }

  start(): Promise<void> {
    this.#awaitsFirst = true;
    return this.#give();
  }

  /** Until its first token comes, the tab joins the host of those without one. */
  stopWaiting(): void {
    if (this.#awaitsFirst) {
      this.#awaitsFirst = false;
      this.#chooseHost("");
    }
  }

  receive({ needsToken, frame, credentials, status }: ToTab): void {
    const tab = this.#tab;
    if (needsToken) {
      void this.#give();
    }
    if (frame?.challenge && credentials) {
      tab.linkOptions.prover
        ?.sign("baton-proof", credentials.token, frame.challenge.nonce)
        .then(
          (proof) => tab.post({ proof }),
          (error) => tab.failed(error),
        );
    }
    if (status && status.state != "connecting") {
      this.#spare = undefined; // it would be old when the host asks
    }
  }

  /** Names an older relay as the cause. Without claims, the token may be malformed. */
  explain(status: HostStatus): HostStatus {
    const { claims, linkOptions } = this.#tab;
    const isRefused =
      linkOptions.prover && claims && status.code == CLOSE_TOKEN;
    return isRefused && lacksProofs(status.reason)
      ? { ...status, reason: NO_PROOFS }
      : status;
  }

  async #ask(): Promise<Given> {
    const { options, linkOptions } = this.#tab;
    const { prover } = linkOptions;
    const { token = "" } = options;
    const key = prover ? [{ jkt: prover.jkt, keyPair: prover.keyPair }] : [];
    try {
      const text: unknown =
        typeof token == "string" ? token : await token(...(key as [never]));
      if (typeof text != "string") {
        throw new TypeError(`token() gave ${text}, not text`);
      }
      // A token from a file may end with a newline.
      return { token: (prover ? SCHEME : "") + text.trim() };
    } catch (error) {
      return { failed: `${NO_TOKEN}: ${String(error)}` };
    }
  }

  async #give(): Promise<void> {
    const tab = this.#tab;
    const given = this.#spare ?? (await this.#ask());
    const claims = claimsOf(given.token);
    tab.lastSubject = subjectOf(claims);
    this.#expires = expiryOf(given.token);
    this.#spare = undefined;
    if (this.#awaitsFirst || (claims && !tab.claims)) {
      this.#awaitsFirst = false;
      this.#spare = given;
      this.#chooseHost(claims);
    } else {
      // Before the first welcome, only the claims show a change of the user.
      const user = tab.user || (tab.lastSubject == tab.subject ? "" : NOBODY);
      tab.post({ ...given, user });
    }
  }
}
