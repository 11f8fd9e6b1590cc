/* The option offlineFor: for how long the state stays open without a relay.
 * Storage has the time of the last frame, for the device's later pages. */
import type { Core } from "../tab/core.js";

/* A clock may be corrected backwards by this much. A later time in storage
 * would keep the state open for too long. */
const CORRECTION_MS = 60_000;
/* The stored time lags by at most this part of the limit, to save writes. */
const LAG = 0.01;

/** For how many ms the state stays open, after a relay's last frame at `time`. */
export function leftAfter(offlineFor: number, time = -Infinity): number {
  const age = Date.now() - time;
  return age >= -CORRECTION_MS && age < offlineFor ? offlineFor - age : 0;
}

export class Offline {
  readonly #core: Core;
  #heard = -Infinity;
  #stored = -Infinity;

  constructor(core: Core) {
    this.#core = core;
    if (core.options.offlineFor != undefined) {
      // A status doesn't count: after a sleep, a dead connection is "online".
      core.events.add(
        "host",
        ({ frame }) => (frame?.ping || frame?.shared) && this.#note(),
      );
    }
  }

  #note(): void {
    const { status, options, store, closed } = this.#core;
    if (status.state != "online" || closed.aborted) {
      return;
    }
    const time = (this.#heard = Date.now());
    if (Math.abs(time - this.#stored) >= options.offlineFor! * LAG) {
      this.#stored = time;
      store.noteContact();
    }
  }

  #leftAfter(time?: number): number {
    return leftAfter(this.#core.options.offlineFor!, time);
  }

  get #storedLeft(): number {
    const { store, claims, user } = this.#core;
    const logins = store.loginsFor(claims);
    const own = logins.filter((one) => one.user == (user || logins[0].user));
    return Math.max(0, ...own.map(({ heard }) => this.#leftAfter(heard)));
  }

  /** For how many ms the state is open at least; 0: it's locked. */
  get left(): number {
    const { options, status } = this.#core;
    return options.offlineFor == undefined || status.state == "online"
      ? Infinity
      : this.#leftAfter(this.#heard) || this.#storedLeft;
  }
}
