/* IDBTransaction and IDBRequest.
 *
 *    waiting --start()--> running --> committing --> finished
 *       '--------------------'----------fail()---------'
 *
 * Without commit(), a transaction commits only after its page has handled the
 * last result. So a paused page blocks all transactions that wait for its own. */
import { Pipe, type Task } from "../scheduler.js";
import { SimEvent, SimEventTarget } from "./events.js";
import type { Table } from "./idb-backend.js";
import type { SimDatabase } from "./idb-factory.js";
import { nameList, SimObjectStore } from "./idb-store.js";
import { IPC_MS } from "./realm.js";

export const abortError = (): DOMException =>
  new DOMException("The transaction was aborted", "AbortError");

export class SimRequest extends SimEventTarget {
  readyState: IDBRequestReadyState = "pending";
  error: DOMException | null = null;
  transaction: SimTransaction | null = null;
  #result: unknown;

  get result(): unknown {
    if (this.readyState == "pending") {
      throw new DOMException(
        "The request hasn't finished",
        "InvalidStateError",
      );
    }
    return this.#result;
  }

  /** False: a listener threw. */
  succeed(result: unknown, type = "success", fields?: object): boolean {
    this.readyState = "done";
    this.#result = result;
    return this.fire(type, fields);
  }

  /** True: a listener has handled the error. */
  fail(error: DOMException): boolean {
    this.readyState = "done";
    this.#result = undefined;
    this.error = error;
    const event = new SimEvent("error");
    for (const target of [this, this.transaction, this.transaction?.db]) {
      if (!event.cancelBubble) {
        target?.dispatchEvent(event);
      }
    }
    return event.defaultPrevented;
  }
}

export class SimTransaction extends SimEventTarget {
  error: DOMException | null = null;
  /** The stores as this transaction sees them. */
  tables: Record<string, Table>;
  /** For the log. */
  readonly changes: unknown[] = [];
  onFinished?: (committed: boolean) => void;
  #state: "waiting" | "running" | "committing" | "finished" = "waiting";
  #active = false;
  #commitRequested = false;
  readonly #scope: string[];
  readonly #toBackend: Pipe;
  /** Operations that wait for the start. */
  readonly #queued: Task[] = [];
  /** Requests whose result the page hasn't got. */
  readonly #unanswered = new Set<SimRequest>();

  constructor(
    readonly db: SimDatabase,
    scope: string[],
    readonly mode: IDBTransactionMode,
    readonly durability: IDBTransactionDurability,
  ) {
    super();
    this.#scope = scope;
    this.#toBackend = new Pipe(db.realm.scheduler, IPC_MS);
    this.tables = { ...db.backend.content.tables };
    db.backend.transactions.add(this);
    db.backend.advance();
  }

  // --- for the page ---

  get objectStoreNames(): string[] {
    return nameList(
      this.mode == "versionchange" ? Object.keys(this.tables) : this.#scope,
    );
  }

  objectStore(name: string): SimObjectStore {
    if (
      this.mode == "versionchange"
        ? !this.tables[name]
        : !this.#scope.includes(name)
    ) {
      throw new DOMException(
        `The transaction has no store ${name}`,
        "NotFoundError",
      );
    }
    return new SimObjectStore(this, name);
  }

  commit(): void {
    if (!this.#active) {
      throw new DOMException(
        "The transaction isn't active",
        "InvalidStateError",
      );
    }
    this.#requestCommit();
  }

  abort(): void {
    if (this.#commitRequested || this.#state == "finished") {
      throw new DOMException(
        "The transaction has finished",
        "InvalidStateError",
      );
    }
    this.fail(null);
  }

  // --- for the other parts of IndexedDB ---

  /** Lets the page make requests until the end of its current task. */
  activate(): void {
    this.#active = !this.#commitRequested;
    this.db.realm.scheduler.atEndOfTask(() => {
      this.#active = false;
      if (!this.#unanswered.size && !this.#commitRequested) {
        this.#requestCommit();
      }
    });
  }

  request(operation: () => unknown, request = new SimRequest()): SimRequest {
    if (!this.#active) {
      throw new DOMException(
        "The transaction isn't active",
        "TransactionInactiveError",
      );
    }
    request.transaction = this;
    request.readyState = "pending";
    this.#unanswered.add(request);
    this.#enqueue(() => this.#perform(operation, request));
    return request;
  }

  excludes(other: SimTransaction): boolean {
    return (
      (this.mode != "readonly" || other.mode != "readonly") &&
      this.#scope.some((name) => other.#scope.includes(name))
    );
  }

  start(): void {
    if (this.#state == "waiting") {
      this.#state = "running";
      this.tables = { ...this.db.backend.content.tables };
      this.#queued.forEach((operation) => this.#enqueue(operation));
    }
  }

  /** The page has ended. Only a commit that has begun goes on. */
  abandon(): void {
    this.#toBackend.send(() => this.#state == "committing" || this.fail(null));
  }

  fail(error: DOMException | null): void {
    if (this.#state == "finished") {
      return;
    }
    this.error = error;
    this.#active = false;
    for (const request of this.#unanswered) {
      this.db.post(() => request.fail(abortError()));
    }
    this.#unanswered.clear();
    this.#finish("abort");
  }

  #enqueue(operation: Task): void {
    if (this.#state == "waiting") {
      this.#queued.push(operation);
    } else if (this.mode == "versionchange" && this.#active) {
      operation(); // in order with changes of the schema, which apply at once
    } else {
      this.#toBackend.send(() => this.#state == "running" && operation());
    }
  }

  #perform(operation: () => unknown, request: SimRequest): void {
    const answer = (dispatch: () => boolean) =>
      this.db.post(() => {
        if (this.#unanswered.delete(request)) {
          this.activate();
          if (!dispatch() && !this.#commitRequested) {
            this.fail(request.error ?? abortError());
          }
        }
      });
    try {
      const result = operation();
      answer(() => request.succeed(result));
    } catch (error) {
      if (!(error instanceof DOMException)) {
        throw error;
      }
      if (this.#commitRequested) {
        this.#unanswered.delete(request);
        this.db.post(() => request.fail(error));
        this.fail(error);
      } else {
        answer(() => request.fail(error));
      }
    }
  }

  #requestCommit(): void {
    this.#active = false;
    this.#commitRequested = true;
    this.#enqueue(() => {
      if (this.mode == "readonly") {
        return this.#finish("complete");
      }
      const { scheduler, busyUntil, commitMs } = this.db.backend.disk;
      const ms =
        commitMs *
        scheduler.random.between(0.5, this.durability == "strict" ? 4 : 1.5);
      this.#state = "committing";
      scheduler.at(
        Math.max(scheduler.now + ms, busyUntil),
        () => this.#state == "committing" && this.#store(),
      );
    });
  }

  #store(): void {
    const { backend, version } = this.db;
    const tables =
      this.mode == "versionchange"
        ? this.tables
        : { ...backend.content.tables };
    this.#scope.forEach((name) => (tables[name] = this.tables[name]));
    backend.commit({ version, tables }, this.durability == "strict");
    this.#finish("complete");
  }

  #finish(outcome: "complete" | "abort"): void {
    const { backend, realm, name } = this.db;
    realm.scheduler.log?.(
      "storage",
      realm.name,
      `${this.mode} ${outcome} in ${name}`,
      ...this.changes,
    );
    this.#state = "finished";
    this.db.post(() => this.fire(outcome));
    backend.transactions.delete(this);
    this.onFinished?.(outcome == "complete");
    backend.advance();
  }
}
