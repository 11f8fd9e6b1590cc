/* A page's rooms, and their tabs' way to the host through the page's own tab. */
import { identityOf } from "../crypt/identity.js";
import type { ToTab } from "../host/talk.js";
import { recall } from "../storage/users.js";
import type { Link } from "../tab/link.js";
import type { Core } from "../tab/part.js";
import { CLOSED } from "../tab/requests.js";
import type { Room, RoomOptions } from "../types.js";
import {
  CLOSE_FORBIDDEN,
  INVALID,
  NOT_ALLOWED,
  TOKEN_REFUSED,
  UNAVAILABLE,
} from "../wire/wire.js";
import { OTHER_USER } from "./memberships.js";
import { Stay, type Page } from "./stay.js";

const pages = new WeakMap<Core, Rooms>();

/** Numbers the links, so that a new one gets no message for an earlier one. */
let links = 0;

class Rooms implements Page {
  readonly core: Core;
  readonly stays = new Map<string, Stay>();
  readonly #links = new Map<number, (message: ToTab) => void>();
  /** The links whose tabs hold a Web Lock. */
  readonly #locked = new Set<number>();
  /** Calls of join() that wait for the user. */
  readonly #waiting: (() => void)[] = [];
  #away = false;

  constructor(core: Core) {
    const { stays } = this;
    this.core = core;
    core.roomNeedsLock = () => this.#locked.size > 0;
    core.on("host", (message) => this.#hear(message));
    core.on("status", () => this.#follow());
    core.on("out", (unsent) => stays.forEach((stay) => stay.signOut(unsent)));
    core.on("leave", (frozen) => {
      this.#away = true;
      stays.forEach((stay) => stay.tab.depart(frozen));
    });
    core.closed.addEventListener("abort", () => this.#follow());
  }

  link(name: string, user: string, hear: (message: ToTab) => void): Link {
    const { core } = this;
    const member = { number: ++links, name, user };
    const { number } = member;
    this.#links.set(number, hear);
    queueMicrotask(() => this.#links.get(number)?.({ inner: { roll: true } }));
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

  #hear(message: ToTab): void {
    const { member, roll, counted } = message;
    if (member) {
      this.#links.get(member)?.(message);
    } else if (roll && counted == undefined) {
      // A new host knows only the page's tab.
      this.#links.forEach((hear) => hear({ inner: { roll } }));
    }
    if (this.#away) {
      this.#away = false;
      this.stays.forEach((stay) => stay.tab.tryToken());
    }
  }

  #follow(): void {
    const { closed, user, status } = this.core;
    this.#waiting.splice(0).forEach((go) => go());
    for (const stay of [...this.stays.values()]) {
      if (closed.aborted) {
        stay.end({ code: 0, reason: CLOSED }, UNAVAILABLE);
      } else if (status.state == "closed" && status.code != TOKEN_REFUSED) {
        stay.endWithClient(status);
      } else if (user && user != stay.user) {
        stay.endWithClient({ code: CLOSE_FORBIDDEN, reason: OTHER_USER }, user);
      }
    }
  }

  /** A room's stored data belong to one user, so join() must know which. */
  async #user(): Promise<string> {
    const { core } = this;
    for (;;) {
      const { state, reason, code } = core.status;
      const user = core.user || recall(core)?.user;
      if (state == "closed") {
        throw Object.assign(core.tools.failure(NOT_ALLOWED, reason), { code });
      }
      if (core.closed.aborted) {
        throw core.tools.failure(UNAVAILABLE, CLOSED);
      }
      if (user) {
        return user;
      }
      await new Promise<void>((go) => this.#waiting.push(go));
    }
  }

  async join(name: string, options: RoomOptions): Promise<Room> {
    const leaving = this.stays.get(name)?.leaving;
    if (leaving) {
      await leaving;
    }
    const user = await this.#user();
    const stay = this.stays.get(name) ?? new Stay(this, name, user, options);
    const keys = identityOf(stay.tab.options);
    if ("encrypt" in options && identityOf(options) != keys) {
      const text = `this page is in "${name}" with other keys: leave() first`;
      throw this.core.tools.failure(INVALID, text);
    }
    this.stays.set(name, stay);
    return stay.joined;
  }
}

export async function join(
  core: Core,
  name: string,
  options: RoomOptions = {},
): Promise<Room> {
  if (typeof name != "string" || !/^[^/]+$/.test(name)) {
    const text = `"${name}" isn't a name for join(): use text without "/"`;
    throw core.tools.failure(INVALID, text);
  }
  const rooms = pages.get(core) ?? new Rooms(core);
  pages.set(core, rooms);
  return rooms.join(name, options);
}
