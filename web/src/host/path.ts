/* Notices that the path to the relay is cut or slow, although the relay's frames
 * still arrive. Each ping says how many echoes the relay has received, so the
 * age of the oldest missing echo is a lower bound of the round-trip time. */
import { EXPIRED, type RelayFrame, type TabFrame } from "../wire/wire.js";

/* A blocked page answers a ping just before it reads that its session has
 * ended. An older answer was given in time. */
const ANSWERED_MS = 1_000;
/* So many late pings in a row are more than a burst of traffic explains. */
const LATE_PINGS = 5;
/* Without a leader, pings are 10 s apart. Then one that lacks an echo must do. */
const LOST_MS = 8_000;

/**
 * slow: pings keep overtaking echoes, or arriving after the right has expired.
 * unheard: the relay has ended a session for silence, although its tab answered.
 * cut: an echo is missing for much longer than the link has needed so far.
 */
export type Trouble = "slow" | "unheard" | "cut";

export class Path {
  /** The round trip itself was long at the last ping or trouble. */
  lags = false;
  /** The echoes that the relay hasn't counted yet, oldest first. */
  #sent: { tabs: number[]; at: number }[] = [];
  #counted = 0;
  #latePings = 0;
  /** The end of the right that the last ping gave. */
  #rightUntil = Infinity;
  /** A session has ended for silence, and no echo has arrived since. */
  #unheard = false;
  readonly #hasChoice: boolean;

  constructor(relays: number) {
    this.#hasChoice = relays > 1;
  }

  sent({ hello, echo }: TabFrame): void {
    if (hello) {
      this.#sent = [];
      this.#counted = this.#latePings = 0;
      this.#unheard = false;
    }
    if (echo) {
      this.#sent.push({ tabs: echo.tabs ?? [], at: performance.now() });
    }
  }

  /** Sees each frame of the relay. `rtt` is the link's usual round-trip time. */
  judge({ ping, state, status }: RelayFrame, rtt: number): Trouble | undefined {
    const now = performance.now();
    if (ping) {
      const echo = this.#sent.splice(0, ping.echoes - this.#counted).pop();
      this.#counted = ping.echoes;
      this.#unheard &&= !echo;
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
    const missing_ms = now - (this.#sent[0]?.at ?? now);
    const isLost = ping && missing_ms > LOST_MS + 2 * rtt;
    if (ping) {
      this.lags = Math.max(missing_ms, ping.rtt_ms || 0) > ANSWERED_MS;
    }
    if (isLost && (this.#hasChoice || this.#unheard)) {
      return "cut";
    }
    if (
      status == EXPIRED &&
      this.#sent.some(
        ({ tabs, at }) =>
          state && tabs.includes(state.tab) && now - at > ANSWERED_MS,
      )
    ) {
      this.#unheard = this.lags = true;
      return "unheard";
    }
    const isSlow = ping && this.#hasChoice && this.#latePings >= LATE_PINGS;
    return isSlow ? "slow" : undefined;
  }
}
