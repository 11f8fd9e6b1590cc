/* baton.join(): a page's rooms.
 *
 * A room is a group like a user's, so a second Tab and a second Host serve it,
 * with all their promises. Their link and their socket pass through the first
 * pair:
 *
 *    page                               host
 *    Room (room.ts)
 *      Tab <- link (this file) ->       Host (memberships.ts)
 *               |                         | socket (socket.ts)
 *    the page's Tab <-------------->    the device's Host <---> relay */
import { identityOf } from "../crypt/identity.js";
import type { ToTab } from "../host/protocol.js";
import { errorFrom, failure } from "../errors.js";
import type { Link } from "../tab/link.js";
import type { Core } from "../tab/core.js";
import type { Room, RoomOptions } from "../types.js";
import {
  CLOSE_FORBIDDEN,
  INVALID,
  NOT_ALLOWED,
  CLOSE_TOKEN,
  UNAVAILABLE,
} from "../wire/wire.js";
import { OTHER_USER } from "./memberships.js";
import { RoomSession, type Page } from "./room-session.js";

/** Numbers the links, so that a new one gets no message for an earlier one. */
let links = 0;

export class Rooms implements Page {
  readonly core: Core;
  readonly sessions = new Map<string, RoomSession>();
  readonly #links = new Map<number, (message: ToTab) => void>();
  /** The links whose tabs hold a Web Lock. */
  readonly #locked = new Set<number>();
  /** Calls of join() that wait for the user. */
  readonly #waiting: (() => void)[] = [];
  #away = false;

  constructor(core: Core) {
    const { sessions } = this;
    this.core = core;
    core.events.add("host", (message) => this.receive(message));
    core.on("status", () => this.#follow());
    core.events.add("out", (unsent) =>
      sessions.forEach((session) => session.signOut(unsent)),
    );
    core.events.add("leave", (frozen) => {
      this.#away = true;
      sessions.forEach((session) => session.tab.depart(frozen));
    });
    core.closed.addEventListener("abort", () => this.#follow());
  }

  /** A tab in one of the rooms holds its Web Lock. */
  get needLock(): boolean {
    return this.#locked.size > 0;
  }

  link(name: string, user: string, receive: (message: ToTab) => void): Link {
    const { core } = this;
    const canRefresh = typeof core.options.token == "function";
    const member = { number: ++links, name, user, canRefresh };
    const { number } = member;
    this.#links.set(number, receive);
    queueMicrotask(() =>
      this.#links.get(number)?.({ inner: { rollCall: true } }),
    );
    return {
      get transport() {
        return core.transport;
      },
      post: (inner) => {
        if (inner.lock != undefined) {
          this.#locked[inner.lock ? "add" : "delete"](number);
        }
        // One check of the connection is enough, and the page's tab asks for it.
        return !inner.wake && core.post({ member, inner });
      },
      close: () => {
        this.#links.delete(number);
        this.#locked.delete(number);
      },
    };
  }

  receive(message: ToTab): void {
    const { member, rollCall, counted } = message;
    if (member) {
      this.#links.get(member)?.(message);
    } else if (rollCall && counted == undefined) {
      // A new host knows only the page's tab.
      this.#links.forEach((receive) => receive({ inner: { rollCall } }));
    }
    if (this.#away) {
      this.#away = false;
      this.sessions.forEach((session) => session.tab.wake());
    }
  }

  #follow(): void {
    const { closed, user, status } = this.core;
    this.#waiting.splice(0).forEach((go) => go());
    for (const session of [...this.sessions.values()]) {
      if (closed.aborted) {
        session.end(
          { code: 0, reason: this.core.whyClosed.message },
          UNAVAILABLE,
        );
      } else if (status.state == "closed" && status.code != CLOSE_TOKEN) {
        session.endWithClient(status);
      } else if (user && user != session.user) {
        session.endWithClient(
          { code: CLOSE_FORBIDDEN, reason: OTHER_USER },
          user,
        );
      }
    }
  }

  /** A room's stored data belong to one user. Throws if the client is closed. */
  #knownUser(): string | undefined {
    const { core } = this;
    const { state, reason, code } = core.status;
    if (state == "closed") {
      throw Object.assign(failure(NOT_ALLOWED, reason), { code });
    }
    if (core.closed.aborted) {
      throw errorFrom(core.whyClosed);
    }
    return core.user || core.store.loginsFor(core.claims)[0]?.user;
  }

  async join(name: string, options: RoomOptions): Promise<Room> {
    if (typeof name != "string" || !/^[^/]+$/.test(name)) {
      const text = `"${name}" isn't a name for join(): use text without "/"`;
      throw failure(INVALID, text);
    }
    const leaving = this.sessions.get(name)?.leaving;
    if (leaving) {
      await leaving;
    }
    await this.core.startup.identifying;
    let user: string | undefined;
    while (!(user = this.#knownUser())) {
      await new Promise<void>((go) => this.#waiting.push(go));
    }
    // Nothing is awaited from here on, so the session can't miss the client's end.
    const session =
      this.sessions.get(name) ?? new RoomSession(this, name, user, options);
    const keys = identityOf(session.tab.options);
    if ("encrypt" in options && identityOf(options) != keys) {
      const text = `this page is in "${name}" with other keys: leave() first`;
      throw failure(INVALID, text);
    }
    this.sessions.set(name, session);
    return session.joined;
  }
}
