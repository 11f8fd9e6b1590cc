/* The Web Lock that a tab holds while it lives. Its host waits for the lock,
 * and so learns of a crash at once. Chrome doesn't freeze a page with a lock,
 * so a hidden follower gives it back after a while. A page's lock also stands for
 * its contenders, because a closing page has no time to release hundreds of locks.
 *
 * Locks and messages take different ways, so the host can get a closed tab's
 * lock before its state. Therefore the host holds a second lock, which a leader
 * steals when it's about to close. Locks keep their order, so a tab that hasn't
 * stolen this closing lock has crashed. */
import { randomName } from "../bytes.js";
import { isWebKit } from "../engine.js";
import type { Core } from "./core.js";

const UNNEEDED_MS = 20_000;

export const closingLockOf = (lock: string): string => `${lock}!`;

export class Liveness {
  /** The name of the lock that the host should watch. */
  lock = "";
  readonly #owner: Pick<Core, "post">;
  /** The lock that it holds or waits for. */
  #name = "";
  #release?: () => void;
  #needed = 0; // when the lock was last needed

  constructor(owner: Pick<Core, "post">) {
    this.#owner = owner;
  }

  /** Takes a lock if it needs one, or gives its own up. */
  check(needed: boolean): void {
    if (needed) {
      this.#needed = performance.now();
      if (!this.#name) {
        // A new name each time, because a host that waited for the last lock
        // may be getting it just now.
        this.#take((this.#name = `baton-tab/${randomName()}`));
      }
    } else if (this.lock && performance.now() > this.#needed + UNNEEDED_MS) {
      // The host confirms with `unlock`, so that it can't take it for a crash.
      this.#owner.post({ lock: (this.lock = "") });
    }
  }

  #take(name: string): void {
    void globalThis.navigator?.locks
      ?.request(name, () => {
        if (name == this.#name) {
          this.#owner.post({ lock: (this.lock = name) });
          return new Promise<void>((done) => (this.#release = done));
        }
      })
      .catch(() => undefined);
  }

  /**
   * Announces a state to the host. Only WebKit needs that before the page `ends`;
   * other browsers may keep a page with a lock out of the back-forward cache.
   */
  announceClosing(ends: boolean): void {
    if (this.lock && (ends || isWebKit())) {
      navigator.locks
        .request(closingLockOf(this.lock), { steal: true }, () => undefined)
        .catch(() => undefined);
    }
  }

  /**
   * Asks the host not to wait for the lock, before the goodbyes keep it busy.
   * Chromium freezes a SharedWorker with its last page, even amid a task, and the
   * whole process crashes if the worker is then granted a lock. WebKit may drop
   * a cached page's goodbyes, so there the host still needs the lock.
   */
  announceFreezing(): void {
    if (this.lock && !isWebKit()) {
      this.#owner.post({ freezes: true });
    }
  }

  release(): void {
    this.#name = this.lock = "";
    this.#release?.();
  }
}
