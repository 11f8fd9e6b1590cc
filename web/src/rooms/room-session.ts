/* A page's time in one room, from join() until it leaves or is refused: the
 * room's Tab, and its end. */
import type { HostStatus, ToTab } from "../host/protocol.js";
import { failure } from "../errors.js";
import { eraseRoom } from "../storage/erase.js";
import type { Link, Receive } from "../tab/link.js";
import type { Core, Unsent } from "../tab/core.js";
import type { Tab } from "../tab/tab.js";
import type { BatonError, Room, RoomOptions } from "../types.js";
import {
  CLOSE_FORBIDDEN,
  CLOSE_FORGOTTEN,
  CLOSE_REMOVED,
  CLOSE_ROOMS,
  INVALID,
  LIMIT,
  NOT_ALLOWED,
  CLOSE_TOKEN,
  UNAVAILABLE,
  UNSUPPORTED,
} from "../wire/wire.js";
import { TOO_OLD } from "./memberships.js";
import { scopeOf, unnamedDevice } from "./names.js";
import { roomOf } from "./room.js";

const LEFT = "this tab has left the room: call join() again";
const SIGNED_OUT = "the user has signed out";
const NO_HOST = "the host of the device's connection doesn't answer";
/* After these, the user may not read the room any more. */
const ERASING = [CLOSE_FORBIDDEN, CLOSE_FORGOTTEN, CLOSE_REMOVED];

type Why = Pick<HostStatus, "code" | "reason">;

/** The functions of its page that a RoomSession uses. */
export interface Page {
  readonly core: Core;
  readonly sessions: Map<string, RoomSession>;
  link(name: string, user: string, receive: (message: ToTab) => void): Link;
}

export class RoomSession {
  readonly name: string;
  /** "namespace/user". Offline, it's the last user that fits the token. */
  readonly user: string;
  readonly tab: Tab;
  readonly joined: Promise<Room>;
  /** Set while leave() waits for the last encryptions. */
  leaving?: Promise<void>;
  /** Set at the end. */
  error?: BatonError & Why;
  readonly #page: Page;
  #receive!: Receive;
  #answered = false; // by a host
  #erased?: Promise<unknown>;

  constructor(page: Page, name: string, user: string, own: RoomOptions) {
    const { core } = page;
    const { options } = core;
    this.#page = page;
    this.name = name;
    this.user = user;
    const tab = (this.tab = core.newTab(
      {
        ...options,
        ...own,
        scope: scopeOf(options.scope, user, name),
        token: undefined,
        signal: undefined,
        features: [],
      },
      {
        room: name,
        connect: (_, receive) => {
          this.#receive = receive;
          return page.link(name, user, (message) => this.#fromHost(message));
        },
      },
    ));
    tab.device = unnamedDevice(user);
    // The relay may also refuse the tab's session for good.
    tab.events.add("host", () => {
      const { state, code, reason } = tab.status;
      if (state == "closed" && code != CLOSE_TOKEN) {
        this.end({ code, reason });
      }
    });
    this.joined = this.#start();
  }

  async #start(): Promise<Room> {
    const { tab } = this;
    await tab.start().catch(({ code = 0, message, status }: BatonError) => {
      this.end(
        { code, reason: message },
        status == "INVALID" ? INVALID : NOT_ALLOWED,
      );
    });
    if (this.error) {
      await this.#erased; // else the next join() might lose what it stores
      throw this.error;
    }
    if (!this.#answered) {
      const status = { ...tab.status, reason: NO_HOST };
      this.#receive({ status: { ...status, state: "offline" } });
    }
    return roomOf(this);
  }

  #fromHost({ member, device, inner }: ToTab): void {
    const { status } = inner!;
    this.#answered ||= !!member;
    // A new host hasn't learned the name yet.
    if (
      device &&
      device != this.tab.device &&
      device != unnamedDevice(this.user)
    ) {
      this.tab.device = device;
    }
    if (status?.state == "closed" && status.code != CLOSE_TOKEN) {
      this.#refused(status);
    } else {
      this.#receive(inner!);
    }
  }

  // --- the end ---

  #refused(why: Why): void {
    if (ERASING.includes(why.code)) {
      this.#erase(why);
    } else if (why.code == CLOSE_ROOMS) {
      this.end(why, LIMIT);
    } else {
      this.end(why, why.reason == TOO_OLD ? UNSUPPORTED : NOT_ALLOWED);
    }
  }

  /** `user`: the page has turned out to be this other user's. */
  endWithClient(why: Why, user?: string): void {
    if (why.code == CLOSE_FORGOTTEN) {
      this.#erase(why);
    } else {
      this.end(why, NOT_ALLOWED, user);
    }
  }

  #erase(why: Why): void {
    const { tab } = this;
    const refusal = { status: NOT_ALLOWED, message: why.reason };
    tab.dropData(refusal);
    this.end(why);
    this.#erased = eraseRoom(tab.store)
      .then(({ writes, messages }) => {
        // The writes of this page have left storage, and their calls report them.
        const n = messages + writes.length;
        if (n) {
          const text = `${n} stored writes or messages for "${this.name}" are dropped: ${why.reason}`;
          throw failure(NOT_ALLOWED, text);
        }
      })
      .catch((error) => tab.failed(error));
  }

  signOut(unsent: Unsent): void {
    this.tab.dropData({ status: UNAVAILABLE, message: SIGNED_OUT }, unsent);
    this.end({ code: 0, reason: SIGNED_OUT }, UNAVAILABLE);
  }

  async leave(): Promise<void> {
    const end = () => this.end({ code: 0, reason: LEFT }, UNAVAILABLE);
    this.leaving ??= this.tab.cipher?.finish().then(end);
    return this.leaving ?? end();
  }

  /** `status`: of later calls. `user`: of the Tab's last status. */
  end(
    { code, reason }: Why,
    status = NOT_ALLOWED,
    user = this.tab.status.user,
  ): void {
    const { tab } = this;
    if (this.error) {
      return;
    }
    const error = failure(status, reason);
    this.error = Object.assign(error, { code, reason });
    this.#page.sessions.delete(this.name);
    const last: HostStatus = {
      ...tab.status,
      state: "closed",
      code,
      reason,
      user,
    };
    tab.whyClosed = { status, message: reason };
    // After a refusal, the status decides what becomes of the writes.
    if (status == UNAVAILABLE) {
      tab.closeNow();
      tab.setStatus(last);
    } else {
      tab.setStatus(last);
      tab.closeNow();
    }
  }
}
