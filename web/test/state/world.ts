/* Devices with tabs that run the state part, on a clock and a network that the
 * test controls. Each arrow is a queue, so that a test can delay, interleave
 * and lose messages:
 *
 *    tab <--> host of the device <--> relay and cluster
 *     '-----> storage of the device */
import { mock } from "node:test";

import { decode, encode, tables } from "../../src/wire/codec.js";
import { Emitter } from "../../src/tab/events.js";
import type { Core, CoreEvents } from "../../src/tab/core.js";
import { failure } from "../../src/errors.js";
import { storeOn, type Store, type Table } from "../../src/state/store.js";
import {
  FEATURE_STATE,
  FIELDS,
  SCHEMA,
  type Requests,
} from "../../src/state/wire.js";
import { open } from "../../src/state/state.js";
import type {
  Conflict,
  Options,
  SharedState,
  StateOptions,
  Status,
} from "../../src/types.js";
import {
  NOT_SENT,
  LOST,
  type RelayFrame,
  type TabFrame,
} from "../../src/wire/wire.js";
import { Cluster } from "./cluster.js";

type Queue = (() => unknown)[];

const schema = tables(SCHEMA);
export const turn = (): Promise<void> => new Promise(setImmediate);

function memoryTable<T>(key: keyof T & string): Table<T> {
  const records = new Map<string | number, T>();
  return {
    get: async (name) => structuredClone(records.get(name)),
    all: async () => structuredClone([...records.values()]),
    keys: async () => [...records.keys()],
    put: (record) =>
      records.set(record[key] as string, structuredClone(record)),
    delete: (name) => records.delete(name),
    clear: () => records.clear(),
  };
}

export const memoryTables = () => ({
  head: memoryTable<never>("at"),
  entries: memoryTable<never>("key"),
  mine: memoryTable<never>("key"),
  writes: memoryTable<never>("id"),
});

export class World {
  readonly devices: Device[] = [];
  readonly #clusters = new Map<string, Cluster>();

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
  store?: Store;
  /** Its localStorage. */
  readonly items = new Map<string, object>();
  readonly #disk: Queue = [];
  readonly #asked = new Map<number, (frame: RelayFrame) => void>();
  #ids = 0;
  #cursor?: Requests["subscribe"];
  #fresh = false; // the next update is due even without a change

  constructor(
    readonly world: World,
    readonly name: string,
  ) {
    const all = memoryTables();
    this.store = storeOn(async (act) => {
      await new Promise((go) => this.#disk.push(() => go(0)));
      if (this.broken) {
        throw this.broken;
      }
      return act(all);
    });
  }

  get queues(): Queue[] {
    const due =
      this.#cursor &&
      (this.#fresh || this.#cursor.revision < this.#cluster.revision);
    const tabs = [...this.tabs].flatMap((tab) => [tab.inbox, tab.outbox]);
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

  ask({ part }: TabFrame, answer: (frame: RelayFrame) => void): void {
    if (this.status.state != "online") {
      answer({ status: NOT_SENT });
      return;
    }
    const re = ++this.#ids;
    const [op] = Object.entries(FIELDS).find(([, n]) => n == part!.field)!;
    const request = decode(schema, op, part!.data) as never;
    this.#asked.set(re, answer);
    this.up.push(() =>
      this.#serve(op, request).forEach((one) => this.#send({ ...one, re })),
    );
  }

  #serve(
    op: string,
    request: Requests["put"] & Requests["subscribe"],
  ): object[] {
    if (op == "subscribe") {
      this.#cursor = request;
      this.#fresh = true;
      return [{}];
    }
    this.puts += Number(op == "put");
    return op == "put"
      ? [this.#cluster.put(request, this.name)]
      : this.#cluster.history(request.key);
  }

  #update(): void {
    const { stream, revision } = this.#cluster;
    this.#cluster
      .changes(this.#cursor!)
      .forEach((shared) => this.#send({ shared }));
    this.#cursor = { stream, revision };
    this.#fresh = false;
  }

  #send(frame: { re?: number; shared?: object }): void {
    const raw = encode(schema, "RelayFrame", frame);
    this.down.push(() => {
      const answer = this.#asked.get(frame.re!);
      this.#asked.delete(frame.re!);
      if (answer) {
        answer({ raw });
      } else {
        this.tabs.forEach((tab) => tab.post("frame", raw));
      }
    });
  }
}

export class Page {
  readonly inbox: Queue = [];
  readonly outbox: Queue = [];
  alive = true;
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
      tools: {
        ...{ tables, encode, decode, failure },
        keep: (key: string, value: object) => device.items.set(key, value),
        kept: (key: string) => device.items.get(key),
      },
      linkOptions: { prover: jkt && { jkt } },
      home: "home",
      status: device.status,
      user: "",
      claims: "",
      subject: "",
      closed: this.#closed.signal,
      session: 0,
      features: 0,
      on: (name: "status", listener: (status: Status) => void) => {
        this.#events.add(name, listener);
        queueMicrotask(() => name == "status" && listener(this.#status));
      },
      emit: (_: "conflict", make: () => Conflict) =>
        !this.alive || device.conflicts.push(make()),
      failed: (error: unknown) => this.alive && device.errors.push(error),
      tell: (told: unknown) => this.#tell(structuredClone(told)),
      once: (frame: TabFrame) => this.#once(frame),
    };
  }

  get isHere(): boolean {
    return this.device.tabs.has(this);
  }

  #tell(told: unknown): void {
    if (this.isHere) {
      this.outbox.push(() =>
        this.device.tabs.forEach(
          (tab) => tab != this && tab.post("told", structuredClone(told)),
        ),
      );
    }
  }

  #once(frame: TabFrame): Promise<RelayFrame> {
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

  post<K extends keyof CoreEvents>(name: K, event: CoreEvents[K]): void {
    this.inbox.push(() => {
      this.#events.emit(name, () => event);
      if (name == "frame") {
        this.#events.emit("host", () => ({ raw: event as Uint8Array }));
      }
    });
  }

  /** Tells the tab the device's status, and gives it a session. */
  greet(): void {
    const { status, features } = this.device;
    this.inbox.push(() => {
      this.#status = this.#core.status = status;
      this.#core.user ||= status.user;
      this.#events.emit("status", () => status);
    });
    if (status.state == "online") {
      this.inbox.push(() => {
        Object.assign(this.#core, { session: 1, features });
        this.#events.emit("session", () => undefined);
      });
    }
  }

  /** A dead page reaches no storage. */
  get #store(): Store | undefined {
    const { store } = this.device;
    return (
      store &&
      new Proxy(store, {
        get: (_, name: keyof Store) =>
          name in store && !this.alive
            ? () => new Promise(() => {})
            : store[name],
      })
    );
  }

  state<T extends object = Record<string, unknown>>(
    name: string,
    options?: StateOptions<T>,
  ): Promise<SharedState<T>> {
    const core = this.#core as unknown as Core;
    return open(core, name, { options } as never, this.#store) as never;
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
