/* IDBFactory and IDBDatabase: opening, upgrading and deleting databases. */
import { Pipe, type Task } from "../scheduler.js";
import { SimEventTarget } from "./events.js";
import type { Backend, Disk } from "./idb-backend.js";
import { compare } from "./idb-keys.js";
import { nameList, type SimObjectStore } from "./idb-store.js";
import { abortError, SimRequest, SimTransaction } from "./idb-transaction.js";
import type { Realm } from "./realm.js";

export class SimDatabase extends SimEventTarget {
  upgrade?: SimTransaction;

  /** `post` sends a task to the page. */
  constructor(
    readonly backend: Backend,
    readonly realm: Realm,
    readonly post: (task: Task) => void,
    readonly version: number,
  ) {
    super();
    backend.connections.add(this);
    realm.onEnd(() => {
      backend.transactions.forEach(
        (transaction) => transaction.db == this && transaction.abandon(),
      );
      this.close();
    });
  }

  get name(): string {
    return this.backend.name;
  }

  get objectStoreNames(): string[] {
    return nameList(Object.keys((this.upgrade ?? this.backend.content).tables));
  }

  createObjectStore(
    name: string,
    { keyPath = null, autoIncrement = false }: IDBObjectStoreParameters = {},
  ): SimObjectStore {
    const upgrade = this.#needUpgrade();
    if (upgrade.tables[name]) {
      throw new DOMException(`The store ${name} exists`, "ConstraintError");
    }
    upgrade.tables[name] = {
      keyPath,
      autoIncrement,
      nextKey: 1,
      indexes: {},
      rows: [],
    };
    return upgrade.objectStore(name);
  }

  deleteObjectStore(name: string): void {
    delete this.#needUpgrade().tables[name];
  }

  transaction(
    names: string | Iterable<string>,
    mode: IDBTransactionMode = "readonly",
    { durability = "default" }: IDBTransactionOptions = {},
  ): SimTransaction {
    const scope = typeof names == "string" ? [names] : [...names];
    if (this.upgrade || !this.backend.connections.has(this)) {
      throw new DOMException(
        "The connection is closed, or upgrades",
        "InvalidStateError",
      );
    }
    if (!scope.length) {
      throw new DOMException(
        "A transaction needs a store",
        "InvalidAccessError",
      );
    }
    if (scope.some((name) => !this.backend.content.tables[name])) {
      throw new DOMException(`One of ${scope} is no store`, "NotFoundError");
    }
    const transaction = new SimTransaction(this, scope, mode, durability);
    transaction.activate();
    return transaction;
  }

  close(): void {
    this.backend.connections.delete(this);
    this.backend.advance();
  }

  #needUpgrade(): SimTransaction {
    if (!this.upgrade) {
      throw new DOMException(
        "Only an upgrade changes stores",
        "InvalidStateError",
      );
    }
    return this.upgrade;
  }
}

/** A realm's `indexedDB`. */
export class SimFactory {
  readonly cmp = compare;
  readonly #toBackend: Pipe;
  readonly #post: (task: Task) => void;

  constructor(
    private readonly disk: Disk,
    private readonly realm: Realm,
  ) {
    this.#toBackend = new Pipe(realm.scheduler, disk.commitMs);
    this.#post = realm.taskSource();
  }

  open(name: string, wanted?: number): SimRequest {
    return this.#inTurn(name, (backend, request) => {
      const current = backend.content.version;
      const version = wanted ?? (current || 1);
      if (version > current) {
        return this.#closeOthers(backend, request, version, () =>
          this.#upgrade(backend, request, version),
        );
      }
      if (version < current) {
        this.#post(() =>
          request.fail(
            new DOMException(`The version is ${current}`, "VersionError"),
          ),
        );
      } else {
        const db = new SimDatabase(backend, this.realm, this.#post, version);
        this.#post(() => request.succeed(db));
      }
      backend.endTurn();
    });
  }

  deleteDatabase(name: string): SimRequest {
    return this.#inTurn(name, (backend, request) =>
      this.#closeOthers(backend, request, null, () => {
        this.realm.scheduler.log?.("storage", this.realm.name, "deletes", name);
        backend.commit({ version: 0, tables: {} }, true);
        this.#post(() => request.succeed(undefined));
        backend.endTurn();
      }),
    );
  }

  databases(): Promise<IDBDatabaseInfo[]> {
    const existing = [...this.disk.databases.values()]
      .map(({ name, content }) => ({ name, version: content.version }))
      .filter(({ version }) => version);
    return new Promise((resolve) => this.#post(() => resolve(existing)));
  }

  #inTurn(
    name: string,
    act: (backend: Backend, request: SimRequest) => void,
  ): SimRequest {
    const backend = this.disk.database(name);
    const request = new SimRequest();
    this.#toBackend.send(() =>
      backend.takeTurn(this.#unlessEnded(backend, () => act(backend, request))),
    );
    return request;
  }

  #unlessEnded(backend: Backend, task: Task): Task {
    return () => (this.realm.state == "ended" ? backend.endTurn() : task());
  }

  /** `blocked` fires only once all pages have handled `versionchange`. */
  #closeOthers(
    backend: Backend,
    request: SimRequest,
    newVersion: number | null,
    then: Task,
  ): void {
    const { connections, content } = backend;
    const versions = { oldVersion: content.version, newVersion };
    const others = [...connections];
    let untold = others.length;
    for (const db of others) {
      db.post(() => {
        if (connections.has(db)) {
          db.fire("versionchange", versions);
        }
        if (--untold == 0) {
          this.#post(
            () =>
              others.some((other) => connections.has(other)) &&
              request.fire("blocked", versions),
          );
        }
      });
    }
    backend.whenUnused(this.#unlessEnded(backend, then));
  }

  #upgrade(backend: Backend, request: SimRequest, newVersion: number): void {
    const oldVersion = backend.content.version;
    const db = new SimDatabase(backend, this.realm, this.#post, newVersion);
    const upgrade = new SimTransaction(db, [], "versionchange", "default");
    db.upgrade = request.transaction = upgrade;
    upgrade.onFinished = (committed) => {
      db.upgrade = undefined;
      if (!committed) {
        db.close();
      }
      this.#post(() => {
        request.transaction = null;
        return backend.connections.has(db)
          ? request.succeed(db)
          : request.fail(abortError());
      });
      backend.endTurn();
    };
    this.#post(() => {
      upgrade.activate();
      if (!request.succeed(db, "upgradeneeded", { oldVersion, newVersion })) {
        upgrade.fail(abortError());
      }
    });
  }
}
