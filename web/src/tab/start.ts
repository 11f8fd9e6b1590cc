/* How long connect() and join() wait.
 *
 * A tab is starting until a relay has welcomed or refused it, its first attempt has
 * failed, or START_MS are over. Its caller goes on earlier with `wait: false`, or
 * if the relay is silent and the browser has a map to show. */
import type { ToTab } from "../host/protocol.js";
import { leftAfter } from "../state/offline.js";
import { hasMap } from "../storage/erase.js";
import type { Session } from "./session.js";

const START_MS = 5_000;
/* Without a majority there's no session. But a refusal follows directly after
 * the welcome. */
const REFUSAL_MS = 250;
/* Most networks open a socket in less. */
const SILENCE_MS = 500;

export class Start {
  isOver = false;
  isRefused = false;
  /** Resolves at the end, also after a refusal. */
  readonly ended: Promise<void>;
  /** Set while the tab can't tell yet whose stored data is its own. */
  identifying?: Promise<void>;
  /** Resolves if the caller needn't wait for the end. */
  readonly cutShort: Promise<void>;
  readonly #tab: Session;
  readonly #hasFreshToken: () => boolean;
  readonly #outcome: Promise<void>;
  succeed!: () => void;
  fail!: (error: unknown) => void;
  #identify!: () => void;
  #cut!: () => void;
  #patience?: ReturnType<typeof setTimeout>;
  #silence?: ReturnType<typeof setTimeout>;
  /** By performance.now(); Infinity: the relay has answered the last attempt. */
  #silentSince?: number;

  constructor(tab: Session, hasFreshToken: () => boolean) {
    this.#tab = tab;
    this.#hasFreshToken = hasFreshToken;
    this.identifying = new Promise((resolve) => (this.#identify = resolve));
    this.cutShort = new Promise((resolve) => (this.#cut = resolve));
    this.#outcome = new Promise<void>((resolve, reject) => {
      this.succeed = resolve;
      this.fail = reject;
    });
    const end = (isRefused: boolean) => {
      this.isOver = true;
      this.isRefused = isRefused;
      clearTimeout(this.#patience);
      clearTimeout(this.#silence);
    };
    this.ended = this.#outcome.then(
      () => end(false),
      () => end(true),
    );
  }

  /** Rejects if a relay refuses. */
  wait(calledAt: number): Promise<void> {
    const { options, linkOptions } = this.#tab;
    this.#endIn(calledAt + START_MS - performance.now());
    if (options.wait === false && !linkOptions.page) {
      this.#cut();
    }
    return this.#outcome;
  }

  welcomed(): void {
    this.#endIn(REFUSAL_MS);
  }

  #endIn(ms: number): void {
    clearTimeout(this.#patience);
    if (!this.isOver) {
      this.#patience = setTimeout(this.succeed, ms);
    }
  }

  identified(): void {
    this.identifying = undefined;
    this.#identify();
  }

  /** A room's tab has the connection and the token of its page. */
  get #ofPage(): Start {
    return this.#tab.linkOptions.page?.startup ?? this;
  }

  receive({ status, answers }: ToTab): void {
    const now = performance.now();
    if (answers || status?.state == "online") {
      this.#silentSince = Infinity;
    } else if (status?.state == "offline" && this.isOver) {
      this.#silentSince = Math.min(this.#silentSince ?? now, now);
    } else if (status) {
      this.#silentSince ??= now;
    }
    const since = this.#ofPage.#silentSince ?? Infinity;
    if (status && since < Infinity && !this.isOver) {
      const ms = Math.max(since + SILENCE_MS - now, 0);
      this.#silence ??= setTimeout(() => void this.#onSilence(), ms);
    }
  }

  async #onSilence(): Promise<void> {
    await this.identifying;
    const page = this.#ofPage;
    const { store, claims, options } = this.#tab;
    const { offlineFor } = options;
    const [login] = store.loginsFor(claims);
    const mayCut = () =>
      !this.isOver && page.#silentSince != Infinity && page.#hasFreshToken();
    if (
      login &&
      (offlineFor == undefined || leftAfter(offlineFor, login.heard)) &&
      mayCut() &&
      (await hasMap(store, login.user).catch(() => false)) &&
      mayCut()
    ) {
      this.#cut();
    }
  }
}
