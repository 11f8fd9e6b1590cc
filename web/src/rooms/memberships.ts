/* The host's end of rooms: a Host for each room that a tab of the device is in.
 * Its socket ends with the device's connection, so it reconnects as any host
 * does. It leaves the room with its last tab. */
import { Host } from "../host/host.js";
import {
  isData,
  type HostPort,
  type HostTab,
  type Member,
  type ToHost,
  type ToTab,
} from "../host/protocol.js";
import {
  CLOSE_FINAL,
  CLOSE_FORBIDDEN,
  FEATURE_ROOMS,
  type RoomFrame,
  type RelayFrame,
} from "../wire/wire.js";
import { unnamedDevice } from "./names.js";
import { RoomSocket, WRAP_BYTES } from "./socket.js";

export const TOO_OLD = "this relay has no rooms: upgrade baton-relay";
export const OTHER_USER = "the token is for another user";
const MOVES = "the device changes its connection";

/** A tab in a room, and the tab of its page. */
interface MemberTab {
  tab: HostTab;
  page: HostTab;
  canRefresh: boolean;
}

/** Sockets' numbers rise, also over all connections of a host. */
let sockets = 0;

/** Not at import, because host.ts imports this file. */
const defineRoomHost = () =>
  class extends Host {
    ownName = "";
    onLeave?: (tab: HostTab) => void;

    /** The relay makes the name in the room from the device's own. */
    override sendHello(token: string, group: string): void {
      super.sendHello(token, group, this.ownName);
    }

    override receive(frame: RelayFrame): void {
      const { welcome } = frame;
      if (welcome) {
        this.device = welcome.device;
        welcome.frame_bytes &&= welcome.frame_bytes - WRAP_BYTES;
      }
      super.receive(frame);
    }

    override leave(...given: Parameters<Host["leave"]>): boolean {
      const unsent = super.leave(...given);
      this.onLeave!(given[0]);
      return unsent;
    }
  };
/* One class for all rooms: engines optimize code for a few classes only. */
let RoomHost: ReturnType<typeof defineRoomHost> | undefined;

class Membership {
  socket?: RoomSocket;
  readonly #outer: Host;
  readonly #user: string;
  readonly #host: Host;
  readonly #members = new Map<string, MemberTab>();
  readonly #ended: () => void;
  #admitted = false;
  /** Its host has given up, because the device's host has. */
  #suspended = false;

  constructor(outer: Host, { name, user }: Member, ended: () => void) {
    this.#outer = outer;
    this.#user = user;
    this.#ended = ended;
    this.#host = this.#makeHost(name);
  }

  #makeHost(name: string): Host {
    const { device: ownName, connection, shared } = this.#outer;
    const socket = RoomSocket.bind(null, connection, name, (made: RoomSocket) =>
      this.#dialled(made),
    );
    const host = new (RoomHost ??= defineRoomHost())(
      connection.urls,
      unnamedDevice(this.#user),
      Object.assign(socket, { isInner: true }),
      shared,
    );
    host.ownName = ownName;
    host.onLeave = (tab) => this.#left(tab);
    return host;
  }

  // --- tabs ---

  fromTab(page: HostTab, from: Member, data: ToHost): boolean | void {
    const { number: member, canRefresh } = from;
    const key = `${page.number}/${member}`;
    if (!this.#members.has(key)) {
      const port: HostPort = {
        onmessage: null,
        postMessage: (message) => {
          if (message.needsToken) {
            // The token of the device's connection counts for its rooms.
            port.onmessage!({ data: { token: "" } });
          } else {
            const { device } = this.#host;
            const inner = isData(message) ? message : this.#translate(message);
            page.port.postMessage({ member, device, inner });
          }
        },
      };
      this.#members.set(key, { tab: this.#host.add(port), page, canRefresh });
    }
    return this.#members.get(key)!.tab.port.onmessage!({ data });
  }

  /** Puts in what only the device's connection knows. */
  #translate(message: ToTab): ToTab {
    const { status, alone, inner } = message;
    const { credentials, status: own } = this.#outer.connection;
    this.#admitted ||= status?.state == "online";
    return {
      ...message,
      inner: inner && this.#translate(inner), // for a contender
      alone: alone && credentials,
      status:
        status?.state == "closed" && this.#suspended
          ? { ...status, code: own.code }
          : status,
    };
  }

  #left(tab: HostTab): void {
    this.#members.forEach((member, key) => {
      if (member.tab == tab) {
        this.#members.delete(key);
      }
    });
    if (this.#host.isOver) {
      this.#ended();
    }
  }

  /** A tab with a lock is left to host/dead-tabs.ts: its goodbye may still arrive. */
  dropOrphans(): void {
    for (const { tab, page } of [...this.#members.values()]) {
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
    const { status, state, welcome } = this.#outer.connection;
    if (!socket || socket.number || socket.isOver) {
      return;
    }
    this.#suspended = status.state == "closed";
    if (this.#suspended || status.state == "offline") {
      socket.end(this.#suspended ? CLOSE_FINAL : 0, status.reason);
    } else if (state != "online") {
      return;
    } else if (status.user != this.#user) {
      socket.end(CLOSE_FINAL, OTHER_USER);
    } else if ((welcome!.features ?? 0) & FEATURE_ROOMS) {
      socket.open(++sockets);
    } else {
      // During an upgrade, the next relay may have rooms again.
      socket.end(this.#admitted ? 0 : CLOSE_FINAL, TOO_OLD);
    }
  }

  /** The user may have got the right since the last token, so it asks for one. */
  receive(frame: RoomFrame): void {
    const socket = this.socket!;
    const asker =
      frame.closed == CLOSE_FORBIDDEN &&
      !this.#admitted &&
      [...this.#members.values()].find(({ canRefresh }) => canRefresh);
    if (asker) {
      this.#members.forEach((one) => (one.canRefresh = false));
      this.#outer.tokenSource = asker.page;
      void this.#outer.connection.renewal.refresh().then((isNew) => {
        if (socket.isOver) {
          return;
        }
        if (isNew) {
          socket.retry(++sockets);
        } else {
          socket.take(frame);
        }
      });
    } else {
      socket.take(frame);
    }
  }

  /** The device's connection has ended. */
  disconnect(reason: string): void {
    if (!this.#members.size) {
      this.stop(); // its tabs are frozen, and make a new one
    } else if (this.socket?.number) {
      this.socket.end(0, reason);
    }
  }

  /** The device's status has changed. */
  follow(): void {
    const { state } = this.#outer.connection.status;
    const [member] = this.#members.values();
    if (this.#suspended) {
      if (state == "online") {
        this.#suspended = false;
        this.#host.postToAll({ rollCall: true });
      }
    } else if (!this.socket?.isOver) {
      this.#answer();
    } else if (state == "online" || state == "closed") {
      member?.tab.port.onmessage!({ data: { wake: true } }); // ends its pause
    }
  }
}

export class Memberships {
  readonly #outer: Host;
  /** By user and room. */
  readonly #all = new Map<string, Membership>();

  constructor(outer: Host) {
    this.#outer = outer;
  }

  stop(): void {
    this.#all.forEach((one) => one.stop());
  }

  /** A page has left the device's host. */
  dropOrphans(): void {
    this.#all.forEach((one) => one.dropOrphans());
  }

  /** Returns true for a goodbye that couldn't be sent. */
  fromTab(page: HostTab, { member, inner }: ToHost): boolean | void {
    const { user, name } = member!;
    const key = `${user}/${name}`;
    // The lock of a closed page may overtake the goodbyes of its tabs in rooms.
    if (
      !this.#outer.tabs.has(page.number) &&
      !((inner!.inner ?? inner!).bye && this.#all.has(key))
    ) {
      return;
    }
    if (!this.#all.has(key)) {
      const made: Membership = new Membership(this.#outer, member!, () => {
        // It ends again if a closed tab's lock is freed late, and may have a successor.
        if (this.#all.get(key) == made) {
          this.#all.delete(key);
        }
      });
      this.#all.set(key, made);
    }
    return this.#all.get(key)!.fromTab(page, member!, inner!);
  }

  receive(frame: RoomFrame): void {
    // After a leave, frames for its number may still be under way.
    for (const one of this.#all.values()) {
      if (one.socket?.number == frame.number) {
        one.receive(frame);
      }
    }
  }

  /** Sees each message that the device's host posts to all its tabs. */
  follow({ rollCall, status }: ToTab): void {
    const all = this.#all;
    if (rollCall || (status && status.state != "online")) {
      all.forEach((one) => one.disconnect(status?.reason || MOVES));
    }
    if (status) {
      // Later, so that each page has its own status before that of its rooms.
      queueMicrotask(() => all.forEach((one) => one.follow()));
    }
  }
}
