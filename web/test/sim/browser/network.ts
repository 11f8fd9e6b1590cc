/* A browser's way to the relays: WebSocket and fetch(). */
import { Pipe, type Scheduler, type Task } from "../scheduler.js";
import type { Relay, Socket } from "../server/relay.js";
import { SimEventTarget } from "./events.js";
import type { Realm } from "./realm.js";

const [CONNECTING, OPEN, CLOSING, CLOSED] = [0, 1, 2, 3];
export const READY_STATES = { CONNECTING, OPEN, CLOSING, CLOSED };
const ABNORMAL = 1006;

function bytesOf(data: BufferSource): Uint8Array {
  const view = ArrayBuffer.isView(data)
    ? new Uint8Array(data.buffer, data.byteOffset, data.byteLength)
    : new Uint8Array(data);
  return view.slice();
}

export class Network {
  /** "offline": attempts fail at once. "silent": they get no answer. */
  state: "online" | "offline" | "silent" = "online";
  changedAt = 0;
  readonly sockets = new Set<SimWebSocket>();

  constructor(
    readonly scheduler: Scheduler,
    readonly relays: Relay[],
    readonly latencyMs: number,
  ) {}

  change(state: Network["state"]): void {
    this.state = state;
    this.changedAt = this.scheduler.now;
    if (state != "online") {
      this.sockets.forEach((socket) =>
        socket.cut({ tellPage: state == "offline" }),
      );
    }
  }

  /** Calls `then` with the relay, or without one if the attempt is refused. */
  dial(url: string, then: (relay?: Relay) => void): void {
    const relay = this.relays.find(({ name }) => url.includes(`//${name}.`));
    this.scheduler.after(
      this.latencyMs * this.scheduler.random.between(2, 4),
      () => {
        if (this.state != "silent") {
          then(
            this.state == "online" && relay?.state == "up" ? relay : undefined,
          );
        }
      },
    );
  }

  fetch(
    realm: Realm,
    url: string,
    { signal, body, keepalive }: RequestInit = {},
  ): Promise<object> {
    return new Promise((resolve, reject) => {
      signal?.throwIfAborted();
      signal?.addEventListener("abort", () => reject(signal.reason));
      this.dial(url, (relay) => {
        if (!relay || (realm.state == "ended" && !keepalive)) {
          return realm.post(() => reject(new TypeError("Failed to fetch")));
        }
        const status = relay.request(
          url,
          body ? bytesOf(body as BufferSource) : undefined,
        );
        const response = {
          status,
          ok: status == 200,
          headers: new Map(),
          body: null,
        };
        realm.taskSource(this.latencyMs)(() => resolve(response));
      });
    });
  }
}

export class SimWebSocket extends SimEventTarget {
  readyState = CONNECTING;
  binaryType = "blob";
  readonly bufferedAmount = 0;
  readonly protocol = "baton.v1";
  readonly up: Pipe;
  readonly down: Pipe;
  #relayEnd?: Socket;
  #isCut = false;

  constructor(
    private readonly network: Network,
    private readonly realm: Realm,
    readonly url: string | URL,
  ) {
    super();
    this.up = new Pipe(realm.scheduler, network.latencyMs);
    this.down = new Pipe(realm.scheduler, network.latencyMs);
    network.sockets.add(this);
    realm.onEnd(() => this.close());
    network.dial(String(url), (relay) => {
      if (relay && this.readyState == CONNECTING && !this.#isCut) {
        this.#connect(relay);
      } else {
        realm.run(this, () => this.#closed(ABNORMAL));
      }
    });
  }

  send(data: BufferSource): void {
    if (this.readyState == CONNECTING) {
      throw new DOMException("The socket isn't open yet", "InvalidStateError");
    }
    if (this.readyState == OPEN) {
      const bytes = bytesOf(data);
      this.up.send(() => this.#isCut || this.#relayEnd!.send(bytes));
    }
  }

  close(code = 1005): void {
    if (this.readyState == CONNECTING) {
      this.realm.post(() => this.#closed(ABNORMAL));
    }
    if (this.readyState < CLOSING) {
      this.readyState = CLOSING;
      this.up.send(() => {
        this.network.sockets.delete(this);
        if (!this.#isCut) {
          this.#relayEnd?.close(code, "");
          this.#toPage(() => this.#closed(code));
        }
      });
    }
  }

  /** Drops all frames, also those under way. An end that isn't told hears silence. */
  cut({ tellPage = false, tellRelay = false }): void {
    this.#isCut = true;
    this.network.sockets.delete(this);
    if (tellPage) {
      this.realm.scheduler.after(0, () =>
        this.realm.run(this, () => this.#closed(ABNORMAL)),
      );
    }
    if (tellRelay) {
      this.#relayEnd?.close(ABNORMAL, "");
    }
  }

  #connect(relay: Relay): void {
    this.#toPage(() => {
      if (this.readyState == CONNECTING) {
        this.readyState = OPEN;
        this.fire("open");
      }
    });
    this.#relayEnd = relay.accept(this.realm.name, {
      send: (bytes) =>
        this.#toPage(
          () =>
            this.readyState == OPEN &&
            this.fire("message", { data: bytes.buffer }),
        ),
      close: (code, reason) => this.#toPage(() => this.#closed(code, reason)),
    });
  }

  #toPage(task: Task): void {
    this.down.send(() => this.#isCut || this.realm.run(this, task));
  }

  #closed(code: number, reason = ""): void {
    if (this.readyState != CLOSED) {
      this.readyState = CLOSED;
      this.network.sockets.delete(this);
      if (code == ABNORMAL) {
        this.fire("error");
      }
      this.fire("close", { code, reason, wasClean: code != ABNORMAL });
    }
  }
}
