/* The Web Lock that a tab holds while it lives. Its host waits for the lock,
 * and so learns of a crash at once. Chrome doesn't freeze a page with a lock,
 * so a hidden follower gives it back after a while.
 *
 * WebKit passes locks and messages through different processes, so the host can
 * get a closed tab's lock before its state. There, the host holds a second
 * lock, the bell, which a leader steals when it's about to close. Locks keep
 * their order, so a tab that hasn't rung has crashed. */
import { clock } from "./clock.js";
import type { ToHost } from "./talk.js";

const DOZE_MS = 20_000;

/** Returns the name of a lock's bell, if this browser needs one. */
export const bellOf = (lock: string): string | false =>
  // Chrome says AppleWebKit/537.
  /Kit.6/.test(globalThis.navigator?.userAgent) && lock && `${lock}!`;

export class Alive {
  /** The name of the lock that the host should watch. */
  lock = "";
  readonly #post: (message: ToHost) => void;
  /** The lock that it holds or waits for. */
  #name = "";
  #release?: () => void;
  #needed = 0; // when the lock was last needed

  constructor(post: (message: ToHost) => void) {
    this.#post = post;
  }

  /** Takes a lock with that new name if it needs one, or gives its own up. */
  check(needed: boolean, fresh: () => string): void {
    if (needed) {
      this.#needed = clock();
      if (!this.#name) {
        this.#take((this.#name = fresh()));
      }
    } else if (this.lock && clock() > this.#needed + DOZE_MS) {
      // The host confirms with `unlock`, so that it can't take it for a crash.
      this.#post({ lock: (this.lock = "") });
    }
  }

  #take(name: string): void {
    void globalThis.navigator?.locks
      ?.request(name, () => {
        if (name == this.#name) {
          this.#post({ lock: (this.lock = name) });
          return new Promise<void>((done) => (this.#release = done));
        }
      })
      .catch(() => undefined);
  }

  /** Announces a state to the host. */
  ring(): void {
    const bell = bellOf(this.lock);
    if (bell) {
      navigator.locks
        .request(bell, { steal: true }, () => undefined)
        .catch(() => undefined);
    }
  }

  release(): void {
    this.#name = this.lock = "";
    this.#release?.();
  }
}
