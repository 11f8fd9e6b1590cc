/* MessageChannel and BroadcastChannel. A posted message outlives its sender. */
import { Pipe, type Task } from "../scheduler.js";
import { clone } from "./clone.js";
import { SimEventTarget, type Listener } from "./events.js";
import { IPC_MS, type Realm } from "./realm.js";

export class SimMessagePort extends SimEventTarget {
  #realm: Realm;
  #peer!: SimMessagePort;
  #state: "new" | "started" | "closed" = "new";
  #handler: Listener | null = null;
  readonly #pipe: Pipe;
  readonly #inbox: { data: unknown; ports: SimMessagePort[] }[] = [];

  static pair(first: Realm, second: Realm): [SimMessagePort, SimMessagePort] {
    const [a, b] = [new SimMessagePort(first), new SimMessagePort(second)];
    a.#peer = b;
    b.#peer = a;
    return [a, b];
  }

  private constructor(realm: Realm) {
    super();
    this.#realm = realm;
    this.#pipe = new Pipe(realm.scheduler, IPC_MS);
  }

  get onmessage(): Listener | null {
    return this.#handler;
  }

  set onmessage(handler: Listener | null) {
    this.#handler = handler;
    this.start();
  }

  postMessage(message: unknown, transfer: unknown[] = []): void {
    const ports = transfer.filter((item) => item instanceof SimMessagePort);
    const data = clone(message, ports);
    const peer = this.#peer;
    if (this.#state == "closed") {
      return;
    }
    this.#realm.scheduler.log?.(
      "channel",
      this.#realm.name,
      `to ${peer.#realm.name}`,
      data,
    );
    ports.forEach((port) => (port.#realm = peer.#realm));
    peer.#inbox.push({ data, ports });
    if (peer.#state == "started") {
      peer.#deliverNext();
    }
  }

  start(): void {
    if (this.#state == "new") {
      this.#state = "started";
      this.#inbox.forEach(() => this.#deliverNext());
    }
  }

  close(): void {
    this.#state = "closed";
  }

  #deliverNext(): void {
    const deliver = () =>
      this.#state == "started" && this.fire("message", this.#inbox.shift());
    this.#pipe.send(() => this.#realm.run(this, deliver));
  }
}

export class SimMessageChannel {
  readonly port1: SimMessagePort;
  readonly port2: SimMessagePort;

  constructor(realm: Realm) {
    [this.port1, this.port2] = SimMessagePort.pair(realm, realm);
  }
}

export class SimBroadcastChannel extends SimEventTarget {
  readonly #open: Set<SimBroadcastChannel>;
  readonly #realm: Realm;
  readonly #post: (task: Task) => void;

  /** `open`: all open channels of the browser. */
  constructor(
    open: Set<SimBroadcastChannel>,
    realm: Realm,
    readonly name: string,
  ) {
    super();
    this.#open = open.add(this);
    this.#realm = realm;
    this.#post = realm.taskSource();
    realm.onEnd(() => this.close());
  }

  postMessage(message: unknown): void {
    if (this.#realm.state == "ended") {
      return; // only a rule's last look at the page has made this code run
    }
    if (!this.#open.has(this)) {
      throw new DOMException("The channel is closed", "InvalidStateError");
    }
    this.#realm.scheduler.log?.("channel", this.#realm.name, "to all", message);
    for (const other of this.#open) {
      if (other != this && other.name == this.name) {
        const data = clone(message);
        other.#post(
          () => this.#open.has(other) && other.fire("message", { data }),
        );
      }
    }
  }

  close(): void {
    this.#open.delete(this);
  }
}
