/* The tabs that share a device's connection, in a SharedWorker or in a tab.
 *
 * A host decides nothing about leading. Only a tab whose own JavaScript
 * responds counts as alive: a frozen tab isn't in the next hello. */
import { Connection, type Carried } from "./connection.js";
import { Echoes } from "./echoes.js";
import type { Ghosts } from "./ghosts.js";
import { merge, type Group } from "./group.js";
import * as limits from "./limits.js";
import type { Nearby } from "./nearby.js";
import { answer, Outbox } from "./outbox.js";
import type { Rooms } from "./scout.js";
import type { HostPort, HostTab, Kin, ToHost, ToTab } from "./talk.js";
import type { WebSocketClass } from "../types.js";
import {
  AWAY,
  CLOSE_FORGOTTEN,
  KNOWN_FEATURES,
  NOT_ALLOWED,
  TO_DEVICE,
  type Cursor,
  type Delivery,
  type Kept,
  type RelayFrame,
  type TabFrame,
  type TabLeave,
  type TabOpen,
  type View,
} from "../wire/wire.js";

export class Host implements Carried {
  /** In a room, the relay chooses it (rooms/memberships.ts). */
  declare device: string;
  readonly #connection: Connection;
  readonly #outbox: Outbox;
  readonly #echoes = new Echoes((echo) => this.#connection.send({ echo }));
  readonly #over = new AbortController();

  readonly #tabs = new Map<number, HostTab>();
  #numbers = 0;
  #teller?: HostTab; // was asked for a token
  /** Set until the part with the following three has loaded, or failed to. */
  #loading?: Promise<unknown>;
  #ghosts?: Ghosts;
  #rooms?: Rooms;
  /** Only if this host has every tab of the device. */
  #nearby?: Nearby;

  #group: Group = { devices: {} };
  #view: Cursor = { revision: 0 };
  /** A tab whose cursor is before this revision has missed kept messages. */
  #passed = 0;
  /** The relay's last place in the kept messages, for tabs that have none. */
  #place?: Kept;
  /** The last one that a tab has set; the group's view may show an older one. */
  #activity?: string;
  /** With the frames' ids, it orders our activities at all relays. */
  readonly #writer = Math.floor(Math.random() * 2 ** 53);

  constructor(
    urls: string[],
    device: string,
    socketClass: WebSocketClass,
    shared: boolean,
    at?: number,
  ) {
    this.device = device;
    this.#connection = new Connection(urls, socketClass, this, at);
    this.#outbox = new Outbox(this.#connection);
    // Now, because the relay that serves it is gone when it's needed.
    this.#loading = import("./scout.js")
      .then(({ equip }) => {
        [this.#ghosts, this.#rooms, this.#nearby] = equip(
          this,
          this.#tabs,
          this.#connection,
          shared,
          this.#over.signal,
        );
      })
      .catch(() => undefined)
      .then(() => (this.#loading = undefined));
  }

  add(port: HostPort): HostTab {
    const number = ++this.#numbers;
    const tab: HostTab = { port, number, session: 0, counted: 0, guests: {} };
    this.#tabs.set(number, tab);
    port.onmessage = ({ data }) => this.#hear(tab, data);
    // The refusal concerned other tabs' tokens: this tab tries again.
    const { status } = this.#connection;
    port.postMessage({
      status: status.state == "closed" ? undefined : status,
      // A new host knows no group yet, but the tab may still have the last one.
      group: this.#view.revision ? this.#group : undefined,
      kin: this.#ghosts?.kin(),
    });
    return tab;
  }

  get isOver(): boolean {
    return this.#over.signal.aborted;
  }

  /** Ends the connection; tabs have to find another host. */
  stop(): void {
    this.#over.abort(); // else its lock requests would block the next host's
    this.#tabs.clear();
    this.#connection.stop();
  }

  // --- tabs ---

  /** The tabs of pages, without contenders for slots and without ghosts. */
  get #pages(): HostTab[] {
    return [...this.#tabs.values()].filter((tab) => !tab.slot && !tab.will);
  }

  /** Returns true for a goodbye that couldn't be sent. */
  #hear(tab: HostTab, message: ToHost): boolean | void {
    const { open, lock, echo, ask, token, failed, alarm, wake } = message;
    const { bye, kin, told, guest, inner, deposit } = message;
    if (message.member) {
      return this.#soon(() => this.#rooms?.hear(tab, message));
    }
    if (!this.#tabs.has(tab.number)) {
      return;
    }
    if (guest) {
      tab.guests[guest] ??= this.add({
        postMessage: (inner) => tab.port.postMessage({ guest, inner }),
        onmessage: null,
      });
      const unsent = this.#hear(tab.guests[guest], inner!);
      if (inner!.bye) {
        delete tab.guests[guest];
      }
      return unsent;
    }
    if (lock != undefined && lock != tab.lock) {
      tab.lock = lock;
      if (lock) {
        this.#soon(() => this.#ghosts?.watch(tab, lock, this.#over.signal));
      } else {
        tab.port.postMessage({ unlock: true });
      }
    }
    if (open) {
      this.#open(tab, open, message.cursor);
    }
    if (echo) {
      this.#echoes.answer(tab.number, echo, this.#tabs.size);
    }
    if (ask?.send) {
      // Else a message to a nearby tab could overtake one that took the relay.
      this.#soon(() => this.#ask(tab, ask));
    } else if (ask) {
      this.#ask(tab, ask);
    }
    if (token != undefined || failed) {
      this.#connection.token(message);
    }
    if (message.raw) {
      this.#connection.send({}, message.raw);
    }
    if (alarm) {
      clearTimeout(tab.alarm); // each alarm sets the next
      tab.alarm = setTimeout(() => tab.port.postMessage({}), alarm);
    }
    if (wake) {
      this.#connection.wake();
    }
    kin?.forEach((one) => this.#soon(() => this.#ghosts?.mourn(one)));
    if (told) {
      this.#pages.forEach((to) => to != tab && to.port.postMessage({ told }));
    }
    if (deposit) {
      tab.deposit = deposit;
      // With the device's last page, this host may end before the goodbye.
      this.#connection.send({ update: { ...deposit, tab: tab.number } });
      setTimeout(() => (tab.deposit = undefined), limits.WILL_MS);
      this.tell({ kin: this.#ghosts?.kin() });
    }
    return bye && this.leave(tab, bye, message.will);
  }

  #open(tab: HostTab, open: TabOpen, cursor?: Cursor): void {
    if (
      this.#connection.greeted &&
      !tab.open &&
      cursor &&
      cursor.revision < this.#passed
    ) {
      tab.port.postMessage({ gap: true });
    }
    if (!cursor && !open.slot) {
      cursor = this.#place;
      tab.port.postMessage({ frame: { kept: cursor } });
    }
    tab.open = { ...open, tab: tab.number };
    tab.slot = open.slot;
    tab.cursor = cursor;
    tab.ended = false;
    if (this.#connection.greeted) {
      this.#connection.send({ open: tab.open });
    } else {
      this.#connection.start();
    }
  }

  /** Returns true if the relay couldn't be told. */
  leave(tab: HostTab, leave: TabLeave = { frozen: false }, will?: Kin) {
    if (!this.#tabs.delete(tab.number)) {
      return false;
    }
    this.#outbox.forget(tab);
    const own = this.#group.devices[this.device];
    if (own && tab.session && !tab.slot) {
      own.tabs--; // offline, the relay can't report it
    }
    const unsent = !(
      tab.open &&
      this.#connection.send({ leave: { ...leave, tab: tab.number } })
    );
    if (unsent && will) {
      this.#soon(() => this.#ghosts?.mourn({ ...will, bye: leave }));
    }
    this.#soon(() => this.tell({ kin: this.#ghosts?.kin() ?? [] }));
    if (tab == this.#teller) {
      this.#connection.askAgain();
    }
    if (!this.#pages.length && !leave.frozen) {
      this.stop(); // the next tab may belong to another user
    }
    return unsent;
  }

  tell(message: ToTab): void {
    if (this.#rooms?.receive(message)) {
      return;
    }
    if (message.status?.code == CLOSE_FORGOTTEN) {
      this.#place = undefined;
    }
    const alone = !this.#pages[1] && this.#connection.ticket;
    this.#tabs.forEach((tab) => {
      if (message.roll) {
        tab.open = undefined;
      }
      tab.port.postMessage({ ...message, counted: tab.counted, alone });
    });
  }

  /** Calls `act` as soon as the scout's part has loaded, or failed to. */
  #soon<T>(act: () => T): T | void {
    return this.#loading ? void this.#loading.then(act) : act();
  }

  // --- requests ---

  #ask(tab: HostTab, ask: TabFrame): void {
    const { id = 0, send } = ask;
    const { status, greeted } = this.#connection;
    tab.flows ||= send?.first;
    const inOrder = tab.flows || send?.first != false;
    if (this.#outbox.refuses(tab, ask)) {
      return;
    }
    if (send && this.#nearby?.deliver(tab, send, this.#group)) {
      answer(tab, id, 0);
    } else if (
      inOrder &&
      greeted &&
      tab.open &&
      !tab.ended &&
      status.state == "online"
    ) {
      const kind = Object.keys(ask).find((key) => key != "id") as "send";
      const op = { ...ask[kind]!, tab: tab.number };
      // Without another tab, a message to the device isn't an error.
      const lenient =
        send?.target == TO_DEVICE &&
        (send.device || this.device) == this.device;
      this.#activity = ask.update?.activity ?? this.#activity;
      this.#outbox.add(tab, { id, [kind]: op }, lenient);
    } else {
      const closed = status.state == "closed";
      tab.flows = false;
      answer(tab, id, closed ? NOT_ALLOWED : AWAY, status.reason);
    }
  }

  // --- the connection ---

  /** The same tab gets a challenge for the token. */
  askToken(question: ToTab = { needs_token: true }): void {
    // A tab without a session may hang, or have crashed without a lock.
    const open = this.#pages.filter((tab) => tab.open);
    this.#teller = open.find((tab) => tab.session) ?? open[0];
    this.#teller?.port.postMessage(question);
  }

  greet(token: string, user: string): void {
    const tabs = [...this.#tabs.values()].flatMap(({ open }) => open ?? []);
    // The oldest cursor counts; the other tabs drop what they have seen.
    const [kept = { revision: 0 }] = this.#pages
      .flatMap(({ open, cursor }) => (open && cursor) ?? [])
      .sort((a, b) => a.revision - b.revision);
    this.#passed = kept.revision;
    this.#connection.send({
      hello: {
        ...this.#view,
        version: 1,
        features: KNOWN_FEATURES,
        token,
        device: this.device,
        tabs: tabs.splice(0, limits.HELLO_TABS),
        kept,
        user,
        writer: this.#writer,
      },
    });
    tabs.forEach((open) => this.#connection.send({ open }));
  }

  /** Not with the hello, which may turn out to be another user's. */
  #repeatActivity(): void {
    const activity =
      this.#activity ??
      (this.#group.devices[this.device]?.activity || undefined);
    const tab = this.#pages.find(({ open }) => open)?.number;
    if (activity != undefined && tab) {
      // The new relay doesn't know the activity. If the device has other
      // connections, one of them may have replaced the view's.
      const activity_seen = this.#activity == undefined && !this.#nearby;
      this.#connection.send({
        id: ++this.#connection.ids,
        update: { tab, set_activity: true, activity, activity_seen },
      });
    }
  }

  severed(): void {
    this.#outbox.lose();
    this.#echoes.reset();
    this.#tabs.forEach((tab) => {
      tab.counted = 0;
      tab.flows = false;
    });
  }

  receive(frame: RelayFrame, raw: Uint8Array): void {
    const { re, ping, state, offer, grant, revoke } = frame;
    const { view, delivery, kept } = frame;
    const { at, welcome } = this.#connection;
    const about = state ?? offer ?? grant ?? revoke;
    const tab = this.#tabs.get(about?.tab ?? 0);
    this.#count((ping ?? grant)?.echoes ?? 0);
    if (frame.welcome && !re) {
      this.#repeatActivity();
    }
    if (ping) {
      this.#echoes.ping(ping.seq);
      this.tell({ frame, kin: this.#ghosts?.kin(), at });
    }
    if (tab) {
      tab.session = state?.session ?? tab.session;
      tab.led ||= !!grant;
      if (state?.session == 0) {
        tab.ended = true;
        tab.flows = false; // its messages under way return, and go first
      }
      tab.port.postMessage({
        frame,
        counted: tab.counted,
        features: welcome?.features,
      });
    }
    if (frame.challenge) {
      this.askToken({ frame, ticket: this.#connection.ticket });
    }
    if (delivery) {
      this.#deliver(delivery);
    }
    if (kept) {
      this.#place = { ...kept, gap: false };
      this.#passed ||= kept.revision; // the hello had no cursor
      this.#pages.forEach((to) => to.open && to.port.postMessage({ frame }));
    }
    if (view) {
      this.#merge(view);
    }
    const known = Object.values(frame).some((body) => typeof body == "object");
    if (!this.#outbox.settle(frame, raw) && !known) {
      this.tell({ raw });
    }
  }

  /** The relay has counted so many echoes: those tabs may lead from now on. */
  #count(echoes: number): void {
    for (const { seq, tabs } of this.#echoes.count(echoes)) {
      for (const number of tabs) {
        const tab = this.#tabs.get(number);
        if (tab) {
          tab.counted = seq;
        }
      }
    }
  }

  /**
   * A kept message moves the cursor of each open tab. So it also goes to tabs
   * that the relay didn't know yet, unless it's for one by name.
   */
  #deliver(delivery: Delivery): void {
    const { revision, to_tab, tabs } = delivery;
    if (revision) {
      this.#passed = revision;
      this.#place = { ...this.#place, revision };
    }
    for (const { number, open, port } of this.#pages) {
      if (tabs.includes(number) || (open && revision && !to_tab)) {
        port.postMessage({ frame: { delivery } });
      } else if (open && revision) {
        port.postMessage({ frame: { kept: { revision } } });
      }
    }
  }

  #merge(view: View): void {
    const { whole, recovered, revision, stream } = view;
    const gap = whole && !recovered && this.#view.revision > 0;
    this.#group = merge(this.#group, view);
    if (revision) {
      this.#view = { stream, revision };
    }
    this.tell({ group: this.#group, gap });
  }
}
