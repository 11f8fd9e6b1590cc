/* Keeps a tab's posts and transactions in order, although some must wait for
 * Web Crypto. Steps that were added in one go also run in one go. */

export interface Step<T> {
  /** The step waits for this, which must not reject. */
  ready?: Promise<T>;
  run(result: T): void;
  /** Replaces run() if the page can't wait. Absent: the step keeps waiting. */
  hurry?(): void;
}

export class Sequencer {
  readonly #steps = new Set<Step<unknown>>();
  #working = false;

  add<T>(step: Step<T>): void {
    this.#steps.add(step);
    if (!this.#working) {
      this.#working = true;
      queueMicrotask(() => void this.#work());
    }
  }

  get isEmpty(): boolean {
    return !this.#steps.size;
  }

  /** Resolves as `ready` does, after all earlier steps. */
  after<T>(ready?: Promise<T>): Promise<T> {
    return new Promise((resolve) =>
      this.add({
        ready: ready?.catch(() => undefined),
        run: () => resolve(ready!),
      }),
    );
  }

  hurry(): void {
    for (const step of [...this.#steps]) {
      if (step.hurry && this.#steps.delete(step)) {
        step.hurry();
      }
    }
  }

  async #work(): Promise<void> {
    while (this.#steps.size) {
      const batch = [...this.#steps];
      const results = await Promise.all(batch.map(async ({ ready }) => ready));
      batch.forEach((step, at) => {
        try {
          if (this.#steps.delete(step)) {
            step.run(results[at]);
          }
        } catch (error) {
          console.error(error); // one step's error must not stop the others
        }
      });
    }
    this.#working = false;
  }
}
