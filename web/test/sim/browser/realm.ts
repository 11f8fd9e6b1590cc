/* The event loop of a tab or worker.
 *
 *    running --pause()--> paused --resume()--> running
 *       '-------------------'------end()-----> ended
 *
 * Tasks of one source keep their order. Different sources overtake each other. */
import { newGlobalObject } from "../library.js";
import { Pipe, type Scheduler, type Task } from "../scheduler.js";
import { reportError, SimEvent, SimEventTarget } from "./events.js";

/** The typical time of a message between two processes of a browser. */
export const IPC_MS = 0.5;
/* A hidden page's timers fire only this often. */
const THROTTLED_MS = 1000;
const INTERVAL_MIN_MS = 4;

export class Realm {
  state: "running" | "paused" | "ended" = "running";
  throttled = false;
  resumedAt: number;
  endedAt = Infinity;
  /** Must precede each call of the library from outside of this realm's tasks. */
  enter: Task = () => undefined;
  readonly global = newGlobalObject();
  /** The listeners of the global object. */
  readonly events = new SimEventTarget();
  readonly #timers = new Set<number>();
  readonly #cleanups: Task[] = [];
  readonly #backlog: { source: object; task: Task }[] = [];
  #lastTimer = 0;

  constructor(
    readonly scheduler: Scheduler,
    readonly name: string,
  ) {
    this.resumedAt = scheduler.now;
  }

  /** True if a new task would run at once. */
  get responsive(): boolean {
    return this.state == "running" && !this.#backlog.length;
  }

  /** Runs `task` now, or else when the realm has resumed. */
  run(source: object, task: Task): void {
    if (this.responsive) {
      this.execute(task);
    } else if (this.state != "ended") {
      this.#backlog.push({ source, task });
    }
  }

  /** Runs `task` ahead of all that wait. */
  execute(task: Task): void {
    this.scheduler.actor = this.name;
    this.enter();
    try {
      task();
    } catch (error) {
      reportError(error);
    }
  }

  /** Runs `task` as a task of its own, without a delay. */
  post(task: Task): void {
    this.scheduler.after(0, () => this.run(this, task));
  }

  /** Returns a function that sends tasks here from another process. */
  taskSource(typicalMs = IPC_MS): (task: Task) => void {
    const pipe = new Pipe(this.scheduler, typicalMs);
    return (task) => pipe.send(() => this.run(pipe, task));
  }

  /** Dispatches an event at the global object. */
  fire(type: string, fields?: object): void {
    const event = new SimEvent(type, fields);
    this.global.event = event;
    this.events.dispatchEvent(event, this.global);
    this.scheduler.atEndOfTask(() => (this.global.event = undefined));
  }

  setTimer(task: Task, ms = 0, repeats = false): number {
    const id = ++this.#lastTimer;
    // Browsers convert the delay to 32 bits, so Infinity means 0.
    const delay = Math.max(ms | 0, repeats ? INTERVAL_MIN_MS : 0);
    const fire = () => {
      if (repeats ? this.#timers.has(id) : this.#timers.delete(id)) {
        if (repeats) {
          arm();
        }
        task();
      }
    };
    const arm = () => {
      const step = this.throttled ? THROTTLED_MS : 1;
      const at = (Math.floor((this.scheduler.now + delay) / step) + 1) * step;
      this.scheduler.at(at, () => this.run(this.#timers, fire));
    };
    this.#timers.add(id);
    arm();
    return id;
  }

  clearTimer(id: number): void {
    this.#timers.delete(id);
  }

  pause(): void {
    if (this.state == "running") {
      this.state = "paused";
    }
  }

  resume(): void {
    if (this.state == "paused") {
      this.state = "running";
      this.resumedAt = this.scheduler.now;
      this.scheduler.after(0, () => this.#catchUp());
    }
  }

  onEnd(cleanup: Task): void {
    this.#cleanups.push(cleanup);
  }

  end(): void {
    if (this.state != "ended") {
      this.state = "ended";
      this.endedAt = this.scheduler.now;
      this.#cleanups.forEach((cleanup) => cleanup());
    }
  }

  #catchUp(): void {
    const backlog = this.#backlog;
    if (this.state == "running" && backlog.length) {
      const { source } = this.scheduler.random.pick(backlog);
      const oldest = backlog.findIndex((entry) => entry.source == source);
      this.execute(backlog.splice(oldest, 1)[0].task);
      this.scheduler.after(0.01, () => this.#catchUp());
    }
  }
}
