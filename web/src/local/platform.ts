/* The locks and the channel that a browser's tabs share. Outside a browser,
 * substitutes in memory connect the clients of one process. */
import { pageLocks } from "./page-locks.js";
import { StoredLocks } from "./stored-locks.js";

export interface Locks {
  request(
    name: string,
    options: Pick<LockOptions, "mode" | "signal" | "steal">,
    granted: () => unknown,
  ): Promise<unknown>;
  query(): Promise<LockManagerSnapshot>;
  /** A crashed tab's locks stay held. */
  readonly outlastCrashes?: boolean;
  /** While their storage stalls: resolves when it answers again. */
  readonly recovery?: Promise<unknown>;
}

export interface Channel {
  onmessage: ((event: { data: never }) => void) | null;
  postMessage(data: unknown): void;
  close(): void;
}

export interface Platform {
  locks: Locks;
  channel(name: string): Channel;
  /** False: this page has no means to exclude other tabs. */
  isShared: boolean;
}

interface LockRequest {
  name: string;
  mode: LockMode;
  isHeld?: boolean;
  grant(): void;
  reject(error: unknown): void;
}

function memoryLocks(): Locks {
  let queue: LockRequest[] = [];
  const change = (next: LockRequest[]) => {
    const strongest = new Map<string, LockMode>();
    for (const request of (queue = next)) {
      const { name, mode, isHeld } = request;
      const ahead = strongest.get(name);
      if (!isHeld && (!ahead || (ahead == "shared" && mode == ahead))) {
        request.isHeld = true;
        request.grant();
      }
      strongest.set(name, ahead == "exclusive" ? ahead : mode);
    }
  };
  return {
    query: async () => ({ held: queue.filter(({ isHeld }) => isHeld) }),
    request: (name, { mode = "exclusive", signal, steal }, granted) =>
      new Promise((resolve, reject) => {
        const remove = () => change(queue.filter((other) => other != request));
        const grant = () => {
          Promise.resolve().then(granted).finally(remove).then(resolve, reject);
        };
        const request: LockRequest = { name, mode, grant, reject };
        signal?.throwIfAborted();
        signal?.addEventListener("abort", () => {
          if (!request.isHeld) {
            remove();
            reject(signal.reason);
          }
        });
        if (steal) {
          const losers = queue.filter((one) => one.isHeld && one.name == name);
          losers.forEach((one) =>
            one.reject(new DOMException("", "AbortError")),
          );
          change([request, ...queue.filter((one) => !losers.includes(one))]);
        } else {
          change([...queue, request]);
        }
      }),
  };
}

function memoryChannels(): Platform["channel"] {
  const open = new Map<Channel, string>();
  return (name) => {
    const channel: Channel = {
      onmessage: null,
      postMessage(message) {
        for (const [other, otherName] of open) {
          if (other != channel && otherName == name) {
            // Jest's jsdom has no structuredClone().
            const data = (globalThis.structuredClone?.(message) ??
              message) as never;
            void Promise.resolve().then(
              () => open.has(other) && other.onmessage?.({ data }),
            );
          }
        }
      },
      close: () => void open.delete(channel),
    };
    open.set(channel, name);
    return channel;
  };
}

/* A process may load several copies of the library, such as two of its entries. */
const IN_MEMORY = Symbol.for("baton-local-1");

let storedLocks: StoredLocks | undefined;

export function platform(): Platform {
  const { navigator, location, BroadcastChannel } = globalThis;
  const global = globalThis as {
    [IN_MEMORY]?: Platform;
    process?: { versions?: { node?: string } };
  };
  const channel = (name: string) => new BroadcastChannel(name) as Channel;
  if (location && navigator?.locks && BroadcastChannel) {
    return { locks: pageLocks(), channel, isShared: true };
  }
  const isProcess = !location || !!global.process?.versions?.node;
  if (!isProcess && "indexedDB" in globalThis && BroadcastChannel) {
    storedLocks ??= new StoredLocks();
    return { locks: storedLocks, channel, isShared: true };
  }
  return (global[IN_MEMORY] ??= {
    locks: memoryLocks(),
    channel: memoryChannels(),
    isShared: isProcess,
  });
}

/** A request for a lock, which lasts until release(). */
export class Hold {
  state: "waiting" | "held" | "stolen" = "waiting";
  /** Rejects if the browser refuses, or at an earlier release(). */
  readonly granted: Promise<void>;
  readonly #waiting = new AbortController();
  #release?: () => void;

  constructor(
    locks: Locks,
    name: string,
    mode: LockMode | "steal",
    stolen?: () => void,
  ) {
    const { signal } = this.#waiting;
    const options = mode == "steal" ? { steal: true } : { mode, signal };
    const released = new Promise<void>((done) => (this.#release = done));
    this.granted = new Promise((resolve, reject) => {
      locks
        .request(name, options, () => {
          this.state = "held";
          resolve();
          return released;
        })
        .catch((error: Error) => {
          // Anything else is a refusal. A theft may overtake its own grant.
          if (this.#release && error?.name == "AbortError") {
            this.state = "stolen";
            stolen?.();
            resolve();
          }
          reject(error);
        });
    });
    this.granted.catch(() => undefined);
  }

  release(): void {
    this.#release?.();
    this.#release = undefined;
    if (this.state == "waiting") {
      this.#waiting.abort();
    }
  }
}

/** Takes a lock from its holders, and leaves it free. */
export const breakLock = (locks: Locks, name: string): Promise<unknown> =>
  locks.request(name, { steal: true }, () => undefined).catch(() => undefined);
