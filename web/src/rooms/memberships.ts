/* The host's end of rooms: a Host for each room that a tab of the device is in.
 * Its socket ends with the device's connection, so it reconnects as any host
 * does. It leaves the room with its last tab. */
import type { Connection } from "../host/connection.js";
import type { Host } from "../host/host.js";
import type { Rooms } from "../host/scout.js";
import type { HostPort, HostTab, Member, ToHost, ToTab } from "../host/talk.js";
import { CLOSE_FINAL, ROOMS, type RelayFrame } from "../wire/wire.js";
import { unnamedDevice } from "./names.js";
import { RoomSocket } from "./socket.js";
import { unwrap, WRAP_BYTES } from "./wire.js";

export const TOO_OLD = "this relay has no rooms: upgrade baton-relay";
export const OTHER_USER = "the token is for another user";
const MOVES = "the device changes its connection";

/** The device's host, with what its memberships need. */
export interface Outer {
  host: Host;
  tabs: Map<number, HostTab>;
  connection: Connection;
  shared: boolean;
  over: AbortSignal;
}

/** A tab in a room, and the tab of its page. */
interface Seat {
  tab: HostTab;
  page: HostTab;
}

/** Sockets' numbers rise, also over all connections of a host. */
let sockets = 0;

class Membership {
  socket?: RoomSocket;
  readonly #outer: Outer;
  readonly #user: string;
  readonly #host: Host;
  readonly #seats = new Map<string, Seat>();
  readonly #ended: () => void;
  #admitted = false;
  /** Its host has given up, because the device's host has. */
  #suspended = false;

  constructor(outer: Outer, { name, user }: Member, ended: () => void) {
    this.#outer = outer;
    this.#user = user;
    this.#ended = ended;
    this.#host = this.#makeHost(name);
  }

  #makeHost(name: string): Host {
    const { host, connection, shared } = this.#outer;
    const dialled = (socket: RoomSocket) => this.#dialled(socket);
    const left = (tab: HostTab) => this.#left(tab);
    class Socket extends RoomSocket {
      constructor() {
        super(connection, name);
        dialled(this);
      }
    }
    // Not by an import, which would be a copy.
    class RoomHost extends (host.constructor as typeof Host) {
      /** The relay makes the name in the room from the device's own. */
      override greet(token: string, group: string): void {
        const { device } = this;
        this.device = host.device;
        super.greet(token, group);
        this.device = device;
      }

      override receive(frame: RelayFrame, raw: Uint8Array): void {
        const { welcome } = frame;
        if (welcome) {
          this.device = welcome.device;
          welcome.frame_bytes &&= welcome.frame_bytes - WRAP_BYTES;
        }
        super.receive(frame, raw);
      }

      override leave(...given: Parameters<Host["leave"]>): boolean {
        const unsent = super.leave(...given);
        left(given[0]);
        return unsent;
      }
    }
    const device = unnamedDevice(this.#user);
    return new RoomHost(connection.urls, device, Socket, shared);
  }

  // --- tabs ---

  hear(page: HostTab, member: number, data: ToHost): boolean | void {
    const key = `${page.number}/${member}`;
    if (!this.#seats.has(key)) {
      const port: HostPort = {
        onmessage: null,
        postMessage: (message) => {
          if (message.needs_token) {
            // The token of the device's connection counts for its rooms.
            port.onmessage!({ data: { token: "" } });
          } else {
            const { device } = this.#host;
            const inner = this.#translate(message);
            page.port.postMessage({ member, device, inner });
          }
        },
      };
      this.#seats.set(key, { tab: this.#host.add(port), page });
    }
    return this.#seats.get(key)!.tab.port.onmessage!({ data });
  }

  /** Puts in what only the device's connection knows. */
  #translate(message: ToTab): ToTab {
    const { status, alone } = message;
    const { ticket, status: own } = this.#outer.connection;
    this.#admitted ||= status?.state == "online";
    return {
      ...message,
      alone: alone && ticket,
      status:
        status?.state == "closed" && this.#suspended
          ? { ...status, code: own.code }
          : status,
    };
  }

  #left(tab: HostTab): void {
    this.#seats.forEach((seat, key) => {
      if (seat.tab == tab) {
        this.#seats.delete(key);
      }
    });
    if (this.#host.isOver) {
      this.#ended();
    }
  }

  /** A tab with a lock is the ghosts' job: its goodbye may still arrive. */
  dropOrphans(): void {
    for (const { tab, page } of [...this.#seats.values()]) {
      if (!tab.lock && !this.#outer.tabs.has(page.number)) {
        this.#host.leave(tab, tab.deposit);
      }
    }
  }

  stop(): void {
    this.#host.stop();
    this.#ended();
  }

  // --- the connection ---

  #dialled(socket: RoomSocket): void {
    this.socket = socket;
    queueMicrotask(() => this.#answer());
  }

  /** Opens or refuses a socket that waits, unless the device is connecting. */
  #answer(): void {
    const { socket } = this;
    const { status, greeted, welcome } = this.#outer.connection;
    if (!socket || socket.number || socket.isOver) {
      return;
    }
    this.#suspended = status.state == "closed";
    if (this.#suspended || status.state == "offline") {
      socket.end(this.#suspended ? CLOSE_FINAL : 0, status.reason);
    } else if (status.state != "online" || !greeted) {
      return;
    } else if (status.user != this.#user) {
      socket.end(CLOSE_FINAL, OTHER_USER);
    } else if ((welcome!.features ?? 0) & ROOMS) {
      socket.open(++sockets);
    } else {
      // During an upgrade, the next relay may have rooms again.
      socket.end(this.#admitted ? 0 : CLOSE_FINAL, TOO_OLD);
    }
  }

  /** The device's connection has ended. */
  sever(reason: string): void {
    if (!this.#seats.size) {
      this.stop(); // its tabs are frozen, and make a new one
    } else if (this.socket?.number) {
      this.socket.end(0, reason);
    }
  }

  /** The device's status has changed. */
  follow(): void {
    const { state } = this.#outer.connection.status;
    const [seat] = this.#seats.values();
    if (this.#suspended) {
      if (state == "online") {
        this.#suspended = false;
        this.#host.tell({ roll: true });
      }
    } else if (!this.socket?.isOver) {
      this.#answer();
    } else if (state == "online" || state == "closed") {
      seat?.tab.port.onmessage!({ data: { wake: true } }); // ends its pause
    }
  }
}

export class Memberships implements Rooms {
  readonly #outer: Outer;
  /** By user and room. */
  readonly #all = new Map<string, Membership>();

  constructor(outer: Outer) {
    this.#outer = outer;
    outer.over.addEventListener("abort", () =>
      this.#all.forEach((one) => one.stop()),
    );
  }

  hear(page: HostTab, { member, inner }: ToHost): boolean | void {
    const { user, name, number } = member!;
    const key = `${user}/${name}`;
    // The lock of a closed page may overtake the goodbyes of its tabs in rooms.
    if (
      !this.#outer.tabs.has(page.number) &&
      !(inner!.bye && this.#all.has(key))
    ) {
      return;
    }
    if (!this.#all.has(key)) {
      const ended = () => void this.#all.delete(key);
      this.#all.set(key, new Membership(this.#outer, member!, ended));
    }
    return this.#all.get(key)!.hear(page, number, inner!);
  }

  receive({ raw, roll, status, kin, frame }: ToTab): boolean {
    const all = this.#all;
    const down = raw && unwrap(raw);
    if (down) {
      // After a leave, frames for its number may still be under way.
      all.forEach(
        ({ socket }) => socket?.number == down.number && socket.take(down),
      );
    }
    if (roll || (status && status.state != "online")) {
      all.forEach((one) => one.sever(status?.reason || MOVES));
    }
    if (status) {
      // Later, so that each page has its own status before that of its rooms.
      queueMicrotask(() => all.forEach((one) => one.follow()));
    }
    if (kin && !frame) {
      all.forEach((one) => one.dropOrphans());
    }
    return !!down;
  }
}
