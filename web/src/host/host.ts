/* The tabs that share a device's connection, in a SharedWorker or in a tab.
 *
 * A host decides nothing about leading. Only a tab whose own JavaScript
 * responds counts as alive: a frozen tab isn't in the next hello. */
import { randomId } from "../bytes.js";
import { Memberships } from "../rooms/memberships.js";
import type { WebSocketClass } from "../types.js";
import {
  CLOSE_FORGOTTEN,
  FEATURE_BACKEND,
  FEATURE_ROLES,
  INVALID,
  OK,
  TARGET_BACKEND,
  UNSUPPORTED,
  KNOWN_FEATURES,
  NOT_ALLOWED,
  NOT_FOUND,
  NOT_SENT,
  PRESENCE_OFFLINE,
  REFUSAL_NO_TAB,
  TARGET_DEVICE,
  type Cursor,
  type DeviceView,
  type RelayFrame,
  type TabLeave,
  type TabOpen,
  type TabState,
  type View,
} from "../wire/wire.js";
import { Activity } from "./activity.js";
import { Connection, type ConnectionOwner } from "./connection.js";
import { DeadTabs } from "./dead-tabs.js";
import { Deliveries } from "./deliveries.js";
import { Echoes } from "./echoes.js";
import { merge, type Group } from "./group.js";
import * as limits from "./limits.js";
import { LocalDelivery } from "./local-delivery.js";
import { answer, Outbox, type Request } from "./outbox.js";
import type {
  Ask,
  HostPort,
  HostTab,
  ToHost,
  ToTab,
  Will,
} from "./protocol.js";
import { WaitingOpens } from "./waiting-opens.js";

/** An older relay would ignore the role or the fence, and serve another scope. */
const needsRoles = ({ slot }: HostTab, { send, put, resign }: Ask): boolean =>
  !!(send?.role || (send ?? put)?.term_slot || (slot && resign?.to_device));

/** A new connection's relay can check a term only when its contender is back. */
const awaitsContender = ({ contenders }: HostTab, { send }: Ask): boolean =>
  !!send?.term_slot &&
  Object.values(contenders).some(
    ({ slot, open, isOpening, ended }) =>
      slot == send.term_slot && (!open || (isOpening && !ended)),
  );

export class Host implements ConnectionOwner {
  /** In a room, the relay chooses it (rooms/memberships.ts). */
  device: string;
  /** Other tabs of the device can join this host. */
  readonly shared: boolean;
  readonly connection: Connection;
  readonly tabs = new Map<number, HostTab>();
  readonly group: Group = { devices: {} };
  /** It gives the tokens, for as long as it has a session. */
  tokenSource?: HostTab;

  readonly #outbox: Outbox;
  readonly #waitingOpens: WaitingOpens;
  readonly #echoes = new Echoes((echo) => this.connection.send({ echo }));
  readonly #deliveries = new Deliveries(this);
  readonly #local = new LocalDelivery(this);
  readonly #activity = new Activity(this);
  readonly #deadTabs = new DeadTabs(this);
  readonly #rooms = new Memberships(this);
  readonly #over = new AbortController();
  readonly #pages = new Set<HostTab>();
  #numbers = 0;
  #view: Cursor = { revision: 0 };
  /** With the frames' ids, it orders our activities at all relays. */
  readonly #writer = randomId();

  constructor(
    urls: string[],
    device: string,
    socketClass: WebSocketClass,
    shared: boolean,
    at?: number,
  ) {
    this.device = device;
    this.shared = shared;
    this.connection = new Connection(urls, socketClass, this, at);
    this.#outbox = new Outbox(this.connection);
    this.#waitingOpens = new WaitingOpens(this.connection);
  }

  /** `kind`: a contender has its page, and a dead tab its will. */
  add(port: HostPort, kind?: Pick<HostTab, "page" | "will">): HostTab {
    const number = ++this.#numbers;
    const tab: HostTab = {
      port,
      number,
      name: "",
      session: 0,
      counted: 0,
      contenders: {},
      ...kind,
    };
    this.tabs.set(number, tab);
    if (!kind) {
      this.#pages.add(tab);
    }
    port.onmessage = ({ data }) => this.#fromTab(tab, data);
    this.#greet(tab);
    return tab;
  }

  /** Tells a tab what the others know already. */
  #greet(tab: HostTab): void {
    // The refusal concerned other tabs' tokens: this tab tries again.
    const { status, welcome } = this.connection;
    tab.port.postMessage({
      status: status.state == "closed" ? undefined : status,
      answers: this.connection.isOpen,
      stream: welcome?.stream,
      ...(this.#pages.has(tab) && {
        // A new host knows no group yet, but the tab may still have the last one.
        group: this.#view.revision ? this.group : undefined,
        activity: this.#activity.known,
        wills: this.#deadTabs.wills(),
      }),
    });
  }

  get isOver(): boolean {
    return this.#over.signal.aborted;
  }

  /** Ends the connection; tabs have to find another host. */
  stop(): void {
    this.#over.abort(); // else its lock requests would block the next host's
    this.#rooms.stop();
    this.#activity.stop();
    this.tabs.clear();
    this.#pages.clear();
    this.connection.stop();
  }

  // --- tabs ---

  /** The tabs of pages, without contenders for slots and without dead tabs. */
  get pages(): HostTab[] {
    return [...this.#pages];
  }

  /** This device in the group's last view; undefined: it isn't there. */
  get ownView(): DeviceView | undefined {
    const view = this.group.devices[this.device];
    return view?.presence == PRESENCE_OFFLINE ? undefined : view;
  }

  /** False: a tab may have another host, as one whose worker started too late. */
  get hasAllTabs(): boolean {
    const all = this.group.devices[this.device]?.tabs;
    const here = this.pages.filter(({ session }) => session).length;
    return all == undefined ? !this.connection.isOpen : all <= here;
  }

  /** Returns true for a goodbye that couldn't be sent. */
  #fromTab(tab: HostTab, message: ToHost): boolean | void {
    const { open, lock, echo, ask, token, failed, proof, alarm } = message;
    const { wake, bye, wills, broadcast, deposit } = message;
    if (message.member) {
      return this.#rooms.fromTab(tab, message);
    }
    if (!this.tabs.has(tab.number)) {
      return;
    }
    if (message.contender) {
      return this.#fromContender(tab, message.contender, message.inner!);
    }
    if (lock != undefined && lock != tab.lock) {
      this.#deadTabs.watch(tab, lock, this.#over.signal);
    }
    if (message.freezes) {
      tab.unwatch?.();
    }
    if (open) {
      this.#open(tab, message);
    }
    if (echo) {
      this.#echoes.answer(tab.number, echo, this.tabs.size, tab.page?.number);
    }
    if (ask) {
      this.#ask(tab, ask);
    }
    if (token != undefined || failed) {
      this.connection.token(message);
    }
    if (proof) {
      this.connection.send({ proof });
    }
    if (alarm) {
      clearTimeout(tab.alarm); // each alarm sets the next
      tab.alarm = setTimeout(() => tab.port.postMessage({}), alarm);
    }
    if (wake) {
      this.connection.wake();
    }
    wills?.forEach((will) => this.#deadTabs.execute(will));
    if (broadcast) {
      this.pages.forEach(
        (to) => to != tab && to.port.postMessage({ broadcast }),
      );
    }
    if (deposit) {
      this.#deadTabs.deposit(tab, deposit);
    }
    return bye && this.leave(tab, bye, message.will);
  }

  #fromContender(page: HostTab, contender: number, message: ToHost) {
    page.contenders[contender] ??= this.add(
      {
        postMessage: (inner) => page.port.postMessage({ contender, inner }),
        onmessage: null,
      },
      { page },
    );
    const unsent = this.#fromTab(page.contenders[contender], message);
    if (message.bye) {
      delete page.contenders[contender];
    }
    return unsent;
  }

  #open(tab: HostTab, message: ToHost): void {
    const { open, activity, takesChanges } = message;
    const { slot, name, secret, session } = open!;
    if (slot && !session && takesChanges && this.#waitingOpens.defers(tab)) {
      return;
    }
    if (!slot) {
      this.#deliveries.admit(tab, message);
      this.#activity.onOpen(activity);
      if (!tab.name) {
        this.#local.catchUp(tab);
        if (this.#pages.size == 2) {
          this.postToAll({}); // the first page isn't alone any more
        }
      } else if (tab.open || this.connection.isOpen) {
        // The tab opens again, or has missed the roll call. It may have listened to
        // another host meanwhile.
        this.#greet(tab);
      }
    }
    if (tab.open && tab.name != name) {
      // The relay has refused the former name, but may have accepted a repeat.
      this.connection.send({ leave: { tab: tab.number } });
    }
    Object.assign(tab, {
      name,
      slot,
      secret,
      takesChanges,
      ended: false,
      isOpening: true,
      hasGroup: false,
    });
    tab.open = { ...open, tab: tab.number };
    tab.openedAt ??= message.openedAt;
    if (this.connection.isOpen) {
      this.sendOpen(tab.open);
    } else {
      this.connection.start();
    }
  }

  get #hasRoles(): boolean {
    const { state, welcome } = this.connection;
    return state == "online" && !!(welcome!.features & FEATURE_ROLES);
  }

  /**
   * An older relay would take a device's role for the user's. So that open
   * waits for the welcome of a relay that knows roles.
   */
  sendOpen(open: TabOpen): void {
    if (!open.per_device || this.#hasRoles) {
      this.connection.send({ open });
    }
  }

  get #opens(): TabOpen[] {
    return [...this.tabs.values()].flatMap(({ open }) => open ?? []);
  }

  /** Returns true if the relay couldn't be informed. */
  leave(tab: HostTab, leave: TabLeave = { crashed: true }, will?: Will) {
    // A page that has crashed leaves those behind that have no lock.
    Object.values(tab.contenders).forEach((one) =>
      this.leave(one, one.deposit ?? { crashed: leave.crashed }),
    );
    if (!this.tabs.delete(tab.number)) {
      return false;
    }
    const isPage = this.#pages.delete(tab);
    this.#outbox.forget(tab);
    this.#waitingOpens.remove(tab);
    const own = this.group.devices[this.device];
    if (own && tab.session && !tab.slot) {
      own.tabs--; // offline, the relay can't report it
    }
    const unsent = !(
      tab.open && this.connection.send({ leave: { ...leave, tab: tab.number } })
    );
    const dead =
      unsent && will && this.#deadTabs.closeSession({ ...will, bye: leave });
    this.#rooms.dropOrphans();
    if (isPage) {
      this.postToAll({ wills: this.#deadTabs.wills() ?? [] });
    } else if (dead || tab.led || tab.will) {
      this.#deadTabs.announce(dead || tab);
    }
    if (tab == this.tokenSource) {
      this.connection.askAgain();
    }
    if (!this.#pages.size && !leave.frozen) {
      this.stop(); // the next tab may belong to another user
    }
    return unsent;
  }

  get #alone(): ToTab["alone"] {
    return this.#pages.size < 2 && this.connection.credentials;
  }

  postToAll(message: ToTab): void {
    const { rollCall, status } = message;
    this.#rooms.follow(message);
    if (status?.state == "closed" && status.code == CLOSE_FORGOTTEN) {
      this.#deliveries.forget();
    }
    const alone = this.#alone;
    const { wills, ...forContenders } = message;
    const tabs = [...this.tabs.values()];
    if (message.frame?.ping) {
      // A page answers after its contenders (echoes.ts).
      tabs.sort((a, b) => Number(!a.page) - Number(!b.page));
    }
    tabs.forEach((tab) => {
      if (rollCall) {
        tab.open = tab.openedAt = undefined;
      }
      const own = wills && tab.page ? forContenders : message;
      const { counted, openedAt } = tab;
      tab.port.postMessage({ ...own, counted, openedAt, alone });
    });
  }

  // --- requests ---

  #ask(tab: HostTab, ask: Ask): void {
    const { id = 0, ...operation } = ask;
    const { send, update } = operation;
    const { state, status } = this.connection;
    if (this.#outbox.refuses(tab, ask)) {
      return;
    }
    if (operation.leave) {
      tab.openedAt = undefined;
    }
    const route = send?.route;
    // Only messages have a route. Once the host has returned a message unsent,
    // `maySend` is false, so that the tab's later messages can't overtake it.
    // The tab starts again with the route "first" (messages/send-queue.ts). A
    // "local" message never goes to the relay.
    tab.maySend ||= route == "first";
    const isInOrder = !route || (route != "local" && tab.maySend);
    const isOpen = tab.open && !tab.ended && !awaitsContender(tab, ask);
    if (send && this.shared && this.#local.deliver(tab, send)) {
      answer(tab, id, OK); // all its receivers are tabs of this host
    } else if (isInOrder && state == "online" && isOpen) {
      if (needsRoles(tab, ask) && !this.#hasRoles) {
        answer(tab, id, UNSUPPORTED, "named roles need a newer relay");
        return;
      }
      // A request has one operation, which gets the tab's number for the relay.
      const [[kind, fields]] = Object.entries(operation);
      if (update?.set_activity) {
        this.#activity.set(update.activity ?? "");
      }
      this.#outbox.add(tab, { id, [kind]: { ...fields, tab: tab.number } });
    } else {
      const isClosed = status.state == "closed";
      // A returned message blocks later messages; other requests don't.
      tab.maySend &&= !route;
      answer(tab, id, isClosed ? NOT_ALLOWED : NOT_SENT, status.reason);
    }
  }

  #answer({ tab, re, frame: { send } }: Request, frame: RelayFrame): void {
    const { status, refusal, sent } = frame;
    const features = this.connection.welcome?.features ?? 0;
    if (refusal == REFUSAL_NO_TAB) {
      // Its session has ended while the page was blocked, so the request waits
      // for the next one.
      answer(tab, re, NOT_SENT);
      return;
    }
    if (send && this.#local.settle(tab, send)) {
      this.#deliveries.pass(sent?.revision ?? 0);
    } else if (send && sent?.revision) {
      this.#deliveries.expect(tab, send, sent.revision);
    }
    const { target, device = "" } = send ?? {};
    if (
      status == NOT_FOUND &&
      target == TARGET_DEVICE &&
      ["", this.device].includes(device)
    ) {
      answer(tab, re, OK); // it's no error that the device has no other tab
    } else if (
      status == INVALID &&
      target == TARGET_BACKEND &&
      !(features & FEATURE_BACKEND)
    ) {
      answer(tab, re, UNSUPPORTED, '"backend" needs a newer relay');
    } else {
      tab.port.postMessage({ frame: { ...frame, re } });
    }
  }

  // --- the connection ---

  /** The same tab gets a challenge for the token. */
  askToken(question: ToTab = { needsToken: true }): void {
    // A tab without a session may hang, or have crashed without a lock.
    const open = this.pages.filter((tab) => tab.open);
    const alive = open.filter((tab) => tab.session);
    this.tokenSource =
      alive.find((tab) => tab == this.tokenSource) ?? alive[0] ?? open[0];
    this.tokenSource?.port.postMessage(question);
  }

  sendHello(token: string, user: string, device = this.device): void {
    const tabs = this.#opens.filter((open) => !open.per_device);
    this.connection.send({
      hello: {
        ...this.#view,
        version: 1,
        features: KNOWN_FEATURES,
        token,
        device,
        tabs: tabs.splice(0, limits.HELLO_TABS),
        kept: this.#deliveries.resume(),
        user,
        writer: this.#writer,
      },
    });
    tabs.forEach((open) => this.connection.send({ open }));
  }

  disconnected(): void {
    this.#outbox.lose();
    this.#waitingOpens.clear();
    this.#echoes.reset();
    this.tabs.forEach((tab) => {
      tab.counted = 0;
      tab.maySend = false;
    });
  }

  receiveData({ room, delivery, kept }: RelayFrame): void {
    if (room) {
      this.#rooms.receive(room);
    } else if (!delivery) {
      this.#deliveries.move(kept!);
    } else if (!this.#local.isOutdated(delivery)) {
      this.#deliveries.deliver(delivery);
    }
  }

  receive(frame: RelayFrame): void {
    const { re, welcome, ping, state, offer, grant, revoke } = frame;
    const { view, shared, challenge } = frame;
    const { connection } = this;
    const tab = this.tabs.get((state ?? offer ?? grant ?? revoke)?.tab ?? 0);
    this.#count((ping ?? grant)?.echoes ?? 0);
    if (welcome && !re) {
      this.#activity.onWelcome();
      this.#opens.forEach((open) => open.per_device && this.sendOpen(open));
    } else if (frame.status) {
      this.#activity.onRefusal(re);
    }
    if (ping) {
      this.#echoes.ping(ping.seq);
      this.postToAll({
        frame,
        wills: this.#deadTabs.wills(),
        at: connection.at,
      });
    } else if (frame.why && !tab) {
      this.postToAll({ frame });
    }
    if (tab) {
      if (state) {
        this.#onState(tab, state);
      }
      tab.led ||= !!grant;
      const features = connection.welcome?.features;
      tab.port.postMessage({
        frame,
        counted: tab.counted,
        openedAt: tab.openedAt,
        features,
        ...(grant && tab.page && this.#insteadOfView(tab.page)),
      });
    }
    if (challenge) {
      this.askToken({ frame, credentials: connection.credentials });
    }
    if (view) {
      this.#onView(view);
    }
    if (shared) {
      this.pages.forEach(({ port }) => port.postMessage({ frame }));
    }
    const request = this.#outbox.settle(frame);
    if (request) {
      this.#answer(request, frame);
    }
  }

  /**
   * Contenders get no views, because each would change for every other role. A
   * contender of 0.5.0 waits for one before it gives up a baton without work.
   */
  #insteadOfView({ takesChanges }: HostTab): ToTab {
    const group = takesChanges ? undefined : { devices: {} };
    return { alone: this.#alone, group };
  }

  #onState(tab: HostTab, { session }: TabState): void {
    tab.ended = !session; // a refusal may have answered an earlier open
    if (!session) {
      // Its messages under way return, and must go first.
      tab.maySend = false;
      this.#outbox.giveBack(tab);
      tab.openedAt = undefined;
      this.#deliveries.noteRefusal(tab);
    } else if (tab.isOpening) {
      tab.isOpening = false;
      this.#activity.onSession();
    }
    tab.session = session;
  }

  /** The relay has counted so many echoes: those tabs may lead from now on. */
  #count(echoes: number): void {
    for (const { seq, tabs } of this.#echoes.count(echoes)) {
      for (const number of tabs) {
        const tab = this.tabs.get(number);
        if (tab) {
          tab.counted = seq;
        }
      }
    }
  }

  #onView(view: View): void {
    const { whole, recovered, revision, stream } = view;
    const gap = whole && !recovered && this.#view.revision > 0;
    const { group } = this;
    const alone = this.#alone;
    merge(group, view);
    this.#pages.forEach((tab) => {
      tab.port.postMessage({
        ...(tab.hasGroup ? { view } : { group }),
        gap,
        alone,
      });
      tab.hasGroup = true;
    });
    if (revision) {
      this.#view = { stream, revision };
      this.#activity.onView();
    }
  }
}
