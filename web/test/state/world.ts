/* Devices with tabs that run shared state, on a clock and a network that the
 * test controls. Each arrow is a queue, so that a test can delay, interleave
 * and lose messages:
 *
 *    tab <--> host of the device <--> relay and cluster
 *     '-----> storage of the device */
import { mock } from "node:test";

import type { Ask, ToTab } from "../../src/host/protocol.js";
import { States } from "../../src/state/state.js";
import { eraseForgotten } from "../../src/storage/erase.js";
import type { Batch, RecordKey, Records } from "../../src/storage/records.js";
import { Store } from "../../src/storage/store.js";
import type { Core, CoreEvents } from "../../src/tab/core.js";
import { Emitter } from "../../src/tab/events.js";
import { decode, encode } from "../../src/wire/codec.js";
import type {
  Conflict,
  Options,
  SharedState,
  StateOptions,
  Status,
} from "../../src/types.js";
import {
  CLOSE_FORGOTTEN,
  FEATURE_STATE,
  fromBytes,
  LOST,
  NOT_ALLOWED,
  NOT_SENT,
  UNAVAILABLE,
  type Cursor,
  type RelayFrame,
} from "../../src/wire/wire.js";
import { Table } from "../indexeddb.js";
import type { Incoming } from "../kit.js";
import { SimKeyRange } from "../sim/browser/idb-keys.js";
import { Cluster } from "./cluster.js";

type Queue = (() => unknown)[];

export const turn = (): Promise<void> =>
  new Promise((done) => setImmediate(done));

const under = (key: RecordKey) => SimKeyRange.bound(key, [...key, []]);

export class World {
  readonly devices: Device[] = [];
  readonly #clusters = new Map<string, Cluster>();

  /** Shared state has only a rising number in localStorage, so all devices share one. */
  constructor() {
    const items = new Map<string, string>();
    const value = {
      getItem: items.get.bind(items),
      setItem: items.set.bind(items),
    };
    Object.defineProperty(globalThis, "localStorage", {
      value,
      configurable: true,
    });
  }

  /** Of that user. */
  cluster(user = "alice"): Cluster {
    this.#clusters.set(user, this.#clusters.get(user) ?? new Cluster());
    return this.#clusters.get(user)!;
  }

  device(name: string): Device {
    this.devices.push(new Device(this, name));
    return this.devices.at(-1)!;
  }

  /** The queues that have a message. */
  get queues(): Queue[] {
    return this.devices
      .flatMap((device) => device.queues)
      .filter((queue) => queue.length);
  }

  async deliver(queue: Queue): Promise<void> {
    queue.shift()!();
    await turn();
  }

  /** Delivers everything, while that much time passes. */
  async run(ms = 0): Promise<void> {
    for (let left = ms; left >= 0; left -= 250) {
      this.#clusters.forEach((cluster) => cluster.expire());
      await turn();
      for (let queue; (queue = this.queues[0]);) {
        await this.deliver(queue);
      }
      mock.timers.tick(Math.min(left, 250));
    }
  }

  /** Runs until the promise has settled, and counts the round trips to the relay. */
  async roundTrips(promise: Promise<unknown>): Promise<number> {
    const ups = this.devices.map(({ up }) => up);
    let open = true;
    void promise.catch(() => undefined).then(() => (open = false));
    for (let trips = 0; trips < 100; trips++) {
      await turn();
      for (
        let queue;
        (queue = this.queues.find((one) => !ups.includes(one)));
      ) {
        await this.deliver(queue);
      }
      if (!open) {
        return trips;
      }
      ups.flatMap((up) => up.splice(0)).forEach((serve) => serve());
    }
    throw new Error("the promise didn't settle");
  }

  /** Runs until the promise has settled. */
  async until<T>(promise: Promise<T>): Promise<T> {
    let open = true;
    void promise.catch(() => undefined).then(() => (open = false));
    await this.run();
    for (let tries = 100; open; tries--) {
      if (!tries) {
        throw new Error("the promise didn't settle");
      }
      await this.run(250);
    }
    return promise;
  }
}

export class Device {
  readonly tabs = new Set<Page>();
  readonly conflicts: Conflict[] = [];
  readonly errors: unknown[] = [];
  status = { state: "offline", user: "", code: 0, reason: "" } as Status;
  features = FEATURE_STATE;
  /** Requests that have reached the relay. */
  puts = 0;
  readonly up: Queue = [];
  readonly down: Queue = [];
  /** Makes each transaction fail. */
  broken?: Error;
  failsFlush = false;
  readonly #records = new Table();
  readonly #disk: Queue = [];
  readonly #asked = new Map<number, (frame: RelayFrame) => void>();
  #ids = 0;
  #cursor?: Cursor;
  #fresh = false; // the next update is due even without a change

  constructor(
    readonly world: World,
    readonly name: string,
  ) {}

  /** As Records.transact(). */
  async transact(batch: Batch): Promise<unknown[]> {
    const { read = [], remove = [], put = [] } = structuredClone(batch);
    await new Promise<void>((go) => this.#disk.push(go));
    if (this.broken) {
      throw this.broken;
    }
    const found = read.flatMap((key) => this.#records.getAll(under(key)));
    remove.forEach((key) => this.#records.delete(under(key)));
    put.forEach((record) => this.#records.put(record, record.key));
    return found;
  }

  get queues(): Queue[] {
    const due =
      this.#cursor &&
      (this.#fresh || this.#cursor.revision < this.#cluster.revision);
    const tabs = [...this.tabs]
      .filter((tab) => tab.isLoaded)
      .flatMap((tab) => [tab.inbox, tab.outbox]);
    return [
      ...tabs,
      this.#disk,
      this.up,
      this.down,
      due ? [() => this.#update()] : [],
    ];
  }

  get #cluster(): Cluster {
    return this.world.cluster(this.status.user);
  }

  /** `jkt`: of the page's device key. */
  page(options: Options = {}, jkt?: string): Page {
    const page = new Page(this, options, jkt);
    page.wake();
    return page;
  }

  #say(status: Partial<Status>): void {
    this.status = { ...this.status, ...status };
    this.tabs.forEach((tab) => tab.greet());
  }

  connect(user = "alice"): this {
    this.cut();
    this.#say({ state: "online", user });
    return this;
  }

  /** Messages under way are lost. */
  cut(status: Partial<Status> = {}): void {
    this.up.length = this.down.length = 0;
    this.#cursor = undefined;
    this.#asked.forEach((answer) => answer({ status: LOST }));
    this.#asked.clear();
    this.#say({ state: "offline", ...status });
  }

  /** The browser ends: a new host doesn't know the user. */
  restart(): void {
    this.tabs.forEach((tab) => tab.kill());
    this.cut({ user: "" });
  }

  /** The same, and transactions that haven't committed are aborted. */
  crash(): void {
    this.#disk.length = 0;
    this.restart();
  }

  ask(frame: Ask, answer: (frame: RelayFrame) => void): void {
    if (this.status.state != "online") {
      answer({ status: NOT_SENT });
      return;
    }
    const re = ++this.#ids;
    const request = decode("TabFrame", encode("TabFrame", frame));
    this.#asked.set(re, answer);
    this.up.push(() => this.#send({ ...this.#serve(request), re }));
  }

  #serve({ subscribe, put, history }: Incoming): RelayFrame {
    if (put) {
      this.puts++;
      return this.#cluster.put(put, this.name);
    }
    if (history) {
      // The host joins the parts.
      const versions = this.#cluster.versions(history.key);
      return { versions: { versions, more: false } };
    }
    this.#cursor = subscribe;
    this.#fresh = true;
    return {};
  }

  #update(): void {
    const { stream, revision } = this.#cluster;
    this.#cluster
      .changes(this.#cursor!)
      .forEach((shared) => this.#send({ shared }));
    this.#cursor = { stream, revision };
    this.#fresh = false;
  }

  #send(frame: RelayFrame): void {
    const raw = encode("RelayFrame", frame);
    this.down.push(() => {
      const answer = this.#asked.get(frame.re!);
      this.#asked.delete(frame.re!);
      if (answer) {
        answer(fromBytes(raw));
      } else {
        this.tabs.forEach((tab) => tab.post({ frame: fromBytes(raw) }));
      }
    });
  }
}

/** Takes the place of tab/tab.ts. */
export class Page {
  readonly inbox: Queue = [];
  readonly outbox: Queue = [];
  alive = true;
  /** It has read the stored logins. */
  isLoaded = false;
  readonly #loading: Promise<unknown>;
  readonly #states: States;
  readonly #events = new Emitter<CoreEvents>();
  readonly #closed = new AbortController();
  readonly #asked = new Set<(frame: RelayFrame) => void>();
  readonly #core;
  #status: Status;

  constructor(
    readonly device: Device,
    options: Options,
    jkt?: string,
  ) {
    this.#status = device.status;
    this.#core = {
      options,
      device: device.name,
      store: new Store(this.#records, {
        device: device.name,
        scope: options.scope ?? "",
        encrypted: false,
        urls: ["ws://one"],
      }),
      linkOptions: { prover: jkt && { jkt } },
      startup: { isOver: true, ended: Promise.resolve() },
      whyClosed: { status: UNAVAILABLE, message: "the client is closed" },
      status: device.status,
      user: "",
      claims: "",
      subject: "",
      closed: this.#closed.signal,
      session: 0,
      features: 0,
      events: this.#events,
      on: (name: "status", listener: (status: Status) => void) => {
        this.#events.add(name, listener);
        queueMicrotask(() => name == "status" && listener(this.#status));
      },
      emit: (_: "conflict", make: () => Conflict) =>
        !this.alive || device.conflicts.push(make()),
      failed: (error: unknown) => this.alive && device.errors.push(error),
      broadcast: (value: object) => this.#broadcast(structuredClone(value)),
      attempt: (frame: Ask) => this.#attempt(frame),
    };
    this.#states = new States(this.#core as unknown as Core);
    this.#loading = this.#core.store.read().then(() => (this.isLoaded = true));
  }

  get isHere(): boolean {
    return this.device.tabs.has(this);
  }

  #broadcast(broadcast: object): void {
    if (this.isHere) {
      this.outbox.push(() =>
        this.device.tabs.forEach(
          (tab) => tab != this && tab.post(structuredClone({ broadcast })),
        ),
      );
    }
  }

  #attempt(frame: Ask): Promise<RelayFrame> {
    return new Promise((resolve) => {
      if (!this.isHere) {
        resolve({ status: NOT_SENT });
        return;
      }
      this.#asked.add(resolve);
      const answer = (said: RelayFrame) =>
        this.inbox.push(() => this.#asked.delete(resolve) && resolve(said));
      this.outbox.push(() => this.device.ask(frame, answer));
    });
  }

  post(message: ToTab): void {
    this.inbox.push(() => {
      const stream = message.frame?.shared?.stream;
      if (stream && this.#core.store.learnCluster(stream)) {
        this.#events.emit("cluster", () => undefined);
      }
      this.#events.emit("host", () => message);
    });
  }

  #setStatus(status: Status): void {
    const { user, code, reason } = status;
    const { store } = this.#core;
    this.#status = this.#core.status = status;
    if (user && !this.#core.user) {
      this.#core.user = user;
      store.learnUser(user, "");
    }
    if (code == CLOSE_FORGOTTEN && user) {
      const refusal = { status: NOT_ALLOWED, message: reason };
      this.#states.sync?.dropData(refusal, { writes: [], messages: 0 });
      store.stopped = true;
      void eraseForgotten(store, user);
    }
    this.#events.emit("status", () => status);
  }

  /** Tells the tab the device's status, and gives it a session. */
  greet(): void {
    const { status, features } = this.device;
    this.inbox.push(() => this.#setStatus(status));
    if (status.state == "online") {
      this.inbox.push(() => {
        Object.assign(this.#core, { session: 1, features });
        this.#states.sync?.subscribe();
      });
    }
  }

  /** A dead page reaches no storage. */
  get #records(): Records {
    return {
      available: true,
      flush: () =>
        this.device.failsFlush
          ? Promise.reject(new Error("stalled"))
          : this.#records.transact({}),
      keyOf: () => "",
      released: { read: async () => [], sweep: async () => undefined },
      transact: (batch: Batch) =>
        this.alive ? this.device.transact(batch) : new Promise(() => {}),
    } as unknown as Records;
  }

  async state<T extends object = Record<string, unknown>>(
    name: string,
    options?: StateOptions<T>,
  ): Promise<SharedState<T>> {
    await this.#loading;
    const view = this.#states.open(name, options as never);
    await view.opened;
    return view.api as never;
  }

  /** As a frozen or cached page, it leaves its host. */
  freeze(): void {
    this.outbox.splice(0).forEach((send) => send());
    this.device.tabs.delete(this);
    this.inbox.length = this.#core.session = 0;
    this.#asked.forEach((answer) => answer({ status: LOST }));
    this.#asked.clear();
  }

  wake(): void {
    this.device.tabs.add(this);
    this.greet();
  }

  kill(): void {
    this.alive = false;
    this.freeze();
  }

  leave(): void {
    this.#events.emit("leave", () => false);
    this.freeze();
  }

  close(): void {
    this.#closed.abort();
    this.freeze();
  }
}
