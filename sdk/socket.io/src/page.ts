/* One socket of the app, as the server sees it: its tunnels, their limits, and
 * the rooms that it's in while it leads. */
import { isIP } from "node:net";

import type { Socket } from "socket.io";

import { CLOSE, EVENT, type ToPage, type ToServer } from "./talk.js";
import { Refusal, type Relay, Tunnel } from "./tunnel.js";
import type { Address, Role, Scope, Term } from "./types.js";

/* A client has two while it moves to another relay. */
const TUNNELS_MAX = 4;
const ID_MAX = 64;
/* Each login calls the app's functions, and most of them dial a relay. A page
 * that was cut off delivers all of its attempts at once. */
const LOGIN_MS = 1_000;
const LOGINS_AT_ONCE = 20;
/* Frames that Socket.IO hasn't handed to its transport yet. */
const UNSENT_BYTES = 262_144;

/* PacketType.EVENT of Socket.IO's protocol */
const EVENT_PACKET = 2;

/** Methods of Socket.IO 4's sockets that its types declare private. */
interface Inner {
  notifyOutgoingListeners(packet: object): void;
  packet(packet: object): void;
  leaveAll(): void;
}

/** The app's options, with their defaults. */
export interface Setup {
  relays: Relay[];
  /** Empty: the socket has none. */
  user(socket: Socket): Promise<string>;
  token(user: string, socket: Socket): string | Promise<string>;
  address(socket: Socket): string | undefined;
  failed(error: unknown): void;
}

export function roomOf(user: string, { device, role }: Address): string {
  const names = role == undefined ? [] : [role.normalize()];
  return `baton:leader:${JSON.stringify([user, device, ...names])}`;
}

export class Page {
  readonly #socket: Socket;
  readonly #setup: Setup;
  readonly #tunnels = new Map<string, { tunnel: Tunnel; user: string }>();
  #rooms: string[] = [];
  #timer?: NodeJS.Timeout;
  /** Each tunnel takes the next relay, because the last one may be gone. */
  #relay: number;
  #paid = 0; // when the limit of logins has all its room again
  #unsent = 0;

  constructor(socket: Socket, setup: Setup) {
    this.#socket = socket;
    this.#setup = setup;
    this.#relay = Math.floor(Math.random() * setup.relays.length);
    const drained = () => {
      this.#unsent = 0;
      this.#tunnels.forEach(({ tunnel }) => tunnel.resume());
    };
    socket.conn.on("drain", drained);
    this.#guardRooms();
    // Before "disconnect", when connection state recovery has saved the rooms.
    socket.on("disconnecting", () => {
      socket.conn.off("drain", drained);
      this.#tunnels.forEach(({ tunnel }) =>
        tunnel.close(CLOSE.lost, "the socket has disconnected"),
      );
    });
  }

  term(scope: Scope | Role): Term | undefined {
    return [...this.#tunnels.values()]
      .map(({ tunnel }) => tunnel.rights.term(scope))
      .find(Boolean);
  }

  /** The user's named roles that this page holds now. */
  roles(): string[] {
    return [...this.#tunnels.values()]
      .flatMap(({ tunnel }) => tunnel.rights.held())
      .flatMap(({ role, device }) => (role && device == undefined ? role : []));
  }

  /** Ignores what is no message of talk.ts. */
  hear(said: unknown): void {
    const message = Object(said) as ToServer;
    if (message.op === "who") {
      void this.#tellUser();
      return;
    }
    const tunnel = this.#tunnels.get(message.id)?.tunnel;
    if (message.op === "open" && !tunnel) {
      this.#open(message.id, message.user);
    } else if (message.op === "frame") {
      const { n, data } = message;
      if (typeof n == "number" && typeof data == "string") {
        tunnel?.send(n, Buffer.from(data, "base64"));
      }
    } else if (message.op === "close") {
      tunnel?.close(CLOSE.lost, "the page has closed it");
    }
  }

  /**
   * With connection state recovery, each public way to emit leads through the
   * app's adapter, which would store the frames and may delay them.
   */
  #tell(message: ToPage): void {
    const socket = this.#socket as unknown as Inner;
    const packet = { type: EVENT_PACKET, data: [EVENT, message] };
    if (this.#socket.connected) {
      socket.notifyOutgoingListeners(packet);
      socket.packet(packet);
    }
  }

  /**
   * Apps often leave all rooms of a socket. Joining again after each leave()
   * would make their loop over `socket.rooms` endless.
   */
  #guardRooms(): void {
    const socket = this.#socket;
    const inner = socket as unknown as Inner;
    const leave = socket.leave.bind(socket);
    const leaveAll = inner.leaveAll.bind(socket);
    socket.leave = (room) =>
      this.#rooms.includes(room) ? undefined : leave(room);
    inner.leaveAll = () => {
      leaveAll();
      this.#placeInRooms();
    };
  }

  #mayLogIn(): boolean {
    const now = performance.now();
    const may = this.#paid < now + LOGIN_MS * (LOGINS_AT_ONCE - 1);
    if (may) {
      this.#paid = Math.max(this.#paid, now) + LOGIN_MS;
    }
    return may;
  }

  async #tellUser(): Promise<void> {
    try {
      if (this.#mayLogIn()) {
        this.#tell({ op: "user", user: await this.#setup.user(this.#socket) });
      }
    } catch (error) {
      this.#setup.failed(error);
    }
  }

  async #token(expected: string): Promise<string> {
    if (!this.#mayLogIn()) {
      throw new Refusal(CLOSE.rate, "this socket connects too often");
    }
    const user = await this.#setup.user(this.#socket);
    if (!user) {
      throw new Refusal(CLOSE.token, "the socket has no user");
    }
    if (user !== expected) {
      throw new Refusal(CLOSE.forbidden, "the socket is another user's");
    }
    return this.#setup.token(user, this.#socket);
  }

  #open(id: string, user: string): void {
    if (typeof id != "string" || id.length > ID_MAX) {
      return;
    }
    if (this.#tunnels.size >= TUNNELS_MAX) {
      const reason = "too many clients on this socket";
      this.#tell({ op: "close", id, code: CLOSE.rate, reason });
      return;
    }
    const tunnel: Tunnel = new Tunnel({
      token: () => this.#token(user),
      relay: () => this.#nextRelay(),
      opened: () => this.#tell({ op: "open", id }),
      deliver: (frame) => {
        this.#unsent += frame.length;
        this.#tell({ op: "frame", id, data: frame.toString("base64") });
        if (this.#unsent > UNSENT_BYTES) {
          tunnel.pause();
        }
      },
      changed: () => this.#placeInRooms(),
      closed: (code, reason) => {
        this.#tunnels.delete(id);
        this.#placeInRooms();
        this.#tell({ op: "close", id, code, reason });
      },
      failed: (error) => this.#setup.failed(error),
    });
    this.#tunnels.set(id, { tunnel, user });
  }

  #nextRelay() {
    const { relays, address } = this.#setup;
    const from = address(this.#socket) ?? "";
    // Otherwise all sockets would share the relay's limits for one address.
    const headers: Record<string, string> = isIP(from)
      ? { "X-Forwarded-For": from }
      : {};
    return { ...relays[this.#relay++ % relays.length], headers };
  }

  #placeInRooms(): void {
    const rooms: string[] = [];
    let ms = Infinity;
    for (const { tunnel, user } of this.#tunnels.values()) {
      for (const { term, ...address } of tunnel.rights.held()) {
        rooms.push(roomOf(user, address));
        ms = Math.min(ms, term.right);
      }
    }
    // An adapter may change rooms asynchronously.
    const failed = (error: unknown) => this.#setup.failed(error);
    const before = this.#rooms;
    this.#rooms = rooms;
    for (const room of new Set([...before, ...rooms])) {
      if (!rooms.includes(room)) {
        Promise.resolve(this.#socket.leave(room)).catch(failed);
      } else if (!this.#socket.rooms.has(room)) {
        Promise.resolve(this.#socket.join(room)).catch(failed);
      }
    }
    clearTimeout(this.#timer);
    if (rooms.length) {
      this.#timer = setTimeout(() => this.#placeInRooms(), ms).unref();
    }
  }
}
