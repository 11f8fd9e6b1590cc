/* One tab: the API's functions, on top of its session. */
import {
  checkName,
  checkOptions,
  isListener,
  requireFunction,
} from "../arguments.js";
import { cipherFor } from "../crypt/crypt.js";
import type { Refusal } from "../errors.js";
import { devicesOf, hasAllRoles, merge, type Group } from "../host/group.js";
import { isData, type HostStatus, type ToTab } from "../host/protocol.js";
import { replaceOutdated } from "../lead/hot-reload.js";
import { passOnIfIdle } from "../lead/idle.js";
import type { Run } from "../lead/job.js";
import type { Lead } from "../lead/lead.js";
import { leadLocally } from "../lead/local.js";
import { poolOf } from "../lead/names.js";
import { leaderOf, Roles } from "../lead/roles.js";
import { Messages } from "../messages/messages.js";
import { Rooms } from "../rooms/page.js";
import { States } from "../state/state.js";
import { eraseForgotten } from "../storage/erase.js";
import {
  finishSignOuts,
  signOut,
  stampOf,
  watchSignOut,
} from "../storage/sign-out.js";
import { storesOf, type Stores } from "../stores.js";
import { dropUnstored } from "../trust/keys.js";
import { encodeActivity } from "../wire/activity.js";
import { CLOSE_FORGOTTEN, NOT_ALLOWED } from "../wire/wire.js";
import { adviseOnFailure } from "./advice.js";
import { repeatGoodbyeByHttp } from "./beacon.js";
import { checkChanges } from "./capabilities.js";
import { clock } from "./clock.js";
import type { Core, CoreEvents, Unsent } from "./core.js";
import type { LinkOptions } from "./link.js";
import { Session } from "./session.js";
import type {
  AnyTerm,
  Baton,
  Options,
  Changes,
  Handler,
  Leader,
  LeadOptions,
  Quality,
  RequestOptions,
  RoleOptions,
  Room,
  RoomOptions,
  Scope,
  SendOptions,
  SignedOut,
  Snapshot,
  Status,
  Target,
} from "../types.js";

const SCOPES: Scope[] = ["device", "user"];
/* Names by enum Role. "leader" is missing, because the tab knows by itself
 * whether it leads. If it led at the last report and doesn't now, it's a
 * candidate again. */
const ROLES = " observer candidate backup candidate".split(" ");
const EVENTS = "leader presence message gap conflict status quality error";
const LOG_MAX = 100;
/* A connected tab looks so often for data that other pages have left. */
const POLL_MS = 10_000;
const CLAIM_MS = 30_000;

export class Tab extends Session implements Core {
  readonly debug = {
    snapshot: () => this.#snapshot(),
    ping: async () => {
      await this.ask({ update: {} });
      return this.requests.times.at(-1)!;
    },
  };
  readonly counts = {
    sent: 0,
    lost: 0,
    delivered: 0,
    recovered: 0,
    gaps: 0,
    last: "",
  };
  readonly states = new States(this);
  readonly stores: Stores = storesOf(this);
  readonly named: Roles = new Roles(this, () => this.#messages.calls.handler);
  group: Group = { devices: {} };

  readonly #messages = new Messages(this);
  /** The page's tabs in rooms, and its contenders for slots. */
  readonly #children = new Set<Tab>();
  #rooms?: Rooms;
  #activity: ToTab["activity"];
  #quality?: [Quality];
  #polledAt = performance.now();
  /** The last `leader` event of each of SCOPES, as JSON. */
  readonly #shown = new Map<Scope, string>();
  readonly #log: { time: number; text: string }[] = [];

  // --- start and end ---

  async start(calledAt = performance.now()): Promise<void> {
    const { closed, options, linkOptions } = this;
    if (this.store.location.encrypted) {
      this.cipher = await cipherFor(this);
      options.signal?.throwIfAborted();
    }
    if (closed.aborted) {
      return;
    }
    options.signal?.addEventListener(
      "abort",
      () => {
        this.close().catch((error) => this.failed(error));
      },
      {
        signal: closed,
      },
    );
    this.events.add("leave", () => this.named.leave());
    // Contenders and tabs in rooms share the user and connection of their page.
    if (!linkOptions.page) {
      watchSignOut(this);
      adviseOnFailure(this);
      this.events.add("out", () => dropUnstored(this.device));
    }
    const connected = this.connect(calledAt);
    repeatGoodbyeByHttp(this);
    return connected;
  }

  newTab(options: Options, link: Partial<LinkOptions>): Tab {
    const child = new Tab(options, {
      ...this.linkOptions,
      tab: this.tab,
      page: this,
      ...link,
    });
    this.#children.add(child);
    child.closed.addEventListener("abort", () => this.#children.delete(child));
    if (link.slot) {
      child.events.add(
        "host",
        ({ frame }) => frame?.state && this.#retryFenced(),
      );
      child.events.add("leave", () =>
        queueMicrotask(() => this.#retryFenced()),
      );
    }
    return child;
  }

  /** The host returns a term's messages until its contender is back, or gone. */
  #retryFenced(): void {
    if (this.isPresent) {
      this.#messages.calls.resume();
      if (this.#messages.queue.open) {
        this.#messages.queue.resume();
      }
    }
  }

  /** With its rooms, and all their contenders. */
  get #family(): Tab[] {
    return [this, ...[...this.#children].flatMap((child) => child.#family)];
  }

  async close(): Promise<void> {
    const ciphers = this.#family.flatMap((tab) => tab.cipher ?? []);
    if (ciphers.length && !this.closed.aborted) {
      await Promise.all(ciphers.map((cipher) => cipher.finish()));
    }
    this.closeNow();
    this.store.records.close();
  }

  signOut(): Promise<SignedOut> {
    return this.startup.identifying?.then(() => signOut(this)) ?? signOut(this);
  }

  dropData(refusal: Refusal, unsent: Unsent = { writes: [], messages: 0 }) {
    unsent.messages += this.#messages.open;
    this.#messages.inbox.clear();
    this.named.local?.forget();
    this.states.sync?.dropData(refusal, unsent);
    this.store.stopped = true;
    return unsent;
  }

  // --- the session ---

  protected async load(): Promise<void> {
    const { inbox } = this.#messages;
    await inbox.load();
    if (await finishSignOuts(this)) {
      await inbox.load();
    }
    inbox.confirmUser(this.user); // a connected host names the user at once
  }

  protected claimsChanged(): void {
    this.named.followUser();
  }

  protected get resumption() {
    const { inbox, queue } = this.#messages;
    return {
      cursor: inbox.cursor,
      sent: queue.revision,
      activity: this.#activity,
    };
  }

  /**
   * Brings a session up to all that the app has asked for. The relay knows only
   * the tab's report, and the host restores the device's activity.
   */
  protected restore(): void {
    this.retryWaiting();
    this.#messages.calls.resume();
    this.states.sync?.subscribe();
    this.named.fill();
    this.report(); // lead() may have been called since the open
  }

  protected retryWaiting(): void {
    this.requests.resume();
    this.#messages.queue.resume();
  }

  /** Only the page's own tab notices that its host has ended. */
  protected get needsLock(): boolean {
    return (
      !!this.#rooms?.needLock ||
      [...this.#children].some(
        (child) => child.linkOptions.slot && child.isLeaderOrBackup,
      )
    );
  }

  protected get holdsRoles(): boolean {
    return [...this.#children].some(
      ({ linkOptions, leads }) => linkOptions.slot && leads[0].owesState,
    );
  }

  #receiveData(message: ToTab): boolean {
    const stream = message.cursor?.stream;
    if (!this.admitData()) {
      return false;
    }
    if (stream && this.store.learnCluster(stream)) {
      this.emit("cluster", () => undefined);
    }
    if (message.member) {
      this.#rooms?.receive(message);
    } else {
      this.#messages.receive(message);
    }
    return true;
  }

  protected override receive(message: ToTab): boolean {
    if (isData(message)) {
      return this.#receiveData(message);
    }
    if (message.contender) {
      const isHere = this.admitData();
      if (isHere) {
        this.named.links.receive(message);
      }
      return isHere;
    }
    const { group, view, frame, quality, activity } = message;
    const stream = message.stream ?? frame?.shared?.stream;
    const isNewCluster = stream && this.store.learnCluster(stream);
    if (!super.receive(message)) {
      return false;
    }
    if (isNewCluster) {
      this.emit("cluster", () => undefined);
    }
    if (view) {
      merge(this.group, view);
    }
    if (group ?? view) {
      this.group = group ?? this.group;
      this.emit("presence", () => ({ devices: devicesOf(this.group) }));
      const isPart = view && !hasAllRoles(view);
      this.#showLeaders(
        isPart ? view.roles.map(({ name }) => name) : undefined,
      );
    }
    // A contender gets no views.
    if (this.linkOptions.slot ? frame?.grant : (group ?? view)) {
      passOnIfIdle(this);
    }
    if (quality) {
      this.#quality = [quality];
      this.emit("quality", () => quality);
    }
    if (frame?.ping && performance.now() > this.#polledAt + POLL_MS) {
      this.#polledAt = performance.now();
      this.emit("poll", () => undefined);
    }
    this.#activity = activity ?? this.#activity;
    this.emit("host", () => message);
    this.named.links.receive(message);
    this.#messages.receive(message);
    return true;
  }

  setStatus(status: HostStatus): void {
    const { state, reason, code, user } = status;
    const { store, linkOptions } = this;
    if (state != this.status.state && state != "connecting") {
      this.note(reason ? `${state}: ${reason}` : state);
    }
    this.status = status;
    if (user && !this.user && state != "closed") {
      this.user = user;
      store.learnUser(user, this.claims, stampOf(this, user));
      this.#messages.inbox.confirmUser(user);
    }
    if (state == "closed" && code == CLOSE_FORGOTTEN && !linkOptions.page) {
      this.dropData({ status: NOT_ALLOWED, message: reason });
      eraseForgotten(store, user).catch((error) => this.failed(error));
    }
    this.named.followUser();
    this.emit("status", () => this.#fullStatus());
  }

  // --- leading ---

  changed(why: string): void {
    const { page, per, slot } = this.linkOptions;
    (per == "user" ? page! : this).note(why);
    queueMicrotask(() =>
      slot ? page!.named.show([poolOf(slot)]) : this.#showLeaders(),
    );
  }

  /** undefined: the name may be a role's. */
  #leadOf(scope: string): Lead | undefined {
    return this.leads[SCOPES.indexOf(scope as Scope)];
  }

  lead(
    scope: string,
    run: (term: never) => unknown,
    options?: LeadOptions & RoleOptions & { slots?: number },
  ): () => void {
    const { slot, room = "" } = this.linkOptions;
    const lead = () => this.#contend(scope, run as Run, options ?? {});
    // Only the library calls a contender.
    return slot
      ? lead()
      : replaceOutdated(`${room}/${scope}`, this.closed, lead);
  }

  #contend(
    scope: string,
    run: Run,
    options: LeadOptions & RoleOptions & { slots?: number },
  ): () => void {
    const { slots, local } = options;
    const lead = this.#leadOf(scope);
    const more = lead || slots ? "" : " per feature priority";
    checkOptions(this, "lead()", options, `warm local slots${more}`);
    requireFunction("lead()", run);
    // A mistake with these options is reported, and doesn't throw.
    try {
      if (slots != undefined) {
        return this.named.leadSlot(scope, run, slots);
      }
      if (local) {
        return leadLocally(this, scope, run, options);
      }
    } catch (error) {
      queueMicrotask(() => this.failed(error));
      return () => {};
    }
    if (!lead) {
      return this.named.lead(scope, run, options);
    }
    const off = lead.handle(run, options);
    this.report();
    return () => {
      off();
      this.rested(scope as Scope);
    };
  }

  rested(scope: Scope): void {
    this.report();
    // A caller that ends one function and starts another at once keeps the baton.
    setTimeout(() => passOnIfIdle(this, scope), 0);
  }

  async resign(
    scope: string,
    options?: { reason?: string; to?: string },
  ): Promise<void> {
    const { reason, to } = options ?? {};
    checkOptions(this, "resign()", options, "reason to");
    const device = to == "backup" ? "" : to;
    await (this.#leadOf(scope)?.resign(reason, device) ??
      this.named.resign(scope, { reason, to: device }));
  }

  // --- messages, state and rooms ---

  broadcast(broadcast: object): void {
    this.post({ broadcast });
  }

  send(to: Target, data: unknown, how?: AnyTerm | SendOptions): Promise<void> {
    return this.#messages.send(to, data, how ?? {});
  }

  async request<T>(
    to: Target,
    data: unknown,
    options?: RequestOptions,
  ): Promise<T> {
    return this.#messages.calls.request(to, data, options ?? {}) as Promise<T>;
  }

  respond(handler: Handler<never>): () => void {
    return isListener(this, "respond()", handler)
      ? this.#messages.calls.respond(handler as Handler)
      : () => {};
  }

  readonly state: Baton["state"] = (name, options) =>
    this.states.open(name, options as never).api as never;

  async claim(key: string, options?: { ttl?: number }): Promise<boolean> {
    const { ttl = CLAIM_MS } = options ?? {};
    checkOptions(this, "claim()", options, "ttl");
    const { claimed } = await this.ask({ claim: { key, ttl_ms: ttl } });
    return !!claimed?.won;
  }

  async update(changes: Changes<unknown>): Promise<void> {
    checkChanges(changes);
    const { activity, ...others } = changes;
    // The other changes count even if the activity is refused. Both share a report.
    const sent = this.reporter.change(others);
    if (Object.keys(others).length) {
      this.named.update();
    }
    sent.catch(() => this.named.update()); // refused features are taken back
    if (activity === undefined) {
      return sent;
    }
    return this.reporter.change({ activity: encodeActivity(this, activity) });
  }

  join(name: string, options?: RoomOptions): Promise<Room> {
    checkOptions(this, "join()", options, "encrypt plainBackend");
    return (this.#rooms ??= new Rooms(this)).join(name, options ?? {});
  }

  // --- events ---

  on<K extends keyof CoreEvents>(
    name: K,
    listener: (event: CoreEvents[K]) => void,
  ) {
    checkName(this, "event", name, EVENTS);
    if (!isListener(this, "on()", listener)) {
      return () => {};
    }
    const off = this.events.add(name, listener);
    queueMicrotask(() => {
      const known: { [K in keyof CoreEvents]?: () => CoreEvents[K][] } = {
        leader: () => this.#leaders().filter(({ epoch }) => epoch),
        presence: () => [{ devices: devicesOf(this.group) }],
        status: () => [this.#fullStatus()],
        quality: () => this.#quality ?? [],
      };
      if (this.events.has(name, listener)) {
        known[name]?.().forEach((event) => listener(event));
      }
      if (name == "message" || name == "gap") {
        this.#messages.inbox.drain();
      }
    });
    return off;
  }

  emit<K extends keyof CoreEvents>(name: K, make: () => CoreEvents[K]) {
    return this.events.emit(name, make);
  }

  listens(name: keyof CoreEvents): boolean {
    return this.events.listens(name);
  }

  failed(error: unknown): void {
    const { page } = this.linkOptions;
    if (this.emit("error", () => error)) {
      return;
    }
    if (page) {
      page.failed(error);
    } else {
      console.error(error);
    }
  }

  note(text: string): void {
    this.#log.push({ time: Date.now(), text });
    this.#log.splice(0, this.#log.length - LOG_MAX);
  }

  #fullStatus(): Status {
    return { ...this.status, transport: this.transport };
  }

  #leaderOf(scope: Scope): Leader {
    const { devices, leader } = this.group;
    const view = scope == "user" ? leader : devices[this.device];
    return leaderOf(this, scope, this.#leadOf(scope), view);
  }

  #leaders(): Leader[] {
    const { named } = this;
    return [
      ...SCOPES.map((scope) => this.#leaderOf(scope)),
      ...named.names.map((name) => named.leaderOf(name)),
      ...(named.local?.leaders() ?? []),
    ];
  }

  /** `roles`: of the named roles, only these can have changed. */
  #showLeaders(roles?: string[]): void {
    for (const scope of SCOPES) {
      const leader = this.#leaderOf(scope);
      const text = JSON.stringify(leader);
      if (text != this.#shown.get(scope)) {
        this.#shown.set(scope, text);
        this.emit("leader", () => leader);
      }
    }
    this.named.show(roles);
  }

  // --- diagnostics ---

  #snapshot(): Snapshot {
    const { named } = this;
    const each = <T>(
      of: (lead: Lead, role: number) => T,
      local?: Record<string, T>,
    ) => {
      const [device, user] = this.leads.map((lead, at) =>
        of(lead, this.roles[at]),
      );
      const roles = named.names.flatMap((name): [string, T][] => {
        const tab = named.contenderOf(name);
        return tab ? [[name, of(tab.leads[0], tab.roles[0])]] : [];
      });
      return { device, user, ...Object.fromEntries(roles), ...local };
    };
    return {
      device: this.device,
      tab: this.tab,
      session: this.session,
      status: this.#fullStatus(),
      leaders: this.#leaders(),
      devices: devicesOf(this.group),
      roles: each(
        ({ leads }, role) => (leads ? "leader" : ROLES[role]),
        named.local?.roles(),
      ),
      right: each(
        ({ leads, until }) => (leads ? until - clock() : 0),
        named.local?.rights(),
      ),
      queue: this.requests.size + this.#messages.queue.waiting,
      messages: { ...this.counts },
      rtt: this.requests.rtt,
      pings: this.pings,
      log: [...this.#log],
    };
  }
}
