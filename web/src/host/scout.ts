/* Looks for a relay while none is connected, or the connected one stops; loaded
 * in the background.
 *
 * Without a connection, it asks by HTTP. Frequent WebSocket attempts wouldn't
 * do: each needs a token, browsers delay them more after each failure, and one
 * that hangs blocks the next.
 *
 * It also passes the connection's events on to fallback.ts, pace.ts and
 * path.ts. */
import type { Carried, Connection } from "./connection.js";
import { Fallback } from "./fallback.js";
import { Ghosts } from "./ghosts.js";
import type { Host } from "./host.js";
import { FIRST_MS, RECONNECT_MS } from "./limits.js";
import { Nearby } from "./nearby.js";
import type { Request } from "./outbox.js";
import { Pace } from "./pace.js";
import { Path } from "./path.js";
import { Renewal } from "./renewal.js";
import type { Outer } from "../rooms/memberships.js";
import type { HostTab, ToHost, ToTab } from "./talk.js";
import type { WebSocketClass, WebSocketLike } from "../types.js";
import type { RelayFrame, TabFrame } from "../wire/wire.js";

/* Between two rounds pass half of this to all of it, at random. So the devices
 * of a relay that returns arrive spread over this time. */
const ROUND_MS = 1_500;
const ANSWER_MS = 3_000;
/* Devices leave a relay without a cluster spread over this time. */
const LEAVE_MS = 2_000;

type Fetch = (url: string, init: RequestInit) => Promise<{ status: number }>;

/* A content security policy has refused a request, and would report each. */
let forbidden = false;
globalThis.addEventListener?.("securitypolicyviolation", (event) => {
  forbidden ||= event.effectiveDirective == "connect-src";
});

/** Resolves with `at` if the relay answers. */
async function ask(
  url: string,
  at: number,
  by: Fetch = fetch,
): Promise<number> {
  const { status } = await by(url.replace("ws", "http"), {
    method: "HEAD",
    mode: "no-cors",
    cache: "no-store",
    signal: AbortSignal.timeout(ANSWER_MS),
  });
  if (status >= 500) {
    throw new Error("a proxy answers for a relay that is gone");
  }
  return at;
}

export class Scout {
  /** No relay has answered in the last round. */
  down = false;
  readonly #urls: string[];
  readonly #connection: Connection;
  readonly #fetch?: Fetch;
  readonly #pace: Pace;
  readonly #path: Path;
  readonly #fallback?: Fallback;
  #timer?: ReturnType<typeof setTimeout>;
  /** Numbers the rounds; the result of one that was overtaken is void. */
  #begun = 0;
  #ended = 0;
  #stopped = 0;
  #seeking?: ReturnType<typeof setTimeout>;
  #tried?: WebSocketLike;
  /** Other relays that were dialled since one had the cluster. */
  #dialled = 0;
  #leaving?: ReturnType<typeof setTimeout>;

  constructor(connection: Connection, host: Carried) {
    const { urls } = connection;
    const socketClass: WebSocketClass & { direct?: boolean; fetch?: Fetch } =
      connection.socketClass;
    // An app's own class may take another way than fetch().
    const direct =
      socketClass.direct ?? socketClass == (globalThis.WebSocket as unknown);
    this.#urls = direct ? urls : [];
    this.#fetch = socketClass.fetch;
    this.#connection = connection;
    this.#pace = new Pace(connection, host);
    this.#path = new Path(urls.length);
    if (direct) {
      this.#fallback = new Fallback(connection, this.#pace, () => !forbidden);
    }
  }

  /** The connection has made a socket. */
  watch(socket: WebSocketLike): void {
    this.#fallback?.watch(socket);
  }

  /** True: the connection has its token, and needn't ask a tab. */
  askToken(): boolean | undefined {
    return this.#fallback?.giveToken();
  }

  /** True: the first of the outbox's requests must wait. */
  holds(held: Request[]): boolean {
    return this.#pace.holds(held);
  }

  /** The connection sends a frame. */
  post(frame: TabFrame, { length }: Uint8Array): void {
    this.#pace.sent(frame, length);
    this.#path.sent(frame);
    this.#fallback?.sent(frame);
  }

  hear(frame: RelayFrame): void {
    this.#pace.hear(frame);
    this.#fallback?.hear(frame);
    const { stale } = frame.cluster ?? this.#connection.status;
    if (stale) {
      this.#leaveStale();
    } else if (frame.cluster || frame.ping?.echoes) {
      this.#dialled = 0;
    }
    if (frame.go_away && !(stale && this.#leaving)) {
      // Without this part, the device stays until its relay closes.
      this.#seek(frame.go_away.window_ms);
    } else if (this.#path.isBroken(frame)) {
      // The tab gets this frame first.
      queueMicrotask(() =>
        this.#connection.found(this.#connection.at + 1, true),
      );
    }
  }

  /**
   * Tries each other relay once, also past a silent one. A relay without a
   * cluster sends its devices away, too, but ever more rarely.
   */
  #leaveStale(): void {
    const connection = this.#connection;
    if (!this.#leaving && this.#dialled < connection.urls.length - 1) {
      this.#dialled++;
      this.#seek(LEAVE_MS);
      this.#leaving = setTimeout(() => {
        this.#leaving = undefined;
        if (connection.greeted && connection.status.stale) {
          this.#leaveStale();
        }
      }, LEAVE_MS + RECONNECT_MS);
    }
  }

  start(): void {
    this.#fallback?.failed();
    this.#plan();
  }

  #plan(): void {
    if (this.#urls.length) {
      this.#timer ??= setTimeout(
        () => void this.#round(),
        (ROUND_MS * (1 + Math.random())) / 2,
      );
    }
  }

  stop(): void {
    clearTimeout(this.#timer);
    clearTimeout(this.#leaving);
    this.#timer = this.#leaving = undefined;
    this.#ended = this.#stopped = this.#begun;
    this.down = false;
    this.#fallback?.stay();
  }

  /**
   * Dials other relays at random times within `ms`, until one accepts. The
   * device keeps its connection meanwhile: all relays may be restarting.
   */
  #seek(ms: number): void {
    const connection = this.#connection;
    const until = performance.now() + ms;
    this.stay();
    this.#seeking = setTimeout(() => {
      let socket: WebSocketLike;
      try {
        connection.at++;
        socket = this.#tried = connection.connect();
      } catch {
        return; // the next regular dial reports the error
      }
      socket.onclose = () => {
        this.#tried = undefined;
        if (until - performance.now() > FIRST_MS) {
          this.#seek(until - performance.now());
        }
      };
      socket.onopen = () => {
        this.#tried = undefined;
        connection.move(socket);
      };
    }, Math.random() * ms);
  }

  /** Ends all attempts beside the connection's own. */
  stay(): void {
    const socket = this.#tried;
    this.#fallback?.stay();
    clearTimeout(this.#seeking);
    this.#tried = undefined;
    if (socket) {
      socket.onopen = socket.onclose = null;
      socket.close();
    }
  }

  async #round(): Promise<void> {
    const round = ++this.#begun;
    this.#timer = undefined;
    this.#plan();
    const at = forbidden
      ? 0
      : await Promise.any(
          this.#urls.map((url, at) => ask(url, at, this.#fetch)),
        ).catch(() => -1);
    // An answer counts also if a round before it still hangs.
    if (round > this.#ended) {
      const hangs = this.down || round > this.#ended + 1;
      const first = this.#ended == this.#stopped;
      this.#ended = round;
      this.down = at < 0;
      if (at >= 0 && (hangs || first)) {
        this.#connection.found(at, hangs);
      }
    }
  }
}

/** A host's memberships in rooms. */
export interface Rooms {
  /** Takes a message of a tab in a room. True: a goodbye couldn't be sent. */
  hear(tab: HostTab, message: ToHost): boolean | void;
  /** Sees each message for all tabs. True: it's a room's, and not for them. */
  receive(message: ToTab): boolean;
}

/** Loads rooms.js at the first message for a room. */
function lazyRooms(outer: Outer): Rooms {
  const early: [HostTab, ToHost][] = [];
  let rooms: Rooms | undefined;
  const load = () =>
    import("../rooms/rooms.js").then(
      ({ Memberships }) => {
        rooms ??= new Memberships(outer);
        early.splice(0).forEach((heard) => rooms!.hear(...heard));
      },
      () => undefined, // the next connection tries again
    );
  return {
    hear: (tab, message) =>
      rooms
        ? rooms.hear(tab, message)
        : void (early.push([tab, message]) == 1 && load()),
    receive: (message) => {
      if (early.length && message.status?.state == "online") {
        void load();
      }
      return !!rooms?.receive(message);
    },
  };
}

/**
 * Gives a host all that it doesn't need at its start, by one download.
 * `shared`: the host has every tab of its device. `over` aborts at its end.
 */
export function equip(
  host: Host,
  tabs: Map<number, HostTab>,
  connection: Connection,
  shared: boolean,
  over: AbortSignal,
): [Ghosts, Rooms, Nearby?] {
  connection.scout = new Scout(connection, host);
  connection.renewal = new Renewal(connection, host);
  return [
    new Ghosts(host, tabs, connection),
    lazyRooms({ host, tabs, connection, shared, over }),
    shared ? new Nearby(host, tabs, connection) : undefined,
  ];
}
