/* A browser's profile: its tabs and workers, and everything that they share. */
import type { Library } from "../library.js";
import type { Scheduler } from "../scheduler.js";
import type { Relay } from "../server/relay.js";
import type { SimBroadcastChannel } from "./channels.js";
import { Disk } from "./idb-backend.js";
import { LocalStorage } from "./local-storage.js";
import { LockTable } from "./locks.js";
import { Network } from "./network.js";
import type { WorkerRealm } from "./shared-worker.js";
import type { Tab } from "./tab.js";

export interface BrowserSettings {
  name: string;
  hasSharedWorker: boolean;
  isWebKit?: boolean;
  lacksLocks?: boolean;
  latencyMs: number;
  commitMs: number;
}

export class Browser {
  readonly name: string;
  readonly hasSharedWorker: boolean;
  readonly userAgent: string;
  readonly lacksLocks: boolean;
  /** Both lists include those that have ended. */
  readonly tabs: Tab[] = [];
  readonly workers: WorkerRealm[] = [];
  readonly channels = new Set<SimBroadcastChannel>();
  /** The lock manager that a new page or frame gets. */
  locks = new LockTable();
  readonly localStorage: LocalStorage;
  readonly disk: Disk;
  readonly network: Network;
  clockErrorMs = 0;
  readonly clockSetAt: number[] = [];
  readonly killedAt: number[] = [];

  constructor(
    readonly scheduler: Scheduler,
    settings: BrowserSettings,
    relays: Relay[],
    readonly libraries: Library[],
  ) {
    this.name = settings.name;
    this.hasSharedWorker = settings.hasSharedWorker;
    this.lacksLocks = !!settings.lacksLocks;
    this.userAgent = settings.isWebKit
      ? "Mozilla/5.0 (Macintosh) AppleWebKit/605.1.15 Safari/605.1.15"
      : "Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 Chrome/156";
    this.localStorage = new LocalStorage(scheduler, this.name);
    this.disk = new Disk(scheduler, settings.commitMs);
    this.network = new Network(scheduler, relays, settings.latencyMs);
  }

  setNetwork(state: Network["state"]): void {
    const isNoticed = state == "offline" || this.network.state == "offline";
    this.scheduler.log?.("fault", this.name, `the network is ${state}`);
    this.network.change(state);
    if (isNoticed) {
      [...this.tabs, ...this.workers].forEach((realm) =>
        realm.post(() => realm.fire(state)),
      );
    }
  }

  /** As in Chromium when the site's data is cleared: open pages keep their locks. */
  replaceLockManager(): void {
    this.locks = new LockTable();
    for (const tab of this.tabs) {
      tab.taskSource()(() => tab.fire("storage", { key: null }));
    }
  }

  kill(): void {
    // Locks in IndexedDB outlast the browser, and so do the tabs' leases.
    if (this.lacksLocks) {
      this.tabs.forEach((tab) => tab.prepareHalt());
    }
    this.killedAt.push(this.scheduler.now);
    [...this.tabs, ...this.workers].forEach((realm) => realm.end());
    for (const { transactions } of this.disk.databases.values()) {
      transactions.forEach((transaction) => transaction.fail(null));
    }
    this.localStorage.loseUncommitted();
  }

  losePower(): void {
    this.network.sockets.forEach((socket) => socket.cut({}));
    this.kill();
    this.disk.databases.forEach((database) => database.loseUnflushed());
  }
}
