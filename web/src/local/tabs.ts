/* One client among the tabs of its browser: its local roles, and its view of the
 * others. It joins the table (table.ts) while its page is awake, lets each role
 * decide after each reading (role.ts), and has one timer for all of them. */
import { digest } from "../bytes.js";
import { isWebKit } from "../engine.js";
import { BatonError, failure } from "../errors.js";
import { Alarm } from "../lead/alarm.js";
import type { Run } from "../lead/job.js";
import { isRoleName } from "../lead/names.js";
import { clock } from "../tab/clock.js";
import { follow, hidden } from "../tab/lifecycle.js";
import type {
  AnyTerm,
  Capabilities,
  EndReason,
  Handler,
  Leader,
  Message,
  Options,
  RequestOptions,
  RoleOptions,
  SendOptions,
  Target,
} from "../types.js";
import { UNAVAILABLE, UNSUPPORTED } from "../wire/wire.js";
import { Epochs } from "./epochs.js";
import { LastTerms, STATES_MAX } from "./last-terms.js";
import { Lease } from "./lease.js";
import { Mailbox } from "./mailbox.js";
import { platform } from "./platform.js";
import {
  RENEW_MS,
  RIGHT_MS,
  type Entry,
  type OfUser,
  type Post,
  type Presence,
  type RoleKey,
  type Row,
  type TermNote,
} from "./protocol.js";
import {
  candidatesOf,
  isBetter,
  nameOf,
  Role,
  type Candidate,
  type RoleOwner,
} from "./role.js";
import { Table, type Reading, type TableOwner } from "./table.js";
import { View } from "./view.js";

const NO_MEANS =
  "this page can't elect a leader: it has neither Web Locks nor IndexedDB";
const SPLIT =
  "a tab that was open when the site's data was cleared still leads: reload it";
const TOO_BUSY =
  "this tab keeps losing its terms, because it blocks for longer than its lease: move that work to a worker";
/* The pause before a tab joins again, after the browser has refused its locks. */
const REJOIN_MS = 3000;

export interface LocalOwner {
  readonly options: Options;
  readonly device: string;
  readonly tab: string;
  readonly closed: AbortSignal;
  failed(error: unknown): void;
  /** Adds a line to the log. */
  changed(why: string): void;
  showLeader?(leader: Leader): void;
  /** The result of tabs() has changed. */
  showTabs?(): void;
  /** `trouble` has changed. */
  showTrouble?(): void;
  deliver?(message: Message): void;
  /** The tab has been away from the channel, and may have missed messages. */
  missed?(): void;
  /** The newest handler of the tab's respond(). */
  handler?(): Handler | undefined;
  /** Gets the values of the other tabs' broadcast(). */
  hear?(value: never): void;
  /** Another tab is about to store the version of state() with this number. */
  expectMap?(number: number): void;
}

/**
 * "alone": the client has no URL. "connected": it has one, and knows only the
 * device's roles. "fallback": the separate election for the option `local`.
 */
export type LocalKind = "alone" | "connected" | "fallback";

export interface LocalChanges extends Pick<
  Capabilities,
  "priority" | "visible"
> {
  features?: string[];
  /** Any JSON value, for the other tabs' tabs(). */
  info?: unknown;
}

const lackOfMeans = (): string => (platform().isShared ? "" : NO_MEANS);

/** Clients with the same result share their elections and their data. */
function partitionOf({ scope = "", device = "" }: Options): string {
  const names =
    typeof scope == "string" ? scope : Object.entries(scope ?? {}).sort();
  return digest(JSON.stringify([names, device]));
}

export class LocalTabs implements TableOwner, RoleOwner {
  /** Resolves after the first reading of the table. */
  readonly ready: Promise<void>;
  readonly owner: LocalOwner;
  readonly partition: string;
  readonly isAlone: boolean;
  readonly isFallback: boolean;
  readonly epochs = new Epochs();
  readonly lastTerms: LastTerms;
  /** Absent while the page is frozen, and after close. */
  table?: Table;
  user?: string;
  /** Why this tab can't lead, if the browser is the reason. */
  trouble = lackOfMeans();
  /** The former table, until the tab has read a new one. */
  #leftTable?: Table;
  readonly #lease: Lease;
  /** They wait in confirmTerms(). */
  readonly #waiters: (() => void)[] = [];
  readonly #name: string;
  readonly #roles = new Map<RoleKey, Role>();
  readonly #mailbox = new Mailbox(this);
  readonly #settings: LocalChanges;
  #hasRow: boolean;
  readonly #alarm = new Alarm(() => this.#tick());
  #timer?: ReturnType<typeof setTimeout>;
  /** By clock(). */
  #timerDue = Infinity;
  /** When a timer last came late, by performance.now(). */
  #resumedAt = -Infinity;
  readonly #view = new View(this);
  #hasRead = false;

  constructor(owner: LocalOwner, kind: LocalKind) {
    const { options, closed } = owner;
    const { capabilities, features } = options;
    this.owner = owner;
    this.#hasRow = this.isAlone = kind == "alone";
    this.isFallback = kind == "fallback";
    this.partition = partitionOf(options);
    this.#name = `baton-local/${this.partition}`;
    this.lastTerms = new LastTerms(this.#name, this, !!options.encrypt);
    this.#settings = { ...capabilities, features };
    // With a URL, the option is about the relay's pings.
    this.#lease = new Lease(this.isAlone ? options.failover : undefined);
    this.ready = this.#join();
    const life = {
      leave: (frozen: boolean) => {
        this.#leave(
          frozen ? "the page freezes" : "the page closes",
          frozen ? "frozen" : "closed",
        );
        this.#mailbox.abandonRequests("this tab has frozen or closed");
      },
      // WebKit drops the lock requests of a page that is closing.
      warn: () => isWebKit() && this.#hasState && this.table?.announceGoodbye(),
      restored: () => void this.#join(),
      wake: () => {
        this.#lease.woke();
        void this.#join();
      },
      seen: () => void this.refresh(),
    };
    follow(life, options.lifecycle?.resignOnFreeze != false, closed);
    closed.addEventListener("abort", () => {
      this.#leave(
        this.isFallback ? "the local election is over" : "the client is closed",
        this.isFallback ? "replaced" : "closed",
      );
      this.#roles.forEach((role) => role.close());
      this.#setTimer(Infinity);
    });
  }

  // --- for the client ---

  lead(name: string, run: Run, options: RoleOptions = {}): () => void {
    if (this.trouble) {
      queueMicrotask(() => this.#reportTrouble());
    }
    const key: RoleKey = `${(isRoleName(name) && options.per) || "user"}/${name}`;
    const role = this.#roles.get(key) ?? new Role(key, this);
    this.#roles.set(key, role);
    this.#hasRow = true;
    const off = role.add(run, options);
    // The next row has the claim already, which saves one reading.
    if (this.table?.isUncontested(key)) {
      role.startClaim();
    }
    return off;
  }

  async resign(
    name: string,
    { reason, to }: { reason?: string; to?: string } = {},
  ): Promise<void> {
    const lead = [...this.#roles.values()].find(
      ({ lead }) => lead.scope == name && lead.held,
    )?.lead;
    if (lead && to && to != "backup") {
      throw new BatonError(
        "CONFLICT",
        `"${name}" can't pass to another device: this browser elects it`,
      );
    }
    await lead?.resign(reason);
  }

  /** Only the first user counts. The tab loses rivals by it, so its terms go on. */
  logIn(user: string): void {
    if (user && !this.user) {
      this.user = digest(user);
      void this.refresh();
    }
  }

  /** A field that is undefined stays as it is. */
  update(changes: LocalChanges): void {
    const given = Object.entries(changes).filter(
      ([, value]) => value !== undefined,
    );
    Object.assign(this.#settings, Object.fromEntries(given));
    this.#roles.forEach((role) => role.checkConditions());
    void this.refresh();
  }

  /** Resolves when the tab has written its changes, and has read the table again. */
  async refresh(): Promise<void> {
    await this.table?.sync();
  }

  /**
   * A blocked tab can't renew its right. If it knows no rival, its terms go on
   * unless the next reading shows an eviction. Returns a promise of that reading
   * while such a term waits for it, and otherwise undefined.
   */
  confirmTerms(): Promise<void> | undefined {
    const isOverdue = [...this.#roles.values()].some((role) => role.isOverdue);
    if (isOverdue && !this.#mayBeEvicted) {
      void this.refresh();
      return new Promise((resolve) => this.#waiters.push(resolve));
    }
  }

  /** A rival for one role evicts the whole row, which ends all of this tab's terms. */
  get #mayBeEvicted(): boolean {
    const rivals = this.table?.rivals ?? [];
    return [...this.#roles].some(
      ([key, { holds }]) => holds && rivals.some(({ roles }) => roles[key]),
    );
  }

  /** True if any tab contends for it. */
  hasDeviceRole(name: string): boolean {
    return candidatesOf(this.rows, `device/${name}`).some(
      ({ hasEnded }) => !hasEnded,
    );
  }

  leaders(): Leader[] {
    return this.#view.leaders();
  }

  roles(): Record<string, string> {
    return this.#byName(({ lead, candidacy }, key) => {
      if (lead.leads || candidacy?.score == undefined) {
        return lead.leads ? "leader" : "observer";
      }
      return this.backupOf(key)?.row.id == this.table?.id
        ? "backup"
        : "candidate";
    });
  }

  rights(): Record<string, number> {
    return this.#byName(({ lead }) =>
      lead.leads ? Math.max(lead.until - clock(), 0) : 0,
    );
  }

  #byName<T>(of: (role: Role, key: RoleKey) => T): Record<string, T> {
    return Object.fromEntries(
      [...this.#roles].map(([key, role]) => [nameOf(key), of(role, key)]),
    );
  }

  /** The clients without a URL, the oldest first. */
  tabs(): Presence[] {
    return this.#view.tabs();
  }

  /** Resolves with the message's id. */
  send(
    to: Target,
    data: unknown,
    how: AnyTerm | SendOptions = {},
  ): Promise<string> {
    return this.#mailbox.send(to, data, "epoch" in how ? { term: how } : how);
  }

  request(
    to: Target,
    data: unknown,
    options: RequestOptions = {},
  ): Promise<unknown> {
    return this.#mailbox.request(to, data, options);
  }

  /** Passes a cloneable value to the other clients without a URL. */
  broadcast(broadcast: object): void {
    this.post({ broadcast });
  }

  post(post: Post): void {
    if (this.table) {
      this.table.post(post);
    } else if (!this.trouble) {
      // The app may send while its page closes, and a commit may follow close().
      const channel = platform().channel(this.#name);
      channel.postMessage(["", post]);
      channel.close();
    }
  }

  /** From term.respond() or else `ofTab`, while this tab holds that role of the device. */
  handlerOf(name: string, ofTab?: Handler): Handler | undefined {
    return this.roleOf(`device/${name}`)?.lead.handlerOr(ofTab);
  }

  /** Erases the states that terms have left, except other users', and leaves no more. */
  forget(): void {
    this.lastTerms.forget();
    this.#erase(Infinity, this);
    this.post({ erases: { epoch: this.epochs.next(), user: this.user } });
  }

  #erase(epoch: number, tab: OfUser): void {
    this.lastTerms.erase(epoch, tab);
    this.#roles.forEach((role) => role.erase(epoch, tab));
    void this.refresh();
  }

  // --- for the mailbox ---

  /** Of this tab and its rivals, the oldest first. Its own may not be written yet. */
  get rows(): Row[] {
    return this.#rowsWith(this.table ?? this.#leftTable);
  }

  /** The same, but a tab that rejoins keeps its last rivals until it has read. */
  get knownRows(): Row[] {
    return this.#rowsWith(this.#leftTable ?? this.table);
  }

  #rowsWith(table?: Table): Row[] {
    const id = this.table?.id ?? "";
    const rivals = table?.rivals ?? [];
    const entry = this.entry();
    const own = entry ? [{ ...entry, id, version: 0, highest: 0 }] : [];
    return [...rivals, ...own].sort((a, b) => (a.id < b.id ? -1 : 1));
  }

  /** The page is closing or freezing, and `rows` are the last ones that it knew. */
  get isAway(): boolean {
    return !this.table && !this.trouble && !this.owner.closed.aborted;
  }

  roleOf(key: RoleKey): Role | undefined {
    return this.#roles.get(key);
  }

  holderOf(key: RoleKey, rows = this.rows): Candidate | undefined {
    const leads = this.roleOf(key)?.lead.leads;
    // An evicted tab writes its old term once more before it knows.
    const newest = (row: Row) =>
      this.lastTerms.get(key, row.user ? row : this).epoch;
    return candidatesOf(rows, key).find(({ epoch = -1, row }) =>
      row.id == this.table?.id ? leads : epoch >= newest(row),
    );
  }

  /** A tab without a user may see each user's holder, and prefers one that runs. */
  receiverOf(key: RoleKey): Candidate | undefined {
    const running = this.rows.filter((row) => !this.table?.isQuiet(row));
    return this.holderOf(key, running) ?? this.holderOf(key);
  }

  backupOf(key: RoleKey): Candidate | undefined {
    return candidatesOf(this.rows, key)
      .filter(({ score, claims }) => score != undefined && !claims)
      .sort((a, b) => (isBetter(a, b.score, b.row.id) ? -1 : 1))[0];
  }

  // --- for the roles ---

  get certainMs(): number {
    const writtenMs = (this.table?.writtenUntil ?? 0) - clock();
    return Math.min(this.#lease.usualMs, writtenMs);
  }

  /** The priority decides, and among equals the visibility. */
  scoreOf({ feature, priority }: RoleOptions): number | undefined {
    const settings = this.#settings;
    if (
      this.trouble ||
      this.owner.options.eligible?.tab == false ||
      (feature && !settings.features?.includes(feature))
    ) {
      return undefined;
    }
    const rank = Math.round(priority ?? settings.priority ?? 0) || 0;
    return 2 * Math.max(-100, Math.min(rank, 100)) + +this.#isVisible;
  }

  isAnswering(key: RoleKey): boolean {
    return this.#mailbox.isAnswering(key);
  }

  announce(note: TermNote): void {
    this.table?.post({ terms: [note] });
  }

  changed(why: string): void {
    this.owner.changed(why);
    this.#view.showSoon();
  }

  failed(error: unknown): void {
    this.owner.failed(error);
  }

  // --- for the table ---

  entry(): Entry | undefined {
    if (!this.#hasRow) {
      return undefined;
    }
    const { features = [], info } = this.#settings;
    const roles: Entry["roles"] = {};
    this.#roles.forEach((role, key) => (roles[key] = role.candidacy));
    return {
      tab: this.owner.tab,
      visible: this.#isVisible,
      features,
      info,
      isAlone: this.isAlone,
      user: this.user,
      roles,
      rightMs: this.#rightMs,
    };
  }

  get #rightMs(): number {
    const { others = [], rivals = [] } = this.table ?? {};
    const hasRival = rivals.some(({ roles }) =>
      [...this.#roles.keys()].some((key) => roles[key]),
    );
    // A tab of 0.5.0 would evict this one after the usual time.
    return others.every(({ rightMs }) => rightMs)
      ? this.#lease.rightMs(hasRival)
      : RIGHT_MS;
  }

  evicted(): void {
    this.#lease.countEviction();
  }

  /** Terms that wait for a reading end now: a rival has opened meanwhile. */
  lostRow(): void {
    this.#roles.forEach(({ lead }) => lead.check());
  }

  decide(reading?: Reading): void {
    const table = this.table!;
    const isFirst = !this.#hasRead;
    const beganAt = performance.now();
    const { leadUntil } = table.outsiders;
    this.#hasRead = true;
    this.#setTrouble(leadUntil > beganAt ? SPLIT : lackOfMeans());
    if (this.#leftTable) {
      this.#leftTable = undefined;
      this.owner.missed?.();
    }
    if (table != this.table) {
      return; // the app's code has closed the client
    }
    if (isFirst && !this.#roles.size && !table.others.length) {
      return; // nothing to decide or to show, and connect() is waiting
    }
    if (reading) {
      this.#measurePause(reading);
    }
    const settlesAt = table.others.length ? table.settlesAt : 0;
    let due = Math.min(...[leadUntil, settlesAt].filter((at) => at > beganAt));
    // A term begins, or begins again after a lapse, only with the longer lease.
    const isTooShort =
      reading && !reading.wasEvicted && this.#rightMs > reading.own!.rightMs!;
    for (const [key, role] of this.#roles) {
      const waits = isTooShort && (role.hasLapsed || !role.holds);
      due = Math.min(due, role.decide(table, waits ? undefined : reading));
      if (table != this.table) {
        return; // the app's code has closed the client
      }
      if (!role.candidacy) {
        this.#roles.delete(key);
      }
    }
    [...this.#roles]
      .filter(([, role]) => role.candidacy?.hasEnded)
      .slice(0, -STATES_MAX)
      .forEach(([key]) => this.#roles.delete(key));
    if (reading) {
      const { own, until } = reading;
      const holds = own && [...this.#roles.values()].some((one) => one.holds);
      this.#lease.renewed(
        holds ? { at: beganAt, until, rightMs: own.rightMs! } : undefined,
      );
    }
    this.#setTimer(due - performance.now());
    this.#view.show();
    this.#resumeCalls();
  }

  #measurePause({ wasEvicted }: Reading): void {
    const hasLost = [...this.#roles.values()].some(
      ({ holds, hasLapsed }) => hasLapsed || (holds && wasEvicted),
    );
    if (!this.#lease.measure(hasLost)) {
      this.failed(failure(UNAVAILABLE, TOO_BUSY));
    }
  }

  #resumeCalls(): void {
    this.#waiters.splice(0).forEach((resume) => resume());
    this.#mailbox.retry();
  }

  receive(
    { terms, erases, goodbye, mail, broadcast, stores }: Post,
    from: string,
  ): void {
    if (erases) {
      this.#erase(erases.epoch, erases);
    }
    for (const note of terms ?? []) {
      this.epochs.learn(note.epoch);
      if (this.lastTerms.learn(note)) {
        void this.refresh();
      }
    }
    if (goodbye) {
      this.#mailbox.takeGoodbye(from, goodbye);
    } else if (mail) {
      this.#mailbox.receive(mail, from);
    } else if (broadcast && this.isAlone) {
      this.owner.hear?.(broadcast as never);
    } else if (stores) {
      this.owner.expectMap?.(stores);
    }
  }

  broken(error?: unknown): void {
    this.#leave("the browser has taken its locks", "frozen");
    if (!error) {
      void this.#join();
      return;
    }
    this.#mailbox.abandonRequests("the browser refuses this page's locks");
    this.#setTrouble(`the browser refuses this page's locks: ${String(error)}`);
    // The user may change the setting, and stalled storage may recover.
    this.#setTimer(this.owner.closed.aborted ? Infinity : REJOIN_MS);
    void platform().locks.recovery?.then(() => {
      if (this.trouble) {
        void this.#join();
      }
    });
  }

  #setTrouble(trouble: string): void {
    if (trouble != this.trouble) {
      this.trouble = trouble;
      // The owner may still be in its constructor.
      queueMicrotask(() => this.owner.showTrouble?.());
      this.#roles.forEach((role) => role.checkConditions());
      if (this.#roles.size) {
        this.#reportTrouble();
      }
    }
  }

  #reportTrouble(): void {
    const { trouble } = this;
    if (trouble) {
      this.failed(
        failure(trouble == SPLIT ? UNAVAILABLE : UNSUPPORTED, trouble),
      );
    }
  }

  // --- the page's life ---

  get #isVisible(): boolean {
    const { visible = "auto" } = this.#settings;
    return visible == "auto" ? !!globalThis.document && !hidden() : !!visible;
  }

  get #hasState(): boolean {
    return [...this.#roles.values()].some(
      ({ holds, lead }) => holds && lead.state !== undefined,
    );
  }

  #join(): Promise<void> {
    try {
      if (!this.owner.closed.aborted) {
        this.table ??= new Table(this.#name, this, this.#leftTable);
      }
    } catch (error) {
      this.broken(error); // Firefox refuses a channel if storage is forbidden
    }
    return this.refresh();
  }

  #leave(sentence: string, why: EndReason): void {
    const { table } = this;
    if (table) {
      // The goodbye may be lost or late, so storage takes all of this tab's states.
      if ([...this.#roles.values()].some(({ holds }) => holds)) {
        this.lastTerms.trim();
      }
      // The app's listeners for the abort may still send.
      const terms = [...this.#roles.values()].flatMap(
        (role) => role.leave(sentence, why) ?? [],
      );
      if (terms.length) {
        table.announceGoodbye();
      }
      this.table = undefined;
      this.#leftTable = table.hasRead ? table : (this.#leftTable ?? table);
      table.close({ terms, goodbye: this.#mailbox.leave() });
      this.#lease.renewed();
      this.#setTimer(Infinity);
      this.#resumeCalls();
    }
  }

  #setTimer(wantedMs: number): void {
    const ends = [...this.#roles.values()].map(({ lead }) =>
      lead.leads ? lead.until - clock() : 0,
    );
    const ms = Math.ceil(
      Math.max(Math.min(wantedMs, ...ends.filter((end) => end > 0)), 1),
    );
    clearTimeout(this.#timer);
    this.#timerDue = clock() + ms;
    if (ms < Infinity) {
      this.#timer = setTimeout(() => this.#tick(), ms);
      if (hidden()) {
        this.#alarm.set(ms);
      }
    }
  }

  #tick(): void {
    // After a pause, a term without a rival may wait for the next reading.
    if (clock() > this.#timerDue + RENEW_MS) {
      this.#resumedAt = performance.now();
    }
    const wasPaused = performance.now() < this.#resumedAt + RENEW_MS - 1;
    if (!wasPaused || this.#mayBeEvicted) {
      this.#roles.forEach(({ lead }) => lead.check());
    }
    // The terms must also end if that reading never comes.
    const leads = [...this.#roles.values()].some(({ lead }) => lead.leads);
    this.#setTimer(leads ? RENEW_MS : Infinity);
    this.#resumeCalls();
    void (this.trouble ? this.#join() : this.refresh());
  }
}
