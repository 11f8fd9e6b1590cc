/* Follows the frames of one tunnel, and counts the page's right to lead as the
 * page does (docs/reference/relay-protocol.md), but on the server's clock.
 *
 *    page ---- echo ---*-------------------------- may lead until --|
 *    server             \--*  counted from here ---- believes until ---|
 *    relay                  \--*  and here ------------- waits until -----|
 *
 * A frame that lets a successor begin comes here before it goes to the relay.
 * So the belief ends first, also if the relay falls silent. A modified page must
 * not get such a frame past us: pings would prolong the belief for ever. */
import * as F from "./fields.js";
import type { Message } from "./message.js";
import { SCOPES, TabRights } from "./tab-rights.js";
import type { Address, Role, Scope, Term } from "./types.js";

/* The page's own tab. Higher numbers contend for slots, or say goodbye for an
 * earlier page. */
const TAB = 1;
/* A role is this slot of the pool with its name. */
const ROLE_SLOT = "/0";
/* A relay takes so many on one connection. */
const CONTENDERS_MAX = 256;
/* A page opens its tabs nearly in the order of their numbers. */
const USED_MAX = 2 * CONTENDERS_MAX;

interface Contender {
  rights: TabRights;
  role: string;
  /** It only announces the holder of a device's role. */
  perDevice: boolean;
  slot: string;
  secret: string;
}

export class Rights {
  readonly #clock: () => number;
  readonly #connected: number;
  readonly #own: TabRights;
  /** Only those for roles, by their tabs' numbers. */
  readonly #contenders = new Map<number, Contender>();
  /** Tabs' numbers. All up to `#usedUpTo` count as used, too. */
  readonly #used = new Set<number>();
  #usedUpTo = TAB;
  #device = "";
  #secret?: string;
  /** The highest id of the page's frames. */
  #lastId = 0;
  #echoes = 0;

  constructor(clock: () => number) {
    this.#clock = clock;
    this.#connected = clock();
    this.#own = new TabRights(clock, this.#connected);
  }

  term(scope: Scope | Role): Term | undefined {
    if (typeof scope == "string") {
      return this.#own.term(scope, this.#device);
    }
    const name = scope.role.normalize();
    return this.held().find(
      ({ role, device }) => role == name && device == undefined,
    )?.term;
  }

  /** All present terms, each with the address of its holder. */
  held(): (Address & { term: Term })[] {
    const device = this.#device;
    const all = [
      ...SCOPES.map((scope) => ({
        device: scope == "device" ? device : undefined,
        term: this.#own.term(scope, device),
      })),
      ...[...this.#contenders.values()].map(({ rights, role, perDevice }) => ({
        role,
        device: perDevice ? device : undefined,
        term: rights.term("device", device), // the level of all slots
      })),
    ];
    return all.flatMap(({ term, ...to }) => (term ? { ...to, term } : []));
  }

  #tab(number: number): TabRights | undefined {
    return number == TAB ? this.#own : this.#contenders.get(number)?.rights;
  }

  /** Calls `act` if the frame has that field, and it's about a followed tab. */
  #about(
    frame: Message,
    field: number,
    act: (tab: TabRights, message: Message) => void,
  ): void {
    for (const message of frame.messages(field)) {
      const tab = this.#tab(message.number(F.ABOUT.tab));
      if (tab) {
        act(tab, message);
      }
    }
  }

  // --- from the page ---

  /** Throws a RangeError for a frame that the library doesn't send. */
  fromPage(frame: Message): void {
    // A relay would merge them, or take the last one.
    if (frame.fields.filter((n) => n > F.TAB_FRAME.correlation).length > 1) {
      throw new RangeError("the frame has several operations");
    }
    const hello = frame.message(F.TAB_FRAME.hello);
    const echo = frame.message(F.TAB_FRAME.echo);
    const id = this.#newId(frame);
    hello?.messages(F.HELLO.tabs).forEach((open) => this.#open(open));
    if (echo) {
      this.#echoes++;
      for (const number of new Set(echo.numbers(F.ECHO.tabs))) {
        this.#tab(number)?.echo(this.#echoes);
      }
    }
    frame.messages(F.TAB_FRAME.open).forEach((open) => this.#open(open));
    this.#about(frame, F.TAB_FRAME.update, (tab, said) => tab.update(said));
    this.#about(frame, F.TAB_FRAME.yielded, (tab, said) => tab.give(said, id));
    this.#about(frame, F.TAB_FRAME.resign, (tab, resign) => {
      // With a named successor, the tab leads until the relay asks it to yield.
      if (!resign.text(F.RESIGN.toDevice)) {
        tab.give(resign, id);
      }
    });
    this.#about(frame, F.TAB_FRAME.leave, (tab, leave) => {
      tab.leave();
      this.#contenders.delete(leave.number(F.ABOUT.tab));
    });
  }

  /** 0: an answer with the frame's id could belong to an earlier frame. */
  #newId(frame: Message): number {
    const id = frame.number(F.TAB_FRAME.id);
    return id > this.#lastId ? (this.#lastId = id) : 0;
  }

  #open(open: Message): void {
    const number = open.number(F.ABOUT.tab);
    const secret = open.text(F.OPEN.secret);
    const slot = open.text(F.OPEN.slot);
    if (number != TAB) {
      // With its secret, the tab would move to that number, and resign unseen.
      if (!slot && secret === this.#secret) {
        throw new RangeError("a page's own tab can't change its number");
      }
      const perDevice = !!open.number(F.OPEN.perDevice);
      this.#follow(number, { slot, secret, perDevice });
    } else if (slot) {
      throw new RangeError("a page's own tab can't contend for a slot");
    } else if (secret !== (this.#secret ??= secret)) {
      throw new RangeError("a page's own tab can't change its secret");
    }
    this.#tab(number)?.open(open);
  }

  /**
   * A grant names only a tab's number. So we believe a contender only while it
   * keeps a number that no other tab has had.
   */
  #follow(number: number, opened: Omit<Contender, "rights" | "role">): void {
    const { slot, secret, perDevice } = opened;
    for (const [known, one] of this.#contenders) {
      const isSame =
        one.secret == secret && one.slot == slot && one.perDevice == perDevice;
      if (known == number ? !isSame : one.secret == secret) {
        this.#contenders.delete(known);
      }
    }
    if (
      this.#use(number) &&
      slot.endsWith(ROLE_SLOT) &&
      this.#contenders.size < CONTENDERS_MAX
    ) {
      const role = slot.slice(0, -ROLE_SLOT.length).normalize();
      const rights = new TabRights(this.#clock, this.#connected);
      this.#contenders.set(number, { ...opened, role, rights });
    }
  }

  /** True at the number's first use. */
  #use(number: number): boolean {
    const isNew = number > this.#usedUpTo && !this.#used.has(number);
    if (isNew && this.#used.add(number).size > USED_MAX) {
      const [oldest] = this.#used;
      this.#used.delete(oldest);
      this.#usedUpTo = Math.max(this.#usedUpTo, oldest);
    }
    return isNew;
  }

  // --- from the relay ---

  fromRelay(frame: Message): void {
    const re = frame.number(F.RELAY_FRAME.re);
    const ping = frame.message(F.RELAY_FRAME.ping);
    this.#device ||=
      frame.message(F.RELAY_FRAME.welcome)?.text(F.WELCOME.device) ?? "";
    for (const number of [TAB, ...this.#contenders.keys()]) {
      const tab = this.#tab(number)!;
      if (re) {
        tab.answered(re);
      }
      if (ping) {
        tab.ping(ping);
      }
    }
    this.#about(frame, F.RELAY_FRAME.state, (tab, said) => tab.state(said));
    this.#about(frame, F.RELAY_FRAME.grant, (tab, said) => tab.grant(said));
    this.#about(frame, F.RELAY_FRAME.revoke, (tab, said) => tab.revoke(said));
  }
}
