/* Notices that the way to the relay is cut or too slow, although the relay's
 * frames still arrive. The sign is that the relay ends a tab's session for
 * silence, while the tab has answered. Or its pings keep leaving before the
 * last answer has arrived, or keep arriving after the right to lead has ended. */
import { EXPIRED, type RelayFrame, type TabFrame } from "../wire/wire.js";

/* A blocked page answers a ping just before it reads that its session has
 * ended. An older answer was given in time. */
const ANSWERED_MS = 1_000;
/* So many such pings in a row are more than a burst of traffic explains. */
const LATE_PINGS = 5;
/* Without a leader, pings are 10 s apart. Then one that lacks an echo must do. */
const LOST_MS = 8_000;
/* If no relay is better, the device's own network is slow, and each move would
 * interrupt its uploads. So after trying all relays, it stays for this long. */
const STAY_MS = 60_000;

export class Path {
  readonly #relays: number;
  /** The echoes that the relay hasn't counted yet, oldest first. */
  #sent: { tabs: number[]; at: number }[] = [];
  #counted = 0;
  #latePings = 0;
  /** The end of the right that the last ping gave. */
  #rightUntil = Infinity;
  #moves = 0;
  #movedAt = 0;

  constructor(relays: number) {
    this.#relays = relays;
  }

  sent({ hello, echo }: TabFrame): void {
    if (hello) {
      this.#sent = [];
      this.#counted = this.#latePings = 0;
    }
    if (echo) {
      this.#sent.push({ tabs: echo.tabs ?? [], at: performance.now() });
    }
  }

  /** Sees each frame of the relay. True: the device should try another one. */
  isBroken({ ping, state, status }: RelayFrame): boolean {
    const now = performance.now();
    if (ping) {
      const echo = this.#sent.splice(0, ping.echoes - this.#counted).pop();
      this.#counted = ping.echoes;
      const late =
        now > this.#rightUntil ||
        this.#sent.some(({ at }) => now - at > ANSWERED_MS);
      this.#rightUntil =
        echo && ping.right_ms ? echo.at + ping.right_ms : Infinity;
      // An extra ping may closely follow a late one, and proves nothing then.
      if (late || !this.#sent.length) {
        this.#latePings = late ? this.#latePings + 1 : 0;
      }
    }
    const isLost = ping && this.#sent.some(({ at }) => now - at > LOST_MS);
    const slow = this.#relays > 1 && (isLost || this.#latePings >= LATE_PINGS);
    const unheard =
      status == EXPIRED &&
      this.#sent.some(
        ({ tabs, at }) =>
          state && tabs.includes(state.tab) && now - at > ANSWERED_MS,
      );
    if (now - this.#movedAt > STAY_MS) {
      this.#moves = 0;
    }
    if (!(unheard || slow) || this.#moves == this.#relays) {
      return false;
    }
    this.#sent = []; // the device's other tabs end, too
    this.#latePings = 0;
    this.#moves++;
    this.#movedAt = now;
    return true;
  }
}
