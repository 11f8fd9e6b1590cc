/* Web Locks. The browser's process grants them, so a paused tab keeps its locks,
 * and even gets those that it has asked for. */
import { Pipe, type Task } from "../scheduler.js";
import { IPC_MS, type Realm } from "./realm.js";

interface LockRequest {
  realm: Realm;
  name: string;
  mode: LockMode;
  answer(granted: boolean): void;
  stolen(): void;
}
type Callback = (lock: Lock | null) => unknown;

/** All locks of a browser. */
export class LockTable {
  #held: LockRequest[] = [];
  #pending: LockRequest[] = [];

  add(request: LockRequest, { steal, ifAvailable }: LockOptions): void {
    if (steal) {
      const losers = this.#held.filter(({ name }) => name == request.name);
      losers.forEach((loser) => loser.stolen());
      this.#pending.unshift(request);
      this.remove((other) => losers.includes(other));
    } else if (ifAvailable && !this.#isGrantable(request)) {
      request.answer(false);
    } else {
      this.#pending.push(request);
      this.#grant();
    }
  }

  remove(matches: (request: LockRequest) => boolean): void {
    for (const { realm, name } of this.#held.filter(matches)) {
      realm.scheduler.log?.("lock", realm.name, "no longer holds", name);
    }
    this.#held = this.#held.filter((request) => !matches(request));
    this.#pending = this.#pending.filter((request) => !matches(request));
    this.#grant();
  }

  snapshot(): LockManagerSnapshot {
    const info = ({ name, mode, realm }: LockRequest) => ({
      name,
      mode,
      clientId: realm.name,
    });
    return { held: this.#held.map(info), pending: this.#pending.map(info) };
  }

  #isGrantable(request: LockRequest): boolean {
    const first = this.#pending.find(({ name }) => name == request.name);
    const allows = ({ name, mode }: LockRequest) =>
      name != request.name || (mode == "shared" && request.mode == "shared");
    return (first ?? request) == request && this.#held.every(allows);
  }

  #grant(): void {
    for (const request of this.#pending) {
      if (this.#isGrantable(request)) {
        const { realm, name } = request;
        realm.scheduler.log?.("lock", realm.name, "holds", name);
        this.#pending = this.#pending.filter((other) => other != request);
        this.#held.push(request);
        request.answer(true);
      }
    }
  }
}

/** A realm's `navigator.locks`. */
export class SimLockManager {
  readonly #toTable: Pipe;
  readonly #toRealm: (task: Task) => void;

  constructor(
    private readonly table: LockTable,
    private readonly realm: Realm,
  ) {
    this.#toTable = new Pipe(realm.scheduler, IPC_MS);
    this.#toRealm = realm.taskSource();
    realm.onEnd(() => this.#remove((request) => request.realm == realm));
  }

  request(
    name: string,
    ...rest: [Callback] | [LockOptions, Callback]
  ): Promise<unknown> {
    const [options, callback]: [LockOptions, Callback] =
      rest.length == 1 ? [{}, rest[0]] : rest;
    const { mode = "exclusive", signal, steal, ifAvailable } = options;
    return new Promise((resolve, reject) => {
      if (
        [signal, steal, ifAvailable].filter(Boolean).length > 1 ||
        (steal && mode == "shared") ||
        name.startsWith("-")
      ) {
        throw new DOMException("Invalid name or options", "NotSupportedError");
      }
      signal?.throwIfAborted();
      const release = () => this.#remove((other) => other == request);
      const abort = () => {
        release();
        reject(signal!.reason);
      };
      const hold = async (granted: boolean) => {
        signal?.throwIfAborted();
        signal?.removeEventListener("abort", abort);
        return callback(granted ? { name, mode } : null);
      };
      const request: LockRequest = {
        realm: this.realm,
        name,
        mode,
        answer: (granted) =>
          this.#toRealm(() => {
            hold(granted).finally(release).then(resolve, reject);
          }),
        stolen: () =>
          this.#toRealm(() =>
            reject(new DOMException("The lock was stolen", "AbortError")),
          ),
      };
      signal?.addEventListener("abort", abort);
      this.#toTable.send(() => this.table.add(request, options));
    });
  }

  query(): Promise<LockManagerSnapshot> {
    return new Promise((resolve) =>
      this.#toTable.send(() => {
        const snapshot = this.table.snapshot();
        this.#toRealm(() => resolve(snapshot));
      }),
    );
  }

  #remove(matches: (request: LockRequest) => boolean): void {
    this.#toTable.send(() => this.table.remove(matches));
  }
}
