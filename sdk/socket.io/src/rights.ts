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
import type { Scope, Term } from "./types.js";

/** By enum Level, less one. */
export const SCOPES: Scope[] = ["device", "user"];
/* The page's own tab. Higher numbers contend for slots, or say goodbye for an
 * earlier page. */
const TAB = 1;
/* For a late timer; the page stops as much earlier. */
const LEEWAY_MS = 100;
/* An echo that is forgotten only shortens a right. */
const ECHOES_MAX = 64;

class Right {
  epoch = 0;
  until = 0;
  /** Pings prolong it. */
  renews = false;
  /** The page has no work for this scope, so the baton may move at any time. */
  idle = false;
  /** Until `id` is answered, grants of that epoch, or all, are outdated. */
  given?: { id: number; epoch?: number };

  end(): void {
    this.epoch = this.until = 0;
    this.renews = false;
  }
}

export class Rights {
  readonly #clock: () => number;
  readonly #of = { device: new Right(), user: new Right() };
  #device = "";
  #observer = false;
  #session = 0;
  #secret?: string;
  /** For good: a page that returns opens another tunnel. */
  #left = false;
  /** Rights start here: the relay has heard the tab no earlier. */
  #heard: number;
  /** When the tab first asked for its next session. */
  #opened?: number;
  /** The highest id of the page's frames. */
  #lastId = 0;
  #echoes = 0;
  #uncounted: { n: number; at: number }[] = [];

  constructor(clock: () => number) {
    this.#clock = clock;
    this.#heard = clock();
  }

  term(scope: Scope): Term | undefined {
    const { epoch, until } = this.#of[scope];
    const right = until - LEEWAY_MS - this.#clock();
    return epoch && right > 0
      ? { epoch, device: this.#device, right }
      : undefined;
  }

  #each(act: (right: Right, scope: Scope) => void): void {
    SCOPES.forEach((scope) => act(this.#of[scope], scope));
  }

  #rightIn(message: Message): Right | undefined {
    return this.#of[SCOPES[message.number(F.ABOUT.level) - 1]];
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
      this.#echo(echo);
    }
    frame.messages(F.TAB_FRAME.open).forEach((open) => this.#open(open));
    own(frame, F.TAB_FRAME.update, (update) => this.#update(update));
    own(frame, F.TAB_FRAME.yielded, (yielded) => this.#give(yielded, id));
    own(frame, F.TAB_FRAME.resign, (resign) => {
      // With a named successor, the tab leads until the relay asks it to yield.
      if (!resign.text(F.RESIGN.toDevice)) {
        this.#give(resign, id);
      }
    });
    own(frame, F.TAB_FRAME.leave, () => (this.#left = true));
    this.#each((right) => this.#rests(right) && right.end());
  }

  /** 0: an answer with the frame's id could belong to an earlier frame. */
  #newId(frame: Message): number {
    const id = frame.number(F.TAB_FRAME.id);
    return id > this.#lastId ? (this.#lastId = id) : 0;
  }

  #rests(right: Right): boolean {
    return right.idle || this.#observer || this.#left;
  }

  #echo(echo: Message): void {
    this.#echoes++;
    if (echo.numbers(F.ECHO.tabs).includes(TAB)) {
      this.#uncounted.push({ n: this.#echoes, at: this.#clock() });
      this.#uncounted = this.#uncounted.slice(-ECHOES_MAX);
    }
  }

  #open(open: Message): void {
    const secret = open.text(F.OPEN.secret);
    const slot = open.text(F.OPEN.slot);
    if (!isOwn(open)) {
      // With its secret, the tab would move to that number, and resign unseen.
      if (!slot && secret === this.#secret) {
        throw new RangeError("a page's own tab can't change its number");
      }
      return;
    }
    if (slot) {
      throw new RangeError("a page's own tab can't contend for a slot");
    }
    if (secret !== (this.#secret ??= secret)) {
      throw new RangeError("a page's own tab can't change its secret");
    }
    this.#session ||= open.long(F.OPEN.session);
    this.#opened ??= this.#clock();
    this.#observer = !!(
      open.number(F.OPEN.observer) || open.number(F.OPEN.idle)
    );
    this.#each((right, scope) => {
      right.renews = false;
      right.idle = !!open.number(F.OPEN[scope]);
    });
  }

  #update(update: Message): void {
    if (update.number(F.UPDATE.setObserver)) {
      this.#observer = !!update.number(F.UPDATE.observer);
    }
    if (update.number(F.UPDATE.setIdle)) {
      this.#each((one, scope) => (one.idle = !!update.number(F.UPDATE[scope])));
    }
  }

  #give(message: Message, id: number): void {
    const right = this.#rightIn(message);
    if (right) {
      right.end();
      const epoch = right.given ? undefined : message.long(F.ABOUT.epoch);
      right.given = { id, epoch };
    }
    if (right == this.#of.device) {
      this.#of.user.end();
      this.#of.user.given = { id };
    }
  }

  // --- from the relay ---

  fromRelay(frame: Message): void {
    const re = frame.number(F.RELAY_FRAME.re);
    const ping = frame.message(F.RELAY_FRAME.ping);
    this.#device ||=
      frame.message(F.RELAY_FRAME.welcome)?.text(F.WELCOME.device) ?? "";
    this.#each((right) => {
      if (re && re == right.given?.id) {
        right.given = undefined;
      }
    });
    if (ping) {
      const until = this.#count(ping, F.PING);
      this.#each((right) => {
        if (right.renews) {
          right.until = Math.max(right.until, until);
        }
      });
    }
    own(frame, F.RELAY_FRAME.state, (state) => this.#state(state));
    own(frame, F.RELAY_FRAME.grant, (grant) => this.#grant(grant));
    own(frame, F.RELAY_FRAME.revoke, (revoke) => this.#revoke(revoke));
  }

  /** Returns the end of the right in a ping or grant. */
  #count(message: Message, fields: typeof F.PING): number {
    const counted = message.number(fields.echoes);
    while (this.#uncounted.length && this.#uncounted[0].n <= counted) {
      this.#heard = Math.max(this.#heard, this.#uncounted.shift()!.at);
    }
    return this.#heard + message.number(fields.right);
  }

  #state(state: Message): void {
    const session = state.long(F.STATE.session);
    const same = session == this.#session;
    if (!same) {
      this.#session = session;
      this.#heard = Math.max(this.#heard, this.#opened ?? 0);
      this.#opened = undefined;
    }
    if (!same || !session) {
      this.#each((right) => right.end());
    }
  }

  #grant(grant: Message): void {
    const right = this.#rightIn(grant);
    const epoch = grant.long(F.ABOUT.epoch);
    const until = this.#count(grant, F.GRANT);
    if (!right || (right.given && (right.given.epoch ?? epoch) == epoch)) {
      return;
    }
    if (this.#rests(right) || grant.number(F.GRANT.idle)) {
      right.end();
    } else {
      right.until = Math.max(until, epoch == right.epoch ? right.until : 0);
      right.epoch = epoch;
      right.renews = true;
    }
  }

  #revoke(revoke: Message): void {
    const right = this.#rightIn(revoke);
    if (right?.epoch == revoke.long(F.ABOUT.epoch)) {
      const deadline = this.#clock() + revoke.number(F.REVOKE.deadline);
      right.until = Math.min(right.until, deadline);
      right.renews = false;
    }
  }
}

const isOwn = (message: Message): boolean => message.number(F.ABOUT.tab) == TAB;

/** Calls `act` if the frame has that field, and it's about the page's tab. */
function own(frame: Message, field: number, act: (message: Message) => void) {
  frame.messages(field).filter(isOwn).forEach(act);
}
