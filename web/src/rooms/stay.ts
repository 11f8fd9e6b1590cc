/* A page's time in one room, from join() until it leaves or is refused: the
 * room's Tab, and its end. */
import type { HostStatus, ToTab } from "../host/talk.js";
import { dropData } from "../storage/account.js";
import { eraseRooms } from "../storage/erase.js";
import type { Link, Receive } from "../tab/link.js";
import type { Core, Unsent } from "../tab/part.js";
import { CLOSED } from "../tab/requests.js";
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
  TOKEN_REFUSED,
  UNAVAILABLE,
  UNSUPPORTED,
} from "../wire/wire.js";
import { TOO_OLD } from "./memberships.js";
import { scopeOf, unnamedDevice } from "./names.js";
import { roomOf } from "./room.js";

const LEFT = "this tab has left the room: call join() again";
const SIGNED_OUT = "the user has signed out";
const NO_HOST =
  "the host of the device's connection doesn't answer: it lacks rooms.js, or has an older library until all tabs are reloaded";
/* After these, the user may not read the room any more. */
const ERASING = [CLOSE_FORBIDDEN, CLOSE_FORGOTTEN, CLOSE_REMOVED];

type Why = Pick<HostStatus, "code" | "reason">;

/** The functions of its page that a Stay uses. */
export interface Page {
  readonly core: Core;
  readonly stays: Map<string, Stay>;
  link(name: string, user: string, hear: (message: ToTab) => void): Link;
}

export class Stay {
  readonly name: string;
  /** "namespace/user". Offline, it's the last user that fits the token. */
  readonly user: string;
  readonly tab: Tab;
  readonly joined: Promise<Room>;
  /** Calls of send() that haven't ended. */
  sending = 0;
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
    const { options, linkOptions } = core;
    this.#page = page;
    this.name = name;
    this.user = user;
    // Not by an import, which would be a copy.
    const tab = (this.tab = new (core.constructor as typeof Tab)(
      {
        ...options,
        ...own,
        scope: scopeOf(options.scope, user, name),
        token: undefined,
        signal: undefined,
        features: [],
      },
      {
        ...linkOptions,
        tab: core.tab,
        room: name,
        page: core,
        connect: (_, receive) => {
          this.#receive = receive;
          return page.link(name, user, (message) => this.#hear(message));
        },
      },
    ));
    const { failure, kept } = tab.tools;
    tab.tools.failure = (status, message) =>
      this.explain(failure(status, message));
    tab.device = unnamedDevice(user);
    tab.cursor = kept(`${tab.home}/cursor/`);
    tab.failed = (error) =>
      void (tab.emit("error", () => error) || core.failed(error));
    // The relay may also refuse the tab's session for good.
    tab.on("host", () => {
      const { state, code, reason } = tab.status;
      if (state == "closed" && code != TOKEN_REFUSED) {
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

  #hear({ member, device, inner }: ToTab): void {
    const { status } = inner!;
    this.#answered ||= !!member;
    // A new host hasn't learned the name yet.
    if (device && device != unnamedDevice(this.user)) {
      this.tab.device = device;
    }
    if (status?.state == "closed" && status.code != TOKEN_REFUSED) {
      this.#refused(status);
    } else {
      this.#receive(inner!);
    }
  }

  /** Replaces the advice to call connect() by the reason of the room's end. */
  explain<T>(error: T): T {
    const own = error as BatonError;
    if (this.error && own.status) {
      const { message, status } = this.error;
      own.message = own.message.replace(CLOSED, () => message);
      own.status = own.message == message ? status : own.status;
    }
    return error;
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
      this.end(why, NOT_ALLOWED, { user: user ?? this.tab.status.user });
    }
  }

  #erase(why: Why): void {
    const { tab } = this;
    // To its parts, the group is forgotten: they refuse and drop what waits.
    this.end(why, NOT_ALLOWED, { code: CLOSE_FORGOTTEN });
    dropData(tab, { writes: [], messages: 0 });
    this.#erased = eraseRooms((home) => home == tab.home).catch((error) =>
      tab.failed(error),
    );
  }

  signOut(unsent: Unsent): void {
    unsent.messages += this.sending;
    dropData(this.tab, unsent);
    this.end({ code: 0, reason: SIGNED_OUT }, UNAVAILABLE);
  }

  async leave(): Promise<void> {
    const end = () => this.end({ code: 0, reason: LEFT }, UNAVAILABLE);
    this.leaving ??= this.tab.cipher?.finish().then(end);
    return this.leaving ?? end();
  }

  /** `status`: of later calls. `inside`: the Tab's status differs in that. */
  end(
    { code, reason }: Why,
    status = NOT_ALLOWED,
    inside: Partial<HostStatus> = {},
  ): void {
    const { tab } = this;
    if (this.error) {
      return;
    }
    const error = this.#page.core.tools.failure(status, reason);
    this.error = Object.assign(error, { code, reason });
    this.#page.stays.delete(this.name);
    const last = { ...tab.status, code, reason, ...inside };
    const tell = () => {
      tab.status = { ...last, state: "closed" };
      tab.emit("status", () => tab.debug.snapshot().status);
    };
    // After a refusal, the parts decide by the status what becomes of writes.
    if (status == UNAVAILABLE) {
      void tab.close();
      tell();
    } else {
      tell();
      void tab.close();
    }
  }
}
