// Connects a state machine to the clock. Subclasses carry out its actions.
import { AsyncResource } from "node:async_hooks";

import { now } from "./clock.js";

/** Timers stand still while the computer sleeps, so we read the clock this often. */
const LOOK_MS = 250;
const TIMER_MAX_MS = 2 ** 31 - 1;

type Tick = { type: "tick" };

interface Machine<Event, Action> {
  readonly wakeAt: number;
  step(now: number, event: Event | Tick): Action[];
}

export abstract class Driver<Event, Action> {
  /** The drivers that have a timer. */
  static readonly #sleepers = new Set<Driver<unknown, unknown>>();
  static #looking?: NodeJS.Timeout;

  /** Events come from shared timers and requests, but callbacks need their caller's context. */
  readonly context = new AsyncResource("Baton");
  protected abstract readonly machine: Machine<Event, Action>;
  #isBusy = false;
  readonly #later: (Event | Tick)[] = [];
  #timer?: NodeJS.Timeout;
  #timerAt = Infinity;

  protected abstract perform(action: Action, time: number): void;

  protected get wakeAt(): number {
    return this.machine.wakeAt;
  }

  /**
   * An event that an action causes waits until all actions are done. `time`
   * lets thousands of locks share one reading of the clock.
   */
  send(event: Event | Tick, time = now()): void {
    if (this.#isBusy) {
      this.#later.push(event);
      return;
    }
    this.#isBusy = true;
    this.#step(event, time);
    while (this.#later.length) {
      this.#step(this.#later.shift()!, (time = now()));
    }
    this.#isBusy = false;
    this.#setTimer(time);
  }

  #step(event: Event | Tick, time: number): void {
    for (const action of this.machine.step(time, event)) {
      this.context.runInAsyncScope(this.perform, this, action, time);
    }
  }

  /** A timer that is too early stays, so that a renewal costs no new timer. */
  #setTimer(time: number): void {
    const { wakeAt } = this;
    if (wakeAt >= this.#timerAt && wakeAt < Infinity) {
      return;
    }
    clearTimeout(this.#timer);
    this.#timerAt = wakeAt;
    if (wakeAt == Infinity) {
      Driver.#sleepers.delete(this);
    } else if (wakeAt <= time) {
      queueMicrotask(() => this.#wake());
    } else {
      const ms = Math.min(Math.ceil(wakeAt - time), TIMER_MAX_MS);
      this.#timer = setTimeout(() => this.#wake(), ms);
      Driver.#sleepers.add(this);
      Driver.#looking ??= setInterval(Driver.#look, LOOK_MS).unref();
    }
  }

  #wake(): void {
    this.#timerAt = Infinity;
    this.send({ type: "tick" });
  }

  static #look(): void {
    const time = now();
    for (const driver of Driver.#sleepers) {
      if (driver.#timerAt <= time) {
        driver.#wake();
      }
    }
    if (!Driver.#sleepers.size) {
      clearInterval(Driver.#looking);
      Driver.#looking = undefined;
    }
  }
}
