/* localStorage as in Chromium. Each tab reads its own cache. A change reaches
 * the other tabs a moment later, and the disk after seconds:
 *
 *    tab's cache --> browser's process --> other tabs' caches
 *                           '--> disk */
import { Pipe, type Scheduler } from "../scheduler.js";
import { IPC_MS, type Realm } from "./realm.js";

/* Chromium waits 5 s, and then commits at most once a minute on average. */
const COMMIT_MS = [5_000, 60_000] as const;

type Items = Map<string, string>;
interface Change {
  writer: Realm;
  key: string;
  newValue: string | null;
}

function apply(items: Items, { key, newValue }: Change): void {
  if (newValue == null) {
    items.delete(key);
  } else {
    items.set(key, newValue);
  }
}

export class LocalStorage {
  #items: Items = new Map();
  #onDisk: Items = new Map();
  #commitIsDue = false;
  readonly #observers = new Set<(change: Change) => void>();

  constructor(
    readonly scheduler: Scheduler,
    readonly name: string,
  ) {}

  commit(): void {
    this.scheduler.log?.("storage", this.name, "localStorage is on disk");
    this.#onDisk = new Map(this.#items);
    this.#commitIsDue = false;
  }

  loseUncommitted(): void {
    this.#items = new Map(this.#onDisk);
  }

  /** Returns a tab's `localStorage`. */
  open(realm: Realm): object {
    const cache = new Map(this.#items);
    const toBrowser = new Pipe(this.scheduler, IPC_MS);
    const toTab = realm.taskSource(4 * IPC_MS);
    const unconfirmed: Change[] = [];
    const observer = (change: Change) =>
      toTab(() => {
        if (change.writer == realm) {
          unconfirmed.shift();
        } else if (!unconfirmed.some(({ key }) => key == change.key)) {
          const { key, newValue } = change;
          const oldValue = cache.get(key) ?? null;
          apply(cache, change);
          realm.fire("storage", { key, oldValue, newValue });
        }
      });
    this.#observers.add(observer);
    realm.onEnd(() => this.#observers.delete(observer));
    return storageObject(cache, (key, newValue) => {
      if ((cache.get(key) ?? null) !== newValue) {
        const change = { writer: realm, key, newValue };
        apply(cache, change);
        unconfirmed.push(change);
        toBrowser.send(() => this.#publish(change));
      }
    });
  }

  #publish(change: Change): void {
    const { scheduler } = this;
    scheduler.log?.(
      "storage",
      change.writer.name,
      "localStorage",
      change.key,
      "=",
      change.newValue,
    );
    apply(this.#items, change);
    this.#observers.forEach((observer) => observer(change));
    if (!this.#commitIsDue) {
      this.#commitIsDue = true;
      scheduler.after(scheduler.random.scaled(...COMMIT_MS), () =>
        this.commit(),
      );
    }
  }
}

/** Storage has its items as properties, too. */
function storageObject(
  cache: Items,
  write: (key: string, value: string | null) => void,
): object {
  const methods = {
    get length() {
      return cache.size;
    },
    key: (index: number) => [...cache.keys()][index] ?? null,
    getItem: (key: string) => cache.get(key) ?? null,
    setItem: (key: string, value: unknown) => write(key, String(value)),
    removeItem: (key: string) => write(key, null),
    clear: () => cache.forEach((_, key) => write(key, null)),
  };
  return new Proxy(methods, {
    get: (_, key: string): unknown =>
      Reflect.get(methods, key) ?? cache.get(key),
    ownKeys: () => [...cache.keys()],
    getOwnPropertyDescriptor: (_, key: string) =>
      cache.has(key)
        ? { value: cache.get(key), enumerable: true, configurable: true }
        : undefined,
  });
}
