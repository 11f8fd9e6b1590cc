/* A tab's requests, pending or waiting for a session. */
import { errorFrom, type Refusal } from "../errors.js";
import type { Ask } from "../host/protocol.js";
import {
  LIMIT,
  LOST,
  NOT_SENT,
  STALE_EPOCH,
  UNKNOWN,
  type RelayFrame,
} from "../wire/wire.js";

export const WAITING_MAX = 1000;
const TIMES_MAX = 100;

export const MAY_BE_DONE: Refusal = {
  status: UNKNOWN,
  message: "the connection was lost: the request may have taken effect",
};
export const TOO_MANY: Refusal = {
  status: LIMIT,
  message: `${WAITING_MAX} requests wait for a connection already`,
};

export class Requests {
  /** Recent round trips in ms. */
  readonly times: number[] = [];
  readonly #post: (frame: Ask) => void;
  readonly #asked = new Map<number, (answer: RelayFrame) => void>();
  #waiting: (() => void)[] = []; // for a session
  #ids = 0;
  /** Counts the calls of resume(). */
  #round = 0;
  #closed?: Refusal;

  /** `post` may call answer() before it returns. */
  constructor(post: (frame: Ask) => void) {
    this.#post = post;
  }

  get size(): number {
    return this.#asked.size + this.#waiting.length;
  }

  get rtt(): { p50: number; p95: number; n: number } {
    const sorted = [...this.times].sort((a, b) => a - b);
    const at = (share: number) =>
      sorted[Math.floor(share * (sorted.length - 1))] ?? 0;
    return { p50: at(0.5), p95: at(0.95), n: sorted.length };
  }

  answer(frame: RelayFrame): void {
    this.#asked.get(frame.re!)?.(frame);
  }

  /** There's a session, or a final refusal: repeats the waiting requests. */
  resume(): void {
    this.#round++;
    this.#waiting.splice(0).forEach((go) => go());
  }

  /** Pending requests will get no answer any more. */
  lose(status: typeof NOT_SENT | typeof LOST): void {
    this.#asked.forEach((answer) => answer({ status }));
  }

  close(why: Refusal): void {
    this.#closed = why;
    this.resume();
  }

  /** Resolves with any answer, also if there's no connection. */
  attempt(frame: Ask): Promise<RelayFrame> {
    return new Promise((resolve) => {
      const id = ++this.#ids;
      const sent = performance.now();
      this.#asked.set(id, (answer) => {
        this.#asked.delete(id);
        if ((answer.status ?? 0) >= 0) {
          this.times.push(performance.now() - sent);
          this.times.splice(0, this.times.length - TIMES_MAX);
        }
        resolve(answer);
      });
      this.#post({ ...frame, id });
    });
  }

  /**
   * Waits for a session if there's none. Repeats the request if its answer was
   * lost, unless it could take effect twice.
   */
  async ask(frame: Ask): Promise<RelayFrame> {
    for (;;) {
      if (this.#closed) {
        throw errorFrom(this.#closed);
      }
      const round = this.#round;
      const answer = await this.attempt(frame);
      const { status = 0 } = answer;
      // A resignation may be done already, perhaps by an earlier attempt.
      if (!status || (frame.resign && status == STALE_EPOCH)) {
        return answer;
      }
      if (status > 0) {
        throw errorFrom(answer);
      }
      if (status == LOST && (frame.send ?? frame.resign?.to_device)) {
        throw errorFrom(MAY_BE_DONE);
      }
      if (this.#waiting.length >= WAITING_MAX) {
        throw errorFrom(TOO_MANY);
      }
      if (round == this.#round) {
        await new Promise<void>((go) => this.#waiting.push(go));
      }
    }
  }
}
