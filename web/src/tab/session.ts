/* A tab's session, and all changes of its state. tab.ts adds the API.
 *
 *    starting --> detached --> opening --> open
 *       first token  ^   roll call |         | a new host or connection: opening
 *                    |- refused, expired ----|
 *                    '- away <-- leaving <---' the page freezes or closes
 *
 * "detached": the tab has a host, but has asked for no session. "deferred" is the
 * same, until storage is read or the page becomes visible. The session's
 * number stays while the tab reconnects, so that a relay can resume it. */
import { warn } from "../arguments.js";
import { randomBytes, randomName } from "../bytes.js";
import type { Cipher } from "../crypt/crypt.js";
import { failure, type Refusal } from "../errors.js";
import {
  CONNECTING,
  PROTOCOL,
  type Ask,
  type HostStatus,
  type ToHost,
  type ToTab,
  type Will,
} from "../host/protocol.js";
import { Alarm } from "../lead/alarm.js";
import { Lead, pack, type Owner } from "../lead/lead.js";
import { subjectOf } from "../storage/claims.js";
import { storeGoodbye, takeGoodbyes } from "../storage/goodbyes.js";
import { Store } from "../storage/store.js";
import type { EndReason, Options, Scope, Transport } from "../types.js";
import {
  CLOSE_FORGOTTEN,
  CLOSE_TOKEN,
  CONFLICT,
  EXPIRED,
  FEATURE_IDLE_SCOPES,
  INVALID,
  LEVEL_DEVICE,
  LEVEL_GROUP,
  LIMIT,
  LOST,
  NOT_ALLOWED,
  NOT_SENT,
  ROLE_BACKUP,
  UNAVAILABLE,
  type RelayFrame,
  type TabOpen,
  type TabState,
} from "../wire/wire.js";
import { isPhone, watchCapabilities } from "./capabilities.js";
import { clock } from "./clock.js";
import type { CoreEvents } from "./core.js";
import { Emitter } from "./events.js";
import { follow, hidden } from "./lifecycle.js";
import { connectHost, type Link, type LinkOptions } from "./link.js";
import { Liveness } from "./liveness.js";
import { Report } from "./report.js";
import { Requests } from "./requests.js";
import { Start } from "./start.js";
import { Tokens } from "./tokens.js";
import { Wills } from "./wills.js";

type State =
  | "starting"
  | "detached"
  | "deferred"
  | "opening"
  | "open"
  | "leaving"
  | "away";

const OFTEN_MS = 1_000;
const SELDOM_MS = 10_000;
/* After the host has given up on refused tokens, a tab tries again so late. */
const TOKEN_MS = 30_000;
/* Browsers run a hidden page's timers once a second. */
const HIDDEN_TIMER_MS = 1_000;
const LEEWAY_MS = 100;
/* A name may have 128 bytes; this leaves room for a randomName() after it. */
const NAME_BYTES = 115;
const NAMES_KEPT = 4;

export abstract class Session implements Owner {
  device: string;
  tab: string;
  readonly options: Options;
  readonly linkOptions: LinkOptions;
  readonly store: Store;
  readonly leads: [Lead, Lead];
  cipher?: Cipher;
  claims = "";
  subject = "";
  /** Of its newest token, which may be another user's. */
  lastSubject = "";
  user = "";
  session = 0;
  features = 0;
  status = CONNECTING;
  whyClosed: Refusal = {
    status: UNAVAILABLE,
    message: "the client is closed: call connect() again",
  };
  /** The session gave up without work, so it has a cooldown. */
  inCooldown = false;

  protected readonly requests = new Requests((ask) => this.#send(ask));
  readonly reporter: Report;
  readonly events = new Emitter<CoreEvents>();
  roles = [0, 0];
  protected pings = 0;

  #state: State = "starting";
  departure?: EndReason;
  #link!: Link;
  /**
   * Requests wait here until a host has sent its first message. Hosts often change
   * while a page starts, and the tab must know that the last one did nothing.
   */
  #unposted?: Ask[];
  readonly #closed = new AbortController();
  readonly closed = this.#closed.signal;
  readonly #tokens = new Tokens(this, (claims) => this.#chooseHost(claims));
  readonly #liveness = new Liveness(this);
  readonly startup: Start = new Start(this, () => !this.#tokens.isExpired);
  /** Set while the tab reads the stored data that a session needs. */
  #loading?: Promise<void>;
  readonly #wills = new Wills();

  #secret = randomBytes(16);
  #lastOpen?: TabOpen;
  /** The last names that a relay has refused as in use. */
  #refusedNames: string[] = [];
  #openedAt = 0;
  #wasObserver = false; // before this connection
  #tries = 0;
  /** The relay's word for an end that it foresees. It holds until the next ping. */
  #notice?: EndReason;
  #retry?: ReturnType<typeof setTimeout>;

  /** The times of the answered pings, by their numbers. */
  readonly #answered = new Map<number, number>();
  #timer?: ReturnType<typeof setTimeout>;
  readonly #alarm = new Alarm(() => this.#check());

  constructor(options: Options, link: LinkOptions) {
    const { device, urls } = link;
    const scope = options.scope ?? "";
    // A key that is undefined by mistake must not mean plaintext.
    const encrypted = "encrypt" in options && options.encrypt !== false;
    const user = new Lead("user", LEVEL_GROUP, this);
    this.options = options;
    this.linkOptions = link;
    this.device = device;
    this.tab = link.tab;
    this.store = new Store(
      link.records,
      { device, scope, encrypted, urls },
      link.page?.store,
    );
    this.store.stopped = !!link.slot; // a contender has no data
    this.reporter = new Report(options, this);
    this.leads = [new Lead("device", LEVEL_DEVICE, this, user), user];
  }

  abstract changed(why: string): void;
  abstract rested(scope: Scope): void;
  abstract failed(error: unknown): void;
  abstract setStatus(status: HostStatus): void;
  /** Reads the stored data for the tab's token. */
  protected abstract load(): Promise<void>;
  protected abstract claimsChanged(): void;
  /** A host needs these, so that the tab misses nothing. */
  protected abstract get resumption(): Pick<
    ToHost,
    "cursor" | "sent" | "activity"
  >;
  /** The tab has a session on a new connection, or a new session. */
  protected abstract restore(): void;
  /** Repeats the requests that wait, so that they are sent or refused. */
  protected abstract retryWaiting(): void;
  /** The tab must notice a crash of its host for another's sake. */
  protected abstract get needsLock(): boolean;
  /** A contender of this page would leave with a state. */
  protected abstract get holdsRoles(): boolean;

  // --- start and end ---

  /** start.ts says when it resolves. The library keeps trying. */
  protected async connect(calledAt: number): Promise<void> {
    watchCapabilities(() => this.report(), this.closed);
    follow(
      {
        leave: (frozen) => this.depart(frozen),
        warn: () => {
          if (this.holdsRoles) {
            this.#liveness.announceClosing(false);
          }
          if (this.holds) {
            this.post({ deposit: this.#will(false).bye });
          }
        },
        // WebKit has released its lock, so another tab leads already.
        restored: () => this.holds && this.depart(true),
        wake: () => this.wake(),
        seen: () => {
          this.#check(); // its timers depend on visibility
          this.report();
        },
      },
      this.options.lifecycle?.resignOnFreeze != false,
      this.closed,
    );
    if (this.linkOptions.connect) {
      this.#chooseHost("");
    } else {
      void this.#tokens.start();
      if (this.#trustsScope) {
        // A token that is at hand comes first.
        setTimeout(() => void this.#identifyByScope(), 0);
      }
    }
    const { startup } = this;
    const started = startup
      .wait(calledAt)
      .then(() => {
        this.#tokens.stopWaiting();
        return this.#loading;
      })
      .finally(() => startup.identified());
    await Promise.race([started, startup.cutShort]);
  }

  get #trustsScope(): boolean {
    const { scope, wait } = this.options;
    return !!scope && wait === false && this.store.isDurable;
  }

  /** Without claims, a scope names the user, unless several have used it. */
  async #identifyByScope(): Promise<void> {
    if (!this.claims && !this.closed.aborted) {
      await (this.#link ? this.#loading : this.load());
      const users = new Set(this.store.loginsFor("").map(({ user }) => user));
      if (!this.claims && users.size == 1) {
        this.startup.identified();
      }
    }
  }

  closeNow(): void {
    this.startup.succeed();
    this.#closed.abort();
    this.depart(false);
    this.requests.close(this.whyClosed);
  }

  get transport(): Transport {
    return this.#link?.transport ?? this.linkOptions.transports[0];
  }

  /** The tab has a session, and isn't about to end it. */
  get isPresent(): boolean {
    return !!this.session && !this.departure && !this.closed.aborted;
  }

  get #hasHost(): boolean {
    const state = this.#state;
    return state != "starting" && state != "leaving" && state != "away";
  }

  post(message: ToHost): boolean | void {
    // The app's code may run while the tab leaves.
    return (this.#hasHost || !!this.session) && this.#link.post(message);
  }

  /** Tabs share a host if they have the same claims and key, or no token. */
  #chooseHost(claims: string): void {
    const { device, urls, prover } = this.linkOptions;
    const sharers = [this.options.scope, claims, prover?.jkt];
    this.depart(false);
    this.claims = claims;
    this.subject = subjectOf(claims);
    this.claimsChanged();
    this.linkOptions.name = JSON.stringify([
      PROTOCOL,
      device,
      sharers,
      ...urls,
    ]);
    if (this.store.isDurable) {
      const loading = (this.#loading = this.load().then(() => {
        if (this.#loading == loading) {
          this.#loading = undefined;
          // Without claims, the last user may be another: a relay gets its time to tell.
          if (claims || this.linkOptions.room) {
            this.startup.identified();
          }
          this.#open();
        }
      }));
    }
    this.#arrive();
  }

  #arrive(): void {
    const { connect = connectHost } = this.linkOptions;
    if (!this.closed.aborted) {
      const way = this.cipher?.around(connect) ?? connect;
      this.#state = "detached";
      this.#unposted = [];
      this.#link = way(this.linkOptions, (message) => this.receive(message));
      this.#wills.take({ wills: takeGoodbyes(this.store.location) });
      this.#checkLock(true);
    }
  }

  #will(
    frozen: boolean,
    held = this.leads.filter((lead) => lead.owesState),
  ): Will {
    const [device, user] = this.leads.map((lead) =>
      held.includes(lead) ? lead.state : undefined,
    );
    const will = {
      open: { ...this.#lastOpen, session: this.session },
      bye: {
        // A page that freezes closes its contenders.
        frozen: frozen || this.departure == "frozen",
        state: pack({ device, user }, this),
      },
      user: this.user,
    };
    if (held.length) {
      this.#liveness.announceClosing(this.#state == "leaving" && !frozen);
      this.events.emit("will", () => will);
    }
    return will;
  }

  /** The page's code may stop after this, so it leaves nothing for later. */
  depart(frozen: boolean): void {
    if (!this.#hasHost) {
      return;
    }
    if (frozen) {
      this.#liveness.announceFreezing();
    }
    this.#postRequests();
    const how = frozen ? "frozen" : "closed";
    // A contender leaves with its page, which the relay may have removed from a room.
    // An erased user's connection closes before its rooms get their notices.
    this.departure =
      this.linkOptions.page?.departure ||
      (this.status.code == CLOSE_FORGOTTEN && "forgotten") ||
      (this.status.state == "closed" && this.#notice) ||
      how;
    if (this.holdsRoles) {
      this.#liveness.announceClosing(true);
    }
    this.events.emit("leave", () => frozen);
    this.#state = "leaving";
    const held = this.leads.filter((lead) => lead.owesState);
    this.#dropLeads(how, this.departure);
    // Listeners of the signal may have set a state.
    const will = this.#will(frozen, held);
    const unsent = this.#link.post({
      bye: will.bye,
      will: this.session ? will : undefined,
    });
    if (held.length && (unsent || this.status.state != "online")) {
      storeGoodbye(this.store.location, will);
    }
    this.#state = "away";
    this.#link.close();
    this.#liveness.release();
    this.session = 0;
    this.departure = undefined;
    // If another tab thinks that this one crashed, it can close only the old
    // session, not the next one.
    this.#secret = randomBytes(16);
    clearTimeout(this.#timer);
    clearTimeout(this.#retry);
    this.requests.lose(LOST);
  }

  /** `opens`: the tab doesn't wait for its next attempt. */
  wake(opens = this.#state == "deferred"): void {
    this.#check();
    if (this.#state == "away") {
      this.#arrive();
    } else if (this.#hasHost) {
      this.#link.post({ wake: true });
      if (opens) {
        this.#open();
      }
    }
  }

  /** React's hooks have a new token. */
  wakeNow(): void {
    this.wake(true);
  }

  #mayConnect(): boolean {
    const when = this.options.lifecycle?.connectWhenHidden ?? "desktop";
    return !hidden() || when == "always" || (when == "desktop" && !isPhone());
  }

  /** Asks for a session, or resumes the old one. `isNew`: the connection or session is. */
  #open(isNew = false): void {
    // Pings for other tabs arrive here too and must not extend rights from the
    // last connection.
    this.leads.forEach((lead) => lead.hold());
    clearTimeout(this.#retry);
    if (!this.#hasHost) {
      return;
    }
    if (this.#loading || !this.#mayConnect()) {
      this.#state = "deferred";
      return;
    }
    // A grant may cross a repeated open, so rights still count from the first.
    if (isNew || (this.#state != "opening" && this.#state != "open")) {
      this.#openedAt = clock();
    }
    this.#state = "opening";
    this.#wasObserver = this.reporter.idle;
    this.#lastOpen = {
      name: this.tab,
      ...this.reporter.whole(),
      observer: this.options.eligible?.tab == false,
      session: this.session,
      secret: this.#secret,
      slot: this.linkOptions.slot,
      is_role: !!this.linkOptions.per,
      per_device: this.linkOptions.per == "device",
      failover_ms: Math.floor(this.options.failover ?? 0),
    };
    const lock = this.#liveness.lock || undefined; // "" would give one back
    this.#link.post({
      lock,
      open: this.#lastOpen,
      openedAt: this.#openedAt,
      takesChanges: true,
      ...this.resumption,
    });
  }

  /** Opens a new session, which may lead immediately. */
  #reopen(): void {
    void this.attempt({ leave: { frozen: false } });
    this.session = 0;
    this.#open(true);
  }

  #openIn(ms: number): void {
    clearTimeout(this.#retry);
    this.#retry = setTimeout(() => this.#open(), ms);
  }

  // --- messages from the host ---

  /** No listener may see a term whose time is over. False: the tab has left. */
  protected admitData(): boolean {
    this.leads.forEach((lead) => lead.leads && lead.check());
    return this.#hasHost;
  }

  /** Returns false if the tab has left. */
  protected receive(message: ToTab): boolean {
    const { rollCall, frame, counted, status, wills } = message;
    if (!frame?.ping) {
      this.#check(); // a ping may extend the right first
    }
    if (!this.#hasHost) {
      return false;
    }
    this.#wills.take(message);
    this.features = message.features ?? this.features;
    const goodbyes = frame ? [] : wills?.filter(({ bye }) => bye);
    if (goodbyes?.length) {
      // The last host may report a goodbye after the next one has started.
      this.post({ wills: goodbyes });
    }
    if (message.unlock && !this.#liveness.lock) {
      this.#liveness.release();
    }
    if (rollCall && counted == undefined) {
      // It's a new host, which knows nothing of pending requests.
      this.#unposted &&= [];
      this.requests.lose(this.#unposted ? NOT_SENT : LOST);
    } else {
      this.#postRequests();
    }
    if (rollCall || message.reopen) {
      this.#open(true);
    }
    this.#tokens.receive(message);
    this.startup.receive(message);
    if (status) {
      this.#onStatus(this.#tokens.explain(status));
    }
    if (frame) {
      this.#onFrame(frame, message);
    }
    return true;
  }

  /** A right starts with the last answer or open that the relay has certainly got. */
  #startOfRight({ counted = 0, openedAt = this.#openedAt }: ToTab): number {
    // Until the open is answered, a frame may have crossed it.
    return this.#state == "opening"
      ? -Infinity
      : Math.max(openedAt, this.#answered.get(counted) ?? -Infinity);
  }

  #onFrame(frame: RelayFrame, message: ToTab): void {
    const { re, ping, state, offer, grant, revoke, why } = frame;
    const lead = this.leads[((offer ?? grant ?? revoke)?.level ?? 0) - 1];
    const from = this.#startOfRight(message);
    if (ping || (why && !revoke)) {
      this.#notice = why;
    }
    if (ping) {
      this.pings++;
      this.#answered.set(ping.seq, clock());
      this.post({ echo: ping.seq });
      for (const seq of this.#answered.keys()) {
        if (seq < message.counted!) {
          this.#answered.delete(seq);
        }
      }
      this.leads.forEach((each) => each.renew(from + ping.right_ms));
      this.#check();
    }
    if (state) {
      if (state.resumed && this.#wasObserver && !this.features) {
        this.#reopen(); // with an older relay, an observer stays one forever
        return;
      }
      if (state.session) {
        if (this.options.failover && !state.has_failover) {
          warn(
            this.linkOptions.page ?? this,
            "failover needs a newer relay and cluster, so it's ignored",
          );
        }
        this.#onSession(state);
      } else {
        this.#onRefusal(frame);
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
      void lead?.revoke(revoke, why);
    }
    if (re) {
      this.requests.answer(frame);
    }
  }

  #onStatus(status: HostStatus): void {
    const { state, reason, code } = status;
    const before = this.status;
    if (state == "closed") {
      this.startup.fail(Object.assign(failure(NOT_ALLOWED, reason), { code }));
      if (code == CLOSE_FORGOTTEN) {
        this.#dropLeads(reason, "forgotten"); // its session is gone
      }
      if (code == CLOSE_TOKEN && typeof this.options.token == "function") {
        this.#openIn(TOKEN_MS * (1 + Math.random()));
      }
    } else if (state == "offline" && code != CLOSE_TOKEN) {
      this.startup.succeed();
    } else if (state == "online") {
      this.startup.welcomed();
    }
    // After refused tokens, the tab stays closed until one is accepted.
    const tries = before.state == "closed" && before.code == CLOSE_TOKEN;
    if (!tries || state == "online") {
      this.setStatus(status);
    }
    if (state == "closed") {
      this.retryWaiting();
    }
  }

  #onSession({ session, resumed, device_role, group_role }: TabState): void {
    const isNew = session != this.session;
    if (isNew) {
      this.#dropLeads("its session has ended", this.#notice);
      this.leads.forEach((lead) => lead.forgetResignation());
      this.changed(resumed ? "session resumed" : "session opened");
      this.inCooldown = false;
    }
    if (!this.#hasHost) {
      return; // a term's listener has closed the client
    }
    this.session = session;
    // The refusal of an earlier open may have chosen yet another name.
    this.tab = this.#lastOpen?.name ?? this.tab;
    this.roles = [device_role, group_role];
    this.#tries = 0;
    clearTimeout(this.#retry);
    this.startup.succeed();
    // Not earlier, because the last host's message that the tab left may
    // arrive after this one's start.
    const wills = this.#wills.all;
    if (wills) {
      this.post({ wills });
    }
    if (isNew || this.#state != "open") {
      this.#state = "open";
      this.restore();
    }
  }

  #onRefusal({ status = 0, message = "", retry_ms }: RelayFrame): void {
    this.#state = "detached";
    this.session = 0;
    this.#dropLeads(message, this.#notice);
    this.changed(`no session: ${message}`);
    if (status == INVALID && this.#refusedNames.length) {
      // The refusal of a name was outdated: the relay has the tab under that name.
      this.tab = this.#refusedNames.pop()!;
      this.#openIn(0);
      return;
    }
    if (status == NOT_ALLOWED || status == INVALID) {
      this.startup.fail(failure(status, message));
      this.#onStatus({ ...this.status, state: "closed", reason: message });
      return; // it would be refused again
    }
    if (status == LIMIT) {
      this.failed(failure(status, message));
    }
    // Messages find a role's holder by the name of its page.
    if (status == CONFLICT && !this.linkOptions.per) {
      const refused = this.#lastOpen?.name ?? this.tab;
      this.#refusedNames = [...this.#refusedNames, refused].slice(-NAMES_KEPT);
      const { tab } = this.linkOptions;
      const start = new Uint8Array(NAME_BYTES);
      const { read } = new TextEncoder().encodeInto(tab, start);
      this.tab = `${tab.slice(0, read)}-${randomName()}`;
    }
    const soon = status == CONFLICT || status == EXPIRED;
    this.#openIn(retry_ms || (soon ? this.#tries * OFTEN_MS : SELDOM_MS));
    this.#tries++;
  }

  // --- leading ---

  #dropLeads(sentence: string, why?: EndReason): void {
    this.leads.forEach((lead) => lead.drop(sentence, why));
  }

  get lapse(): Owner["lapse"] {
    const seen = this.status.state == "online" ? "silent" : "disconnected";
    return (
      this.linkOptions.page?.lapse ?? [
        "the relay doesn't answer",
        this.#notice || seen,
      ]
    );
  }

  get hasLateTimers(): boolean {
    return hidden() && this.transport != "worker" && !this.#alarm.works;
  }

  get hasWork(): boolean {
    return this.leads.some((lead) => lead.hasWork);
  }

  get holds(): boolean {
    return this.leads.some((lead) => lead.holds);
  }

  /** The backup, too, must notice at once if the host crashes with the leader. */
  get isLeaderOrBackup(): boolean {
    return this.holds || this.roles[0] == ROLE_BACKUP;
  }

  /** The relay can leave a scope to other tabs. A slot is a single scope. */
  get knowsIdle(): boolean {
    return !this.linkOptions.slot && !!(this.features & FEATURE_IDLE_SCOPES);
  }

  get isFailing(): boolean {
    return this.leads.some((lead) => lead.isFailing);
  }

  /** For the report: whether the tab is idle, by scope. */
  reportIdle(): boolean[] {
    return this.leads.map(
      (lead) => lead.reportIdle(this.knowsIdle) && !this.linkOptions.slot,
    );
  }

  leeway(): number {
    return this.hasLateTimers ? HIDDEN_TIMER_MS + LEEWAY_MS : LEEWAY_MS;
  }

  /** Ends the terms whose time is over, and plans the next check. */
  #check(): void {
    const ms = Math.min(...this.leads.map((lead) => lead.check()));
    clearTimeout(this.#timer);
    if (!this.#hasHost) {
      return;
    }
    this.#checkLock(!hidden());
    if (ms < Infinity) {
      this.#timer = setTimeout(() => this.#check(), ms);
      // A hidden page's own timers may be late.
      if (this.transport != "worker") {
        this.#alarm.set(ms);
      } else if (hidden()) {
        this.post({ alarm: ms });
      }
    }
  }

  /** `isActive`: the page takes its lock even if it doesn't lead. */
  #checkLock(isActive: boolean): void {
    const { slot, page } = this.linkOptions;
    if (!slot) {
      this.#liveness.check(isActive || this.isLeaderOrBackup || this.needsLock);
    } else if (this.isLeaderOrBackup && page instanceof Session) {
      page.#liveness.check(true);
    }
  }

  report(): void {
    if (this.session) {
      if (
        this.inCooldown &&
        this.hasWork &&
        !this.holds &&
        this.#mayConnect()
      ) {
        this.#reopen();
      } else {
        void this.reporter.change({}).catch(() => undefined);
      }
    }
  }

  // --- requests ---

  ask(frame: Ask): Promise<RelayFrame> {
    return this.requests.ask(frame);
  }

  attempt(frame: Ask): Promise<RelayFrame> {
    return this.requests.attempt(frame);
  }

  #send(ask: Ask): void {
    const { state, reason } = this.status;
    // A leader may send a last message while it closes, because its session
    // ends only with the goodbye.
    const canPost = this.#hasHost || (ask.send && this.session);
    const isRefused = state == "closed" && !this.session;
    if (!canPost || isRefused) {
      // A room that has ended has its own status for that.
      const isRoomOver = this.linkOptions.room && this.closed.aborted;
      const status = isRefused && !isRoomOver ? NOT_ALLOWED : NOT_SENT;
      this.requests.answer({ re: ask.id, status, message: reason });
    } else if (!this.#unposted) {
      this.#link.post({ ask });
    } else if (this.#unposted.push(ask) == 1) {
      this.#link.post({}); // a host greets a tab at its first message
    }
  }

  #postRequests(): void {
    const asks = this.#unposted;
    this.#unposted = undefined;
    asks?.forEach((ask) => this.#link.post({ ask }));
  }
}
