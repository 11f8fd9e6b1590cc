/* A tab's side of the protocol: its way to the host, its session, and its
 * rights to lead. tab.ts adds the API.
 *
 * A tab belongs to one user for good. Its first token chooses its host, so that
 * tabs of different users share nothing. The first welcome names the user, and
 * the host refuses a connection as any other. */
import type { Alive } from "./alive.js";
import type { Timer } from "./background.js";
import { claimsOf, subjectOf } from "../storage/claims.js";
import { clock } from "./clock.js";
import type { Cipher } from "../crypt/crypt.js";
import { Emitter } from "./events.js";
import { Lead, pack, type Owner } from "../lead/lead.js";
import { follow, hidden } from "./lifecycle.js";
import { connectHost, type Link, type LinkOptions } from "./link.js";
import type { CoreEvents } from "./part.js";
import { Report } from "./report.js";
import { failure, Requests } from "./requests.js";
import { findBattery, isPhone } from "./senses.js";
import { keep, kept } from "../storage/storage.js";
import {
  CONNECTING,
  HOME,
  TALK,
  type HostStatus,
  type Kin,
  type ToHost,
  type ToTab,
} from "../host/talk.js";
import type { Options, Scope, Transport } from "../types.js";
import {
  AWAY,
  CLOSE_FORGOTTEN,
  CONFLICT,
  DEVICE,
  EXPIRED,
  GROUP,
  IDLE_SCOPES,
  INVALID,
  LIMIT,
  LOST,
  NOT_ALLOWED,
  TOKEN_REFUSED,
  type Cursor,
  type RelayFrame,
  type TabFrame,
  type TabOpen,
  type TabState,
} from "../wire/wire.js";

/* enum Role */
const BACKUP = 3;
const START_MS = 5_000;
/* Without a majority there's no session. But a refusal follows directly after
 * the welcome. */
const REFUSAL_MS = 250;
const OFTEN_MS = 1_000;
const SELDOM_MS = 10_000;
/* After the host has given up on refused tokens, a tab tries again so late. */
const TOKEN_MS = 30_000;
/* Browsers run a hidden page's timers once a second. */
const HIDDEN_TIMER_MS = 1_000;
const LEEWAY_MS = 100;
/* A name may have 128 bytes; this leaves room for a randomName() after it. */
const NAME_BYTES = 115;
/* The user of no token. */
const NOBODY = "/";

const random = (bytes: number): Uint8Array =>
  crypto.getRandomValues(new Uint8Array(bytes));
export const randomName = (): string =>
  Array.from(random(6), (byte) => byte.toString(36).padStart(2, "0")).join("");

/* `declare` keeps a field's empty definition out of client.js. */
export abstract class Session implements Owner {
  declare device: string;
  declare tab: string;
  declare readonly options: Options;
  declare home: string;
  declare cipher?: Cipher;
  /** Of its first token (storage/claims.ts); "": it has had none. */
  claims = "";
  subject = "";
  /** "": no relay has named it yet. */
  user = "";
  session = 0;
  features = 0;
  status = CONNECTING;
  /** The tab's place in the kept messages. */
  declare cursor?: Cursor & { user?: string };

  declare readonly linkOptions: LinkOptions;
  declare readonly leads: [Lead, Lead];
  declare protected readonly requests: Requests;
  declare protected readonly told: Report;
  protected readonly events = new Emitter<CoreEvents>();
  protected roles = [0, 0];
  protected pings = 0;
  /** The session gave up without work, so it has a cooldown. */
  tired = false;

  #link!: Link;
  #here = false; // false: closed or frozen
  readonly #closed = new AbortController();
  readonly closed = this.#closed.signal;
  #first?: { resolve(): void; reject(error: unknown): void };
  #patience?: ReturnType<typeof setTimeout>;
  #alive?: Alive; // absent until its part has loaded
  #kin?: Kin[];
  /** The token that chose the host, until that asks for one. */
  #spare?: ToHost;

  #secret = random(16);
  #open?: TabOpen; // the last one sent
  #opened = false; // the host knows that this tab is alive
  #since = 0; // time of that
  #opening = false; // no state has answered that yet
  #lookedOn = false; // it was an observer before this connection
  #tries = 0;
  #again?: ReturnType<typeof setTimeout>;

  // times of answered pings, by number
  readonly #answered = new Map<number, number>();
  #timer?: ReturnType<typeof setTimeout>;
  #alarm?: Timer; // absent until its part has loaded

  constructor(options: Options, link: LinkOptions) {
    this.options = options;
    this.linkOptions = link;
    this.device = link.device;
    this.tab = link.tab;
    this.home = this.#name(HOME, options.scope ?? "");
    this.requests = new Requests((ask) => {
      const { state, reason } = this.status;
      const refused = state == "closed" && !this.session;
      // A leader may send a last message while it closes, because its session
      // ends only with the goodbye.
      const here = this.#here || (ask.send && this.session);
      if (here && !refused) {
        this.#link.post({ ask });
      } else {
        const status = refused ? NOT_ALLOWED : AWAY;
        this.requests.answer({ re: ask.id, status, message: reason });
      }
    });
    this.told = new Report(options, this);
    const user = new Lead("user", GROUP, this);
    this.leads = [new Lead("device", DEVICE, this, user), user];
  }

  abstract changed(why: string): void;
  abstract rested(scope: Scope): void;

  /**
   * Resolves when a relay has welcomed the tab, or the first attempt failed or
   * takes too long. The library keeps trying.
   */
  start(): Promise<void> {
    const { closed } = this;
    const { signal, lifecycle } = this.options;
    findBattery(() => this.report());
    follow(
      {
        leave: (frozen) => this.depart(frozen),
        warn: () => this.holds && this.post({ deposit: this.#will(false).bye }),
        // WebKit has released its lock, so another tab leads already.
        restored: () => this.holds && this.depart(true),
        wake: () => this.#wake(),
        seen: () => {
          this.#check(); // its timers depend on visibility
          this.report();
        },
      },
      lifecycle?.resignOnFreeze != false,
      closed,
    );
    signal?.addEventListener("abort", () => this.close(), { signal: closed });
    import("./background.js").then(
      ({ equip }) => {
        [this.#alive, this.#alarm] = equip(this, () => this.#check());
        this.#alive.check(this.#here);
        this.#check();
      },
      () => undefined, // then only the relay's pings reveal a crash
    );
    if (this.linkOptions.connect) {
      this.#arrive();
    } else {
      void this.#giveToken();
    }
    return new Promise<void>((resolve, reject) => {
      this.#first = { resolve, reject };
      this.#patience = setTimeout(() => {
        if (!this.#link) {
          this.#choose("");
        }
        resolve();
      }, START_MS);
    }).finally(() => clearTimeout(this.#patience));
  }

  async close(): Promise<void> {
    this.#first?.resolve();
    this.#closed.abort();
    this.depart(false);
    this.requests.close();
  }

  emit<K extends keyof CoreEvents>(name: K, make: () => CoreEvents[K]) {
    return this.events.emit(name, make);
  }

  failed(error: unknown): void {
    if (!this.emit("error", () => error)) {
      console.error(error);
    }
  }

  // --- start and end ---

  get transport(): Transport {
    return this.#link?.transport;
  }

  post(message: ToHost): boolean | void {
    // Parts and user code may run while the tab leaves.
    return (this.#here || !!this.session) && this.#link.post(message);
  }

  #name(version: string, scope: unknown): string {
    return JSON.stringify([
      version,
      this.device,
      scope,
      ...this.linkOptions.urls,
    ]);
  }

  /** Joins the host for these claims. Tabs without a token have their own. */
  #choose(claims: string): void {
    this.depart(false);
    this.claims = claims;
    this.subject = subjectOf(claims);
    this.cursor =
      kept(`${this.home}/cursor/${this.subject}`) ??
      kept(`${this.home}/cursor`);
    this.linkOptions.name = this.#name(TALK, [this.options.scope, claims]);
    this.#arrive();
  }

  #arrive(): void {
    const { connect = connectHost } = this.linkOptions;
    if (this.closed.aborted) {
      return;
    }
    this.#here = true;
    const way = this.cipher?.around(connect) ?? connect;
    this.#link = way(this.linkOptions, (message) => this.receive(message));
    this.#kin = kept(this.home);
    if (this.#kin) {
      keep(this.home);
    }
    this.#alive?.check(true);
  }

  #will(frozen: boolean, held = this.leads.filter((lead) => lead.held)): Kin {
    const [device, user] = this.leads.map((lead) =>
      held.includes(lead) ? lead.state : undefined,
    );
    const will = {
      open: { ...this.#open!, session: this.session },
      bye: { frozen, state: pack({ device, user }, this) },
      user: this.user,
    };
    if (held.length) {
      this.#alive?.ring();
      this.emit("will", () => will);
    }
    return will;
  }

  /**
   * The page's code may stop after this, so everything must be done before it
   * returns.
   */
  depart(frozen: boolean): void {
    if (!this.#here) {
      return;
    }
    this.emit("leave", () => frozen);
    this.#here = false;
    const held = this.leads.filter((lead) => lead.held);
    this.leads.forEach((lead) => lead.drop(frozen ? "frozen" : "closed"));
    // Listeners of the signal may have set a state.
    const will = this.#will(frozen, held);
    const unsent = this.#link.post({
      bye: will.bye,
      will: this.session ? will : undefined,
    });
    if (held.length && (unsent || this.status.state != "online")) {
      // There may be no other tab to say it; then the next page does.
      keep(this.home, [...(kept<Kin[]>(this.home) ?? []), will]);
    }
    this.#link.close();
    this.#alive?.release();
    this.session = 0;
    // If another tab thinks that this one crashed, it can close only the old
    // session, not the next one.
    this.#secret = random(16);
    clearTimeout(this.#timer);
    clearTimeout(this.#again);
    this.requests.lose(LOST);
  }

  #wake(): void {
    this.#check();
    if (this.#here) {
      this.#link.post({ wake: true });
      if (!this.#opened) {
        this.#introduce();
      }
    } else if (this.#link) {
      this.#arrive();
    }
  }

  /** React's hooks have a new token: don't wait for the next attempt. */
  tryToken(): void {
    this.#opened = false;
    this.#wake();
  }

  #mayConnect(): boolean {
    const when = this.options.lifecycle?.connectWhenHidden ?? "desktop";
    return !hidden() || when == "always" || (when == "desktop" && !isPhone());
  }

  #introduce(): void {
    // Pings for other tabs arrive here too and must not extend rights from the
    // last connection.
    this.leads.forEach((lead) => lead.hold());
    this.#opened = this.#here && this.#mayConnect();
    if (!this.#opened) {
      return; // continues when the page becomes visible
    }
    this.#since = clock();
    this.#opening = true;
    this.#answered.clear();
    this.#lookedOn = this.told.idle;
    this.#open = {
      tab: 0,
      name: this.tab,
      ...this.told.whole(),
      observer: this.options.eligible?.tab == false,
      session: this.session,
      secret: this.#secret,
      slot: this.linkOptions.slot,
    };
    const lock = this.#alive?.lock || undefined; // "" would give one back
    this.#link.post({ lock, open: this.#open, cursor: this.cursor });
  }

  /** Opens a new session, which may lead immediately. */
  #reopen(): void {
    void this.once({ leave: { frozen: false } });
    this.session = 0;
    this.#introduce();
  }

  #introduceIn(ms: number): void {
    clearTimeout(this.#again);
    this.#again = setTimeout(() => this.#introduce(), ms);
  }

  async #getToken(): Promise<ToHost> {
    let { token = "" } = this.options;
    try {
      token =
        typeof token == "string"
          ? token
          : await (token as () => string | Promise<string>)();
      if (typeof token != "string") {
        throw new TypeError(`token() gave ${token}, not text`);
      }
      // a token from a file may end with a newline
      return { token: token.trim() };
    } catch (error) {
      return { failed: `no token: ${String(error)}` };
    }
  }

  async #giveToken(): Promise<void> {
    const given = this.#spare ?? (await this.#getToken());
    const claims = claimsOf(given.token);
    this.#spare = undefined;
    if (!this.#link || (claims && !this.claims)) {
      this.#spare = given;
      this.#choose(claims);
    } else {
      // Before the first welcome, only the claims show a change of the user.
      const user =
        this.user || (subjectOf(claims) == this.subject ? "" : NOBODY);
      this.post({ ...given, user });
    }
  }

  // --- messages from the host ---

  /** Returns false if the tab has left. */
  protected receive(message: ToTab): boolean {
    const { roll, needs_token, frame, counted, status, kin } = message;
    if (!frame?.ping) {
      this.#check(); // a ping may extend the right first
    }
    if (!this.#here) {
      return false;
    }
    this.#kin = kin ?? this.#kin;
    this.features = message.features ?? this.features;
    if (kin && !frame) {
      // The last host may report a goodbye after the next one has started.
      this.post({ kin: kin.filter(({ bye }) => bye) });
    }
    if (message.unlock && !this.#alive?.lock) {
      this.#alive?.release();
    }
    if (roll) {
      if (counted == undefined) {
        // It's a new host, which knows nothing of pending requests.
        this.requests.lose(this.session ? LOST : AWAY);
      }
      this.#introduce();
    }
    if (needs_token) {
      void this.#giveToken();
    }
    if (status) {
      this.#online(status);
    }
    if (frame) {
      this.#frame(frame, counted ?? 0);
    }
    return true;
  }

  #frame(frame: RelayFrame, counted: number): void {
    const { re, ping, state, offer, grant, revoke } = frame;
    const lead = this.leads[((offer ?? grant ?? revoke)?.level ?? 0) - 1];
    // The right starts when we sent the last answer that the relay has counted.
    const from = this.#answered.get(counted) ?? this.#since;
    if (ping) {
      this.pings++;
      this.#answered.set(ping.seq, clock());
      this.post({ echo: ping.seq });
      for (const seq of this.#answered.keys()) {
        if (seq < counted) {
          this.#answered.delete(seq);
        }
      }
      this.leads.forEach((each) => each.renew(from + ping.right_ms));
      this.#check();
    }
    if (state) {
      if (state.resumed && this.#lookedOn && !this.features) {
        this.#reopen(); // with an older relay, an observer stays one forever
        return;
      }
      if (state.session) {
        this.#seated(state);
      } else {
        this.#refused(frame);
      }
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
    if (re) {
      // The relay has ended the session while the page was blocked. It has done
      // nothing, so the request waits for the next session.
      const ended = /no tab with that/.test(frame.message!);
      this.requests.answer(ended ? { re, status: AWAY } : frame);
    }
  }

  #online(status: HostStatus): void {
    const { state, reason, code } = status;
    const before = this.status;
    this.user ||= status.user;
    if (state != "connecting") {
      this.#spare = undefined; // it would be old when the host asks
    }
    if (state == "closed") {
      // Waiting requests must be refused, also those that were lost just now
      // and are about to wait.
      setTimeout(() => this.requests.go(), 0);
      this.#first?.reject(
        Object.assign(failure(NOT_ALLOWED, reason), { code }),
      );
      if (code == CLOSE_FORGOTTEN) {
        this.leads.forEach((lead) => lead.drop(reason)); // its session is gone
      }
      if (code == TOKEN_REFUSED && typeof this.options.token == "function") {
        this.#introduceIn(TOKEN_MS * (1 + Math.random()));
      }
    } else if (state == "offline" && code != TOKEN_REFUSED) {
      this.#first?.resolve();
    } else if (state == "online") {
      clearTimeout(this.#patience);
      this.#patience = setTimeout(() => this.#first?.resolve(), REFUSAL_MS);
    }
    // After refused tokens, the tab stays closed until one is accepted.
    const tries = before.state == "closed" && before.code == TOKEN_REFUSED;
    if (!tries || state == "online") {
      this.status = status;
      this.moved(before);
    }
  }

  /** The status has changed. */
  protected abstract moved(before: HostStatus): void;

  #seated({ session, resumed, device_role, group_role }: TabState): void {
    if (session != this.session) {
      this.leads.forEach((lead) => lead.drop("its session has ended"));
      this.changed(resumed ? "session resumed" : "session opened");
      this.tired = false;
    }
    this.session = session;
    this.roles = [device_role, group_role];
    this.#tries = 0;
    clearTimeout(this.#again);
    this.#first?.resolve();
    this.requests.go();
    this.report(); // lead() may have been called since the open
    // Not earlier, because the last host's message that the tab left may
    // arrive after this one's start.
    this.post({ kin: this.#kin });
    if (this.#opening) {
      this.#opening = false;
      this.emit("session", () => undefined);
    }
  }

  #refused({ status = 0, message = "", retry_ms }: RelayFrame): void {
    this.session = 0;
    this.leads.forEach((lead) => lead.drop(message));
    this.changed(`no session: ${message}`);
    if (status == NOT_ALLOWED || status == INVALID) {
      this.#first?.reject(failure(status, message));
      this.#online({ ...this.status, state: "closed", reason: message });
      return; // it would be refused again
    }
    if (status == LIMIT) {
      this.failed(failure(status, message));
    }
    if (status == CONFLICT) {
      const { tab } = this.linkOptions;
      const room = new Uint8Array(NAME_BYTES);
      const { read } = new TextEncoder().encodeInto(tab, room);
      this.tab = `${tab.slice(0, read)}-${randomName()}`;
    }
    const soon = status == CONFLICT || status == EXPIRED;
    this.#introduceIn(retry_ms || (soon ? this.#tries * OFTEN_MS : SELDOM_MS));
    this.#tries++;
  }

  // --- leading ---

  get late(): boolean {
    return hidden() && this.transport != "worker" && !this.#alarm?.works;
  }

  get hasWork(): boolean {
    return this.leads.some((lead) => lead.hasWork);
  }

  get holds(): boolean {
    return this.leads.some((lead) => lead.holds);
  }

  /** The relay can leave a scope to other tabs. A slot is a single scope. */
  get knowsIdle(): boolean {
    return !this.linkOptions.slot && !!(this.features & IDLE_SCOPES);
  }

  /** For the report: whether the tab is idle, by scope. */
  tellIdle(): boolean[] {
    return this.leads.map(
      (lead) => lead.tellIdle(this.knowsIdle) && !this.linkOptions.slot,
    );
  }

  leeway(): number {
    return this.late ? HIDDEN_TIMER_MS + LEEWAY_MS : LEEWAY_MS;
  }

  #check(): void {
    const ms = Math.min(...this.leads.map((lead) => lead.check()));
    clearTimeout(this.#timer);
    if (!this.#here) {
      return;
    }
    // The backup must notice at once if the host crashes with the leader.
    this.#alive?.check(this.holds || this.roles[0] == BACKUP || !hidden());
    if (ms < Infinity) {
      this.#timer = setTimeout(() => this.#check(), ms);
      // A hidden page's own timers may be late.
      if (this.transport != "worker") {
        this.#alarm?.set(ms);
      } else if (hidden()) {
        this.post({ alarm: ms });
      }
    }
  }

  report(): void {
    if (this.session) {
      if (this.tired && this.hasWork && !this.holds && this.#mayConnect()) {
        this.#reopen();
      } else {
        void this.told.change({}).catch(() => undefined);
      }
    }
  }

  // --- requests ---

  ask(frame: TabFrame): Promise<RelayFrame> {
    return this.requests.ask(frame);
  }

  once(frame: TabFrame): Promise<RelayFrame> {
    return this.requests.once(frame);
  }
}
