/* A connection's pings, and the rights to lead that they prolong, after
 * relay/hub/sessions/hub_ping.c and hub_right.c. The times are a relay's defaults. */
import type { Task } from "../scheduler.js";
import type { Connection } from "./connection.js";
import { CLOSE } from "./frames.js";
import type { RelayTab } from "./tabs.js";

const PERIOD_MS = { late: 1000, leader: 1500, follower: 6000 };
const TIMEOUT_MS = 2500;
const GRACE_MS = 625;
const SILENT_CONNECTION_MS = 30_000;
const DRIFT = 0.01;
/** A tab loses its session this long after a ping that it doesn't answer. */
export const SILENT_TAB_MS = TIMEOUT_MS + GRACE_MS;

export class Pings {
  echoes = 0;
  /** The client certainly still used the connection at this time. */
  usedAt: number;
  /** By `seq`, which begins at 1. */
  readonly #sentAt = [0];
  #nextAt = 0;
  #waiting: { seq: number; task: Task }[] = [];

  constructor(readonly connection: Connection) {
    this.usedAt = connection.scheduler.now;
  }

  send(): void {
    const { connection } = this;
    const { scheduler } = connection;
    const isSilent =
      scheduler.now > this.usedAt + SILENT_CONNECTION_MS &&
      [...connection.tabs.all.values()].every(
        ({ heardAt }) => heardAt < this.#sentAt.at(-1)!,
      );
    if (connection.closed || isSilent) {
      return connection.close(CLOSE.silent, "no tab has answered for long");
    }
    const seq = this.#sentAt.push(scheduler.now) - 1;
    connection.tabs.all.forEach(
      (tab) => (tab.unansweredSince ??= scheduler.now),
    );
    const rights = this.#leaders().map((tab) => this.prolong(tab));
    const right_ms = rights.length && Math.min(...rights);
    connection.send({
      ping: { seq, echoes: this.echoes, right_ms, next_ms: this.#periodMs() },
    });
    this.#nextAt = Infinity;
    this.schedule();
    const askedAt = scheduler.now;
    scheduler.after(SILENT_TAB_MS, () => connection.tabs.expireSilent(askedAt));
  }

  /** Brings the next ping forward if the tabs' roles need that. */
  schedule(): void {
    const { scheduler } = this.connection;
    const at = scheduler.now + this.#periodMs();
    if (at < this.#nextAt) {
      this.#nextAt = at;
      scheduler.at(at, () => this.#nextAt == at && this.send());
    }
  }

  /** Returns the tab's right, which counts from its last echo. */
  prolong(tab: RelayTab): number {
    const { scheduler, relay, device } = this.connection;
    const until = Math.min(
      (tab.unansweredSince ?? scheduler.now) + TIMEOUT_MS,
      relay.rightUntil,
    );
    const session = tab.session!;
    // A successor waits only for the right that was given before it was chosen.
    if (
      [...tab.granted].every(
        ([level, epoch]) => tab.election.baton(level, device).epoch == epoch,
      )
    ) {
      session.rightUntil = Math.max(session.rightUntil, until);
    }
    return Math.max(
      0,
      Math.floor(
        (Math.min(until, session.rightUntil) - tab.heardAt) * (1 - DRIFT),
      ),
    );
  }

  echo(seq: number, numbers: number[]): void {
    const { connection } = this;
    if (!seq || seq >= this.#sentAt.length) {
      return connection.refuse("an echo of a ping that wasn't sent");
    }
    this.echoes++;
    this.usedAt = Math.max(this.usedAt, this.#sentAt[seq]);
    for (const number of numbers) {
      const tab = connection.tabs.all.get(number);
      if (tab) {
        tab.heardAt = connection.scheduler.now;
        tab.awaitsEcho = false;
        tab.unansweredSince &&=
          this.#sentAt[seq + 1] &&
          Math.max(tab.unansweredSince, this.#sentAt[seq + 1]);
      }
    }
    while (this.#waiting[0]?.seq <= seq) {
      this.#waiting.shift()!.task();
    }
  }

  /** Calls `task` once the client has shown that it still uses the connection. */
  afterEcho(task: Task): void {
    this.#waiting.push({ seq: this.#sentAt.length, task });
    this.send();
  }

  #leaders(): RelayTab[] {
    return [...this.connection.tabs.all.values()].filter(
      (tab) => tab.granted.size,
    );
  }

  #periodMs(): number {
    const periods = this.#leaders().map(({ open }) =>
      open.late ? PERIOD_MS.late : PERIOD_MS.leader,
    );
    return Math.min(PERIOD_MS.follower, ...periods);
  }
}
