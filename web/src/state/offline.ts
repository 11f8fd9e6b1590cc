/* The option offlineFor: for how long the state stays open without a relay.
 * Storage has the time of the last frame, for the device's later pages. */
import type { Core } from "../tab/part.js";
import { recall } from "../storage/users.js";

/* A clock may be corrected backwards by this much. A later time in storage
 * would keep the state open for too long. */
const CORRECTION_MS = 60_000;
/* The stored time lags by at most this part of the limit, to save writes. */
const LAG = 0.01;

interface Contact {
  user: string;
  time: number;
}

export class Offline {
  readonly #core: Core;
  #heard = -Infinity;
  #stored = -Infinity;

  constructor(core: Core) {
    this.#core = core;
    if (core.options.offlineFor != undefined) {
      // A status doesn't count: after a sleep, a dead connection is "online".
      core.on("host", ({ frame, raw }) => (frame?.ping || raw) && this.#note());
    }
  }

  #key(subject: string): string {
    return `${this.#core.home}/online/${subject}`;
  }

  #note(): void {
    const { status, user, subject, options, tools, closed } = this.#core;
    if (status.state != "online" || closed.aborted) {
      return;
    }
    const time = (this.#heard = Date.now());
    if (Math.abs(time - this.#stored) >= options.offlineFor! * LAG) {
      this.#stored = time;
      tools.keep(this.#key(subject), { user, time } satisfies Contact);
    }
  }

  #leftAfter(time = -Infinity): number {
    const age = Date.now() - time;
    const left = this.#core.options.offlineFor! - age;
    return age >= -CORRECTION_MS && left > 0 ? left : 0;
  }

  #storedTime(): number | undefined {
    const core = this.#core;
    const { user, subject } = core.user ? core : (recall(core) ?? core);
    const contact = core.tools.kept<Contact>(this.#key(subject));
    // A room's home is one user's.
    const own = core.linkOptions.room || contact?.user == user;
    return own ? contact?.time : undefined;
  }

  /** For how many ms the state is open at least; 0: it's locked. */
  get left(): number {
    const { options, status } = this.#core;
    return options.offlineFor == undefined || status.state == "online"
      ? Infinity
      : this.#leftAfter(this.#heard) || this.#leftAfter(this.#storedTime());
  }
}
