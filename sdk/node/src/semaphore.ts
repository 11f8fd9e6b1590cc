/** Limits how many tasks run at once. The others start in the order of their arrival. */
export class Semaphore {
  readonly #waiting: (() => void)[] = [];
  #free: number;

  constructor(places: number) {
    this.#free = places;
  }

  async run<T>(task: (hasWaited: boolean) => Promise<T>): Promise<T> {
    const waits = --this.#free < 0;
    if (waits) {
      await new Promise<void>((resolve) => this.#waiting.push(resolve));
    }
    try {
      return await task(waits);
    } finally {
      this.#free++;
      this.#waiting.shift()?.();
    }
  }
}
