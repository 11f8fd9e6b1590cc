/* The clock of a run, and the order of all its tasks. As in a browser, a task's
 * promises settle before the next task begins. */
import type { Random } from "./random.js";

export type Task = () => void;
export type Topic =
  "fault" | "app" | "frame" | "ping" | "storage" | "lock" | "channel";
export type Log = (topic: Topic, actor: string, ...details: unknown[]) => void;

/** The Unix time at which each run begins. */
export const START_MS = 1_800_000_000_000;
/* Far more than any run needs, unless the library spins. */
const TASKS_MAX = 500_000;
/* Node.js settles promises between immediates, and polls only once a batch. */
const BATCH = 256;

interface Entry {
  at: number;
  serial: number;
  task: Task;
}

const isBefore = (a: Entry, b: Entry): boolean =>
  a.at < b.at || (a.at == b.at && a.serial < b.serial);

export class Scheduler {
  now = 0;
  tasksRun = 0;
  /** The name of the tab or worker whose task runs; empty for any other task. */
  actor = "";
  /** Call it with `?.`, so that a run without a log computes no arguments. */
  log?: Log;
  readonly #heap: Entry[] = [];
  readonly #cleanups: Task[] = [];
  #serial = 0;
  #interrupt?: { tasksRun: number; task: Task };

  constructor(readonly random: Random) {}

  at(at: number, task: Task): void {
    const heap = this.#heap;
    const entry = { at, serial: this.#serial++, task };
    let place = heap.length;
    while (place > 0 && isBefore(entry, heap[(place - 1) >> 1])) {
      heap[place] = heap[(place - 1) >> 1];
      place = (place - 1) >> 1;
    }
    heap[place] = entry;
  }

  after(ms: number, task: Task): void {
    this.at(this.now + ms, task);
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.after(ms, resolve));
  }

  /** Resolves after so many tasks, whatever their times. One caller at a time. */
  skipTasks(count: number): Promise<void> {
    return new Promise((task) => {
      this.#interrupt = { tasksRun: this.tasksRun + count, task };
    });
  }

  /** Calls `cleanup` when the current task and its promises are done. */
  atEndOfTask(cleanup: Task): void {
    this.#cleanups.push(cleanup);
  }

  /** Runs tasks until `script` ends. False: it has used up its tasks before. */
  run(script: Promise<void>): Promise<boolean> {
    return new Promise((resolve, reject) => {
      let ended = false;
      script.catch(reject).finally(() => (ended = true));
      const step = () => ended || this.#step();
      const batch = () => {
        if (ended || this.tasksRun > TASKS_MAX) {
          return resolve(ended);
        }
        for (let i = 0; i < BATCH; i++) {
          setImmediate(step);
        }
        setImmediate(batch);
      };
      batch();
    });
  }

  #step(): void {
    this.actor = "";
    while (this.#cleanups.length) {
      this.#cleanups.shift()!();
    }
    this.tasksRun++;
    const interrupt = this.#interrupt;
    if (interrupt && this.tasksRun > interrupt.tasksRun) {
      this.#interrupt = undefined;
      interrupt.task();
    } else if (this.#heap.length) {
      const { at, task } = this.#takeFirst();
      this.now = Math.max(this.now, at);
      task();
    }
  }

  #takeFirst(): Entry {
    const heap = this.#heap;
    const first = heap[0];
    const last = heap.pop()!;
    let place = 0;
    for (let child = 1; child < heap.length; child = 2 * place + 1) {
      if (child + 1 < heap.length && isBefore(heap[child + 1], heap[child])) {
        child++;
      }
      if (isBefore(last, heap[child])) {
        break;
      }
      heap[place] = heap[child];
      place = child;
    }
    if (heap.length) {
      heap[place] = last;
    }
    return first;
  }
}

/** Runs tasks in their order, each after a random delay. */
export class Pipe {
  #lastAt = 0;

  constructor(
    readonly scheduler: Scheduler,
    readonly typicalMs: number,
  ) {}

  send(task: Task): void {
    const { now, random } = this.scheduler;
    const factor = random.between(0.2, random.chance(0.03) ? 10 : 1.8);
    this.#lastAt = Math.max(this.#lastAt, now + factor * this.typicalMs);
    this.scheduler.at(this.#lastAt, task);
  }

  /** No task that is sent from now on runs before that time. */
  stallUntil(at: number): void {
    this.#lastAt = Math.max(this.#lastAt, at);
  }
}
