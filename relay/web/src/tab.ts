/* One tab: the API's functions and the tab's side of the protocol. */
import { alarm, alarmId, isLate } from "./alarm.js";
import { clock } from "./clock.js";
import { decode, encode, tables } from "./codec.js";
import { Emitter } from "./events.js";
import { devicesOf, type Group } from "./group.js";
import { Lead, pack, parse, type Owner } from "./lead.js";
import { follow, hidden } from "./lifecycle.js";
import { connectHost, type Link, type LinkOptions } from "./link.js";
import { letter } from "./mail.js";
import type { Core, CoreEvents } from "./part.js";
import { failure, isSettled, oneOf, Requests } from "./requests.js";
import { isWilling, Report } from "./report.js";
import { checkChanges, isPhone, watchSenses } from "./senses.js";
import { states } from "./state-front.js";
import {
  CONNECTING,
  HOME,
  TALK,
  type HostStatus,
  type Kin,
  type ToTab,
} from "./talk.js";
import type {
  Changes,
  Leader,
  LeadOptions,
  Options,
  Scope,
  Snapshot,
  Status,
  Target,
  Term,
} from "./types.js";
import {
  AWAY,
  CONFLICT,
  DEVICE,
  EXPIRED,
  GROUP,
  INVALID,
  LIMIT,
  LOST,
  NOT_ALLOWED,
  TOKEN_REFUSED,
  type Delivery,
  type RelayFrame,
  type TabFrame,
  type TabSend,
  type TabState,
} from "./wire.js";

const SCOPES: Scope[] = ["device", "user"];
/* Names by enum Role. "leader" is missing, because the tab knows by itself
 * whether it leads. If it led at the last report and doesn't now, it's a
 * candidate again. */
const ROLES = " observer candidate backup candidate".split(" ");
const LOG_MAX = 100;
const START_MS = 5_000;
/* Without a majority there's no session. But a refusal follows directly after
 * the welcome. */
const REFUSAL_MS = 250;
const CLAIM_MS = 30_000;
const OFTEN_MS = 1_000;
const SELDOM_MS = 10_000;
/* Browsers run a hidden page's timers once a second. */
const HIDDEN_TIMER_MS = 1_000;
const LEEWAY_MS = 100;
/* A name may have 128 bytes; this leaves room for a randomName() after it. */
const NAME_BYTES = 115;

export const random = (bytes: number): Uint8Array =>
  crypto.getRandomValues(new Uint8Array(bytes));
export const randomName = (): string =>
  Array.from(random(6), (byte) => byte.toString(36).padStart(2, "0")).join("");

export class Tab implements Core, Owner {
  readonly device: string;
  tab: string;
  readonly debug = {
    snapshot: () => this.#snapshot(),
    ping: () => this.#rtt(),
  };

  readonly options: Options;
  readonly tools = { tables, encode, decode, failure };
  readonly home: string;
  readonly #linkOptions: LinkOptions;
  #link!: Link;
  #here = false; // false: closed or frozen
  readonly #closed = new AbortController();
  readonly closed = this.#closed.signal;
  #first?: { resolve(): void; reject(error: Error): void };
  #patience?: ReturnType<typeof setTimeout>;

  session = 0;
  features = 0;
  #secret = random(16);
  #roles = [0, 0];
  #lookedOn = false; // it was an observer before this connection
  #tired = false; // the session gave up without work, so it has a cooldown
  #tries = 0;
  #again?: ReturnType<typeof setTimeout>;
  #lock = "";
  #kin?: Kin | null;
  #release = (): void => undefined;

  #opened = false; // the host knows that this tab is alive
  #since = 0; // time of that
  // times of answered pings, by number
  readonly #answered = new Map<number, number>();
  #pings = 0;
  #timer?: ReturnType<typeof setTimeout>;
  readonly #alarm = alarmId();
  readonly #leads: [Lead, Lead];

  readonly #requests: Requests;
  readonly #report: Report;
  /**
   * Name of the store for messages that outlive the page. Each user has their
   * own, so it's empty until a relay has identified the user.
   */
  #store = "";
  #resend?: ReturnType<typeof setTimeout>;
  #resend_ms = OFTEN_MS;

  #group: Group = { devices: {} };
  #status = CONNECTING;
  #shown = ["", ""]; // the leaders in the last event
  readonly #events = new Emitter<CoreEvents>();
  readonly #log: { time: number; text: string }[] = [];

  constructor(options: Options, link: LinkOptions) {
    this.options = options;
    this.#linkOptions = link;
    this.device = link.device;
    this.tab = link.tab;
    this.home = link.name.replace(TALK, HOME);
    this.#requests = new Requests((ask) => {
      const { state, reason } = this.#status;
      const refused = state == "closed" && !this.session;
      // A leader may send a last message while it closes, because its session
      // ends only with the goodbye.
      const here = this.#here || (ask.send && this.session);
      if (here && !refused) {
        this.#link.post({ ask });
      } else {
        const status = refused ? NOT_ALLOWED : AWAY;
        this.#requests.answer({ re: ask.id, status, message: reason });
      }
    });
    this.#report = new Report(options, this);
    const user = new Lead("user", GROUP, this);
    this.#leads = [new Lead("device", DEVICE, this, user), user];
  }

  /**
   * Resolves when a relay has welcomed the tab, or the first attempt failed or
   * takes too long. The library keeps trying.
   */
  start(): Promise<void> {
    const { signal } = this.#closed;
    watchSenses(() => this.report(), signal);
    follow(
      {
        leave: (frozen) => this.#leave(frozen),
        wake: () => this.#wake(),
        seen: () => {
          this.#check(); // its timers depend on visibility
          this.report();
        },
      },
      this.options.lifecycle?.resignOnFreeze != false,
      signal,
    );
    this.#arrive();
    return new Promise<void>((resolve, reject) => {
      this.#first = { resolve, reject };
      this.#patience = setTimeout(resolve, START_MS);
    }).finally(() => clearTimeout(this.#patience));
  }

  // --- start and end ---

  #arrive(): void {
    this.#here = true;
    this.#link = connectHost(this.#linkOptions, (message) =>
      this.#receive(message),
    );
    // A new lock each time, because a tab that waited for the last one may be
    // getting it just now.
    const name = `${this.#linkOptions.name}/${randomName()}`;
    void globalThis.navigator?.locks
      ?.request(name, () => {
        if (!this.#here) {
          return;
        }
        this.#lock = name;
        this.#link.post({ lock: name });
        return new Promise<void>((done) => (this.#release = done));
      })
      .catch(() => undefined);
  }

  /**
   * The page's code may stop after this, so everything must be done before it
   * returns.
   */
  #leave(frozen: boolean): void {
    if (!this.#here) {
      return;
    }
    this.#here = false;
    const held = this.#leads.filter((lead) => lead.held);
    this.#leads.forEach((lead) => lead.drop(frozen ? "frozen" : "closed"));
    // Listeners of the signal may have set a state.
    const [device, user] = this.#leads.map((lead) =>
      held.includes(lead) ? lead.state : undefined,
    );
    this.#link.post({ bye: { frozen, state: pack({ device, user }, this) } });
    this.#link.close();
    this.#release();
    this.#lock = "";
    this.#kin = undefined; // that may be this tab; another one leads afterwards
    this.session = 0;
    // If another tab thinks that this one crashed, it can close only the old
    // session, not the next one.
    this.#secret = random(16);
    clearTimeout(this.#timer);
    this.#requests.lose(LOST);
  }

  #wake(): void {
    this.#check();
    if (this.#here) {
      this.#link.post({ wake: true });
      if (!this.#opened) {
        this.#open();
      }
    } else if (!this.#closed.signal.aborted) {
      this.#arrive();
    }
  }

  #mayConnect(): boolean {
    const when = this.options.lifecycle?.connectWhenHidden ?? "desktop";
    return !hidden() || when == "always" || (when == "desktop" && !isPhone());
  }

  #open(): void {
    // Pings for other tabs arrive here too and must not extend rights from the
    // last connection.
    this.#leads.forEach((lead) => lead.hold());
    this.#opened = this.#here && this.#mayConnect();
    if (!this.#opened) {
      return; // continues when the page becomes visible
    }
    this.#since = clock();
    this.#answered.clear();
    this.#lookedOn = this.#report.idle;
    this.#link.post({
      lock: this.#lock,
      open: {
        tab: 0,
        name: this.tab,
        ...this.#report.whole(),
        observer: this.options.eligible?.tab == false,
        session: this.session,
        secret: this.#secret,
      },
    });
  }

  /** Opens a new session, which may lead immediately. */
  #reopen(): void {
    void this.#requests.once({ leave: { frozen: false } });
    this.session = 0;
    this.#open();
  }

  async #giveToken(): Promise<void> {
    let { token = "" } = this.options;
    try {
      token = typeof token == "string" ? token : await token();
      if (typeof token != "string") {
        throw new TypeError(`token() gave ${token}, not text`);
      }
      // a token from a file may end with a newline
      this.#link.post({ token: token.trim() });
    } catch (error) {
      this.#link.post({ failed: `no token: ${String(error)}` });
    }
  }

  // --- messages from the host ---

  #receive(message: ToTab): void {
    if (!message.frame?.ping) {
      this.#check(); // a ping may extend the right first
    }
    if (!this.#here) {
      return;
    }
    const { roll, needs_token, frame, counted = 0, raw, told } = message;
    const { group, gap, status, kin = this.#kin } = message;
    this.#kin = kin;
    this.features = message.features ?? this.features;
    if (roll) {
      // This may be a new host after a crash, which knows nothing of pending
      // requests.
      this.#requests.lose(this.session ? LOST : AWAY);
      this.#open();
    }
    if (needs_token) {
      void this.#giveToken();
    }
    if (status) {
      this.#online(status);
    }
    if (group) {
      this.#group = group;
      this.emit("presence", () => ({
        devices: devicesOf(this.#group),
      }));
      this.#showLeaders();
      this.#passOn();
    }
    if (gap) {
      this.emit("gap", () => undefined);
    }
    if (frame) {
      this.#frame(frame, counted);
    }
    if (raw) {
      this.emit("frame", () => raw);
    }
    if (told) {
      this.emit("told", () => told);
    }
  }

  #frame(frame: RelayFrame, counted: number): void {
    const { re, ping, state, offer, grant, revoke, delivery } = frame;
    const lead = this.#leads[((offer ?? grant ?? revoke)?.level ?? 0) - 1];
    // The right starts when we sent the last answer that the relay has counted.
    const from = this.#answered.get(counted) ?? this.#since;
    if (ping) {
      this.#pings++;
      this.#answered.set(ping.seq, clock());
      this.#link.post({ echo: ping.seq });
      for (const seq of this.#answered.keys()) {
        if (seq < counted) {
          this.#answered.delete(seq);
        }
      }
      this.#leads.forEach((each) => each.renew(from + ping.right_ms));
      this.#check();
    }
    if (state) {
      if (state.resumed && this.#lookedOn && !this.features) {
        this.#reopen(); // with an older relay, an observer stays one forever
        return;
      }
      this.#state(state, frame);
    }
    if (offer) {
      lead?.offer(offer);
    }
    if (grant) {
      lead?.grant(grant, from + grant.right_ms);
      this.#check();
    }
    if (revoke) {
      void lead?.revoke(revoke);
    }
    if (delivery) {
      this.#deliver(delivery);
    }
    if (re) {
      this.#requests.answer(frame);
    }
  }

  #online(status: HostStatus): void {
    const { state, reason, code, user } = status;
    if (state != this.#status.state && state != "connecting") {
      this.#note(reason ? `${state}: ${reason}` : state);
    }
    this.#status = status;
    this.emit("status", () => this.#fullStatus());
    if (state == "closed") {
      // Waiting requests must be refused, also those that were lost just now
      // and are about to wait.
      setTimeout(() => this.#requests.go(), 0);
      this.#first?.reject(
        Object.assign(failure(NOT_ALLOWED, reason), { code }),
      );
    } else if (state == "offline" && code != TOKEN_REFUSED) {
      this.#first?.resolve();
    } else if (state == "online") {
      if (this.options.queue == "indexeddb" && user) {
        this.#store = `${this.home}/${user}`;
      }
      clearTimeout(this.#patience);
      this.#patience = setTimeout(() => this.#first?.resolve(), REFUSAL_MS);
    }
  }

  #state(state: TabState, { status = 0, message = "", retry_ms }: RelayFrame) {
    const { session, resumed } = state;
    if (session) {
      if (session != this.session) {
        this.#leads.forEach((lead) => lead.drop("its session has ended"));
        this.#note(resumed ? "session resumed" : "session opened");
        this.#tired = false;
      }
      this.session = session;
      this.#roles = [state.device_role, state.group_role];
      this.#tries = 0;
      this.#first?.resolve();
      this.#requests.go();
      this.report(); // lead() may have been called since the open
      // Not earlier, because the last host's message that the tab left may
      // arrive after this one's start.
      this.#link.post({ kin: this.#kin });
      this.#sendKept();
      this.emit("session", () => undefined);
      return;
    }
    this.session = 0;
    this.#leads.forEach((lead) => lead.drop(message));
    this.#note(`no session: ${message}`);
    if (status == NOT_ALLOWED || status == INVALID) {
      this.#first?.reject(failure(status, message));
      this.#online({ ...this.#status, state: "closed", reason: message });
      return; // it would be refused again
    }
    if (status == LIMIT) {
      this.failed(failure(status, message));
    }
    if (status == CONFLICT) {
      const { tab } = this.#linkOptions;
      const room = new Uint8Array(NAME_BYTES);
      const { read } = new TextEncoder().encodeInto(tab, room);
      this.tab = `${tab.slice(0, read)}-${randomName()}`;
    }
    const soon = status == CONFLICT || status == EXPIRED;
    clearTimeout(this.#again);
    this.#again = setTimeout(
      () => this.session || this.#open(),
      retry_ms || (soon ? this.#tries * OFTEN_MS : SELDOM_MS),
    );
    this.#tries++;
  }

  #deliver({ device, tab, level, epoch, data: bytes }: Delivery): void {
    this.emit("message", () => ({
      device,
      tab,
      scope: SCOPES[level - 1],
      epoch,
      bytes,
      get data() {
        return parse(bytes);
      },
    }));
  }

  // --- leading ---

  get late(): boolean {
    return hidden() && this.#link.transport != "worker" && isLate();
  }

  leeway(): number {
    return this.late ? HIDDEN_TIMER_MS + LEEWAY_MS : LEEWAY_MS;
  }

  #check(): void {
    const ms = Math.min(...this.#leads.map((lead) => lead.check()));
    clearTimeout(this.#timer);
    if (ms < Infinity && this.#here) {
      this.#timer = setTimeout(() => this.#check(), ms);
      // A hidden page's own timers may be late.
      if (this.#link.transport != "worker") {
        alarm(this.#alarm, ms, () => this.#check());
      } else if (hidden()) {
        this.#link.post({ alarm: ms });
      }
    }
  }

  changed(why: string): void {
    this.#note(why);
    queueMicrotask(() => this.#showLeaders());
  }

  failed(error: unknown): void {
    if (!this.emit("error", () => error)) {
      console.error(error);
    }
  }

  #leadOf(scope: Scope): Lead {
    oneOf(SCOPES, "scope", scope);
    return this.#leads[SCOPES.indexOf(scope)];
  }

  lead(scope: Scope, run: (term: Term) => unknown, options?: LeadOptions) {
    const off = this.#leadOf(scope).handle(run, options);
    this.report();
    return () => {
      off();
      this.report();
      // A caller that ends one function and starts another at once keeps the
      // baton.
      setTimeout(() => this.#passOn(scope), 0);
    };
  }

  /**
   * Without work, the tab leads until another tab could do it. So while it's
   * alone, it can start again at once.
   */
  #passOn(ended?: Scope): void {
    const { devices, leader } = this.#group;
    const next = leader?.backup_device;
    const [device, user] = this.#leads;
    if (!this.hasWork && this.holds && devices[this.device]?.tabs > 1) {
      this.#tired = true;
      device.pass();
    } else if (
      next &&
      (ended == "user" || (!this.hasWork && isWilling(devices[next])))
    ) {
      user.pass(next);
    }
  }

  term(scope: Scope): Term | undefined {
    return this.#leadOf(scope).term;
  }

  get hasWork(): boolean {
    return this.#leads.some((lead) => lead.hasWork);
  }

  get holds(): boolean {
    return this.#leads.some((lead) => lead.holds);
  }

  async resign(
    scope: Scope,
    { reason, to }: { reason?: string; to?: string } = {},
  ): Promise<void> {
    const device = to == "backup" ? "" : to;
    await this.#leadOf(scope).resign(reason, device);
  }

  // --- requests ---

  ask(frame: TabFrame): Promise<RelayFrame> {
    return this.#requests.ask(frame);
  }

  once(frame: TabFrame): Promise<RelayFrame> {
    return this.#requests.once(frame);
  }

  tell(told: unknown): void {
    if (this.#here) {
      this.#link.post({ told });
    }
  }

  async send(to: Target, data: unknown, term?: Term): Promise<void> {
    const send = letter(to, data, term);
    const store = !term && this.#store; // a term ends with its page
    if (store && this.#status.state != "online") {
      const { put } = await import("./queue.js");
      await put(store, send);
      this.#sendKept(); // it may be online again
      return;
    }
    await this.ask({ send });
  }

  #sendKept(): void {
    const store = this.#store;
    if (!store || !this.session) {
      return;
    }
    const send = async (send: TabSend) => {
      const { status = 0, message = "" } = await this.#requests.once({ send });
      const settled = isSettled(status);
      if (status && settled) {
        this.failed(failure(status, message));
      }
      this.#resend_ms = settled
        ? OFTEN_MS
        : Math.min(this.#resend_ms * 2, SELDOM_MS);
      if (!settled && status > 0) {
        // The relay can't take the message yet.
        clearTimeout(this.#resend);
        this.#resend = setTimeout(() => this.#sendKept(), this.#resend_ms);
      }
      return settled;
    };
    void import("./queue.js")
      .then(({ empty }) => empty(store, send))
      .catch(() => undefined);
  }

  async claim(key: string, { ttl = CLAIM_MS } = {}): Promise<boolean> {
    const { claimed } = await this.ask({ claim: { key, ttl_ms: ttl } });
    return !!claimed?.won;
  }

  readonly state = states(this);

  async update(changes: Changes): Promise<void> {
    checkChanges(changes);
    return this.#report.change(changes);
  }

  report(): void {
    if (this.session) {
      if (this.#tired && this.hasWork && !this.holds && this.#mayConnect()) {
        this.#reopen();
      } else {
        void this.update({}).catch(() => undefined);
      }
    }
  }

  // --- events ---

  emit<K extends keyof CoreEvents>(name: K, make: () => CoreEvents[K]) {
    return this.#events.emit(name, make);
  }

  on<K extends keyof CoreEvents>(
    name: K,
    listener: (event: CoreEvents[K]) => void,
  ) {
    const off = this.#events.add(name, listener);
    queueMicrotask(() => {
      const known: { [K in keyof CoreEvents]?: CoreEvents[K][] } = {
        leader: this.#leaders().filter(({ epoch }) => epoch),
        presence: [{ devices: devicesOf(this.#group) }],
        status: [this.#fullStatus()],
      };
      if (this.#events.has(name, listener)) {
        known[name]?.forEach((event) => listener(event));
      }
    });
    return off;
  }

  #note(text: string): void {
    this.#log.push({ time: Date.now(), text });
    this.#log.splice(0, this.#log.length - LOG_MAX);
  }

  #fullStatus(): Status {
    return { ...this.#status, transport: this.#link.transport };
  }

  /** Our own knowledge wins over the relay's view, because it's newer. */
  #leaders(): Leader[] {
    const views = [this.#group.devices[this.device], this.#group.leader];
    return SCOPES.map((scope, at) => {
      const { leads, epoch } = this.#leads[at];
      const view = leads
        ? { device: this.device, tab: this.tab, epoch }
        : views[at];
      const { device = "", tab = "" } = view?.tab ? view : {};
      return {
        scope,
        holder: tab && `${device}/${tab}`,
        device,
        tab,
        epoch: view?.epoch ?? 0,
        isMe: leads,
      };
    });
  }

  #showLeaders(): void {
    this.#leaders().forEach((leader, at) => {
      const shown = JSON.stringify(leader);
      if (shown != this.#shown[at]) {
        this.#shown[at] = shown;
        this.emit("leader", () => leader);
      }
    });
  }

  // --- diagnostics ---

  async #rtt(): Promise<number> {
    await this.ask({ update: {} });
    return this.#requests.times.at(-1)!;
  }

  #snapshot(): Snapshot {
    const both = <T>(of: (index: number) => T): Record<Scope, T> => ({
      device: of(0),
      user: of(1),
    });
    return {
      device: this.device,
      tab: this.tab,
      session: this.session,
      status: this.#fullStatus(),
      leaders: this.#leaders(),
      devices: devicesOf(this.#group),
      roles: both((index) =>
        this.#leads[index].leads ? "leader" : ROLES[this.#roles[index]],
      ),
      right: both((index) =>
        this.#leads[index].leads ? this.#leads[index].until - clock() : 0,
      ),
      queue: this.#requests.size,
      rtt: this.#requests.rtt,
      pings: this.#pings,
      log: [...this.#log],
    };
  }

  async close(): Promise<void> {
    this.#closed.abort();
    this.#leave(false);
    this.#requests.close();
  }
}
