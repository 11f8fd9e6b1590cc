/* New contenders that wait for the relay's rate limit.
 *
 * Opens and goodbyes skip the outbox, and use the half of the burst that it leaves.
 * A page that replaces hundreds of roles would use up that half, and the relay
 * would close the connection. A goodbye can't wait, but a new contender can. Its
 * first right counts from its open, so it opens again when its turn has come. */
import type { Connection } from "./connection.js";
import { PACE_MS } from "./limits.js";
import type { HostTab } from "./protocol.js";

/* The outbox stops at a credit of 0, so its backlog delays no contender. */
const OVERDRAFT_MS = 500;

export class WaitingOpens {
  readonly #connection: Connection;
  readonly #waiting = new Set<HostTab>();
  /** Their turn has come, so their next open leaves at once. */
  readonly #called = new WeakSet<HostTab>();
  #timer?: ReturnType<typeof setTimeout>;

  constructor(connection: Connection) {
    this.#connection = connection;
  }

  /** For a contender without a session. True: its open must be dropped. */
  defers(tab: HostTab): boolean {
    const isAtRelay = tab.open && !tab.ended;
    const mayWait = !this.#called.delete(tab) && !isAtRelay;
    if (!mayWait || !this.#connection.isOpen || this.#hasCredit) {
      this.remove(tab);
      return false;
    }
    this.#waiting.add(tab);
    this.#timer ??= setTimeout(() => this.#callNext(), PACE_MS);
    return true;
  }

  remove(tab: HostTab): void {
    this.#waiting.delete(tab);
  }

  /** The connection has ended, so a roll call makes all tabs open again. */
  clear(): void {
    this.#timer = void clearTimeout(this.#timer);
    this.#waiting.clear();
  }

  get #hasCredit(): boolean {
    return this.#connection.credit_ms > -OVERDRAFT_MS;
  }

  #callNext(): void {
    const turns = Math.ceil(PACE_MS / this.#connection.frame_ms);
    for (const tab of [...this.#waiting].slice(
      0,
      this.#hasCredit ? turns : 0,
    )) {
      this.#waiting.delete(tab);
      this.#called.add(tab);
      tab.port.postMessage({ reopen: true });
    }
    this.#timer = this.#waiting.size
      ? setTimeout(() => this.#callNext(), PACE_MS)
      : undefined;
  }
}
