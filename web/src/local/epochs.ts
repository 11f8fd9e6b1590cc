/* Local epochs. Each is a time in ms, scaled to lie below a cluster's first epoch.
 * That time never goes back: it runs on from the highest value of the wall clock,
 * of the other tabs, and of a hint in localStorage. */
import { readHint, writeHint } from "../storage/local.js";

const SCALE = 1e13;
/* A clock beyond the year 2255 would use up all epochs, so it doesn't count. */
const CLOCK_MAX = 0.9 * SCALE;
const HINT = "baton-epoch";

export class Epochs {
  /** Of all roles, as far as this tab knows. */
  highest = 0;
  /** From performance.now() to the epochs' time. */
  #offset = 0;

  learn(epoch = 0): void {
    if (epoch > this.highest && epoch < 1) {
      this.highest = +epoch;
    }
    const wall = Date.now() < CLOCK_MAX ? Date.now() : 0;
    const time = Math.max(wall, this.highest * SCALE);
    this.#offset = Math.max(this.#offset, time - performance.now());
  }

  next(): number {
    this.learn(readHint<number[]>(HINT)?.[0]);
    const time = Math.round(performance.now() + this.#offset) + 1;
    this.highest = time / SCALE;
    return this.highest;
  }

  store(): void {
    writeHint(HINT, [this.highest]);
  }
}
