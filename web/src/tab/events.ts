/* Event listeners by name. */
export class Emitter<Events> {
  /** A change replaces the list, so that a running emit() keeps its own. */
  readonly #listeners = new Map<keyof Events, ((event: never) => void)[]>();

  add<K extends keyof Events>(
    name: K,
    listener: (event: Events[K]) => void,
  ): () => void {
    const all = this.#listeners;
    all.set(name, [...new Set(all.get(name)).add(listener)]);
    return () =>
      void all.set(
        name,
        all.get(name)!.filter((one) => one != listener),
      );
  }

  has<K extends keyof Events>(
    name: K,
    listener: (event: Events[K]) => void,
  ): boolean {
    return !!this.#listeners.get(name)?.includes(listener);
  }

  listens(name: keyof Events): boolean {
    return !!this.#listeners.get(name)?.length;
  }

  /** False: there's no listener, and `make` isn't called. */
  emit<K extends keyof Events>(name: K, make: () => Events[K]): boolean {
    const all = this.#listeners.get(name) ?? [];
    const event = all.length && make();
    for (const listener of all) {
      try {
        listener(event as never);
      } catch (error) {
        console.error(error); // a listener's error must not stop the others
      }
    }
    return all.length > 0;
  }
}
