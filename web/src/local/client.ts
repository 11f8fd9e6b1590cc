/* The API without a relay. tabs.ts has the elections and messages, state.ts and
 * claims.ts the stored data. Storage opens only at its first use. */
import {
  checkName,
  checkOptions,
  isListener,
  requireFunction,
} from "../arguments.js";
import { randomId, randomName } from "../bytes.js";
import { errorFrom, failure, type Refusal } from "../errors.js";
import { replaceOutdated } from "../lead/hot-reload.js";
import type { Run } from "../lead/job.js";
import { checkRole, checkRoleName, NamesInUse } from "../lead/names.js";
import { openView } from "../state/view.js";
import { readHint, writeHint } from "../storage/local.js";
import { storesOf, type Stores } from "../stores.js";
import { checkChanges } from "../tab/capabilities.js";
import { Emitter } from "../tab/events.js";
import type {
  AnyTerm,
  Baton,
  Changes,
  Events,
  Handler,
  Leader,
  LeadOptions,
  Message,
  Options,
  RequestOptions,
  RoleOptions,
  SendOptions,
  SignedOut,
  Snapshot,
  Status,
  Target,
} from "../types.js";
import { UNAVAILABLE, UNSUPPORTED } from "../wire/wire.js";
import { claim, type Claim } from "./claims.js";
import { Presence } from "./presence.js";
import { STATE_WAIT_MS } from "./protocol.js";
import { Register } from "./register.js";
import { isOfPool, leadSlots } from "./slots.js";
import { LocalState, type StoredMap } from "./state.js";
import { LocalTabs } from "./tabs.js";
import type { StoredVersion } from "./versions.js";

/* The stored name of the device would have to wait for IndexedDB. */
const DEVICE = "local";
const SCOPES = ["device", "user"];
const EVENTS = "leader presence message gap conflict status quality error";
const LOG_MAX = 100;
const CLAIM_MS = 30_000;
/* So many messages wait for the first listener. */
const UNHEARD_MAX = 1_000;
const CLOSED = "the client is closed: call connect() again";
const SIGNED_OUT = "the user has signed out: call connect() again";

/** From one tab's client to the others. */
interface Notice {
  map?: StoredMap;
  /** The stamp of a sign-out. */
  out?: number;
}

const needsRelay = (what: string) =>
  failure(UNSUPPORTED, `${what} needs a relay: call connect() with its URL`);

export class LocalClient implements Baton {
  readonly options: Options;
  readonly device: string;
  readonly tab: string;
  readonly ready: Promise<unknown>;
  readonly stores: Stores = storesOf(this);
  readonly debug = {
    snapshot: () => this.#snapshot(),
    ping: () => Promise.reject(needsRelay("ping()")),
  };
  readonly #closed = new AbortController();
  readonly closed = this.#closed.signal;

  readonly #id = randomId();
  readonly #tabs: LocalTabs;
  readonly #inUse = new NamesInUse();
  readonly #presence: Presence;
  readonly #registers: {
    state?: Register<StoredVersion[]>;
    claims?: Register<Claim[]>;
  } = {};
  /** The name of a hint that each sign-out changes, and its value at the start. */
  readonly #outHint: string;
  readonly #outStamp?: number;
  readonly #events = new Emitter<Events>();
  readonly #handlers = new Set<{ handler: Handler }>();
  readonly #unheard: Message[] = [];
  readonly #log: Snapshot["log"] = [];
  readonly #counts = {
    sent: 0,
    lost: 0,
    delivered: 0,
    recovered: 0,
    gaps: 0,
    last: "",
  };
  #state?: LocalState;
  #whyClosed?: Refusal;
  #hasGap = false;
  #shownDevices = "";
  #tabNames: string[] = [];
  #catchUpTimer?: ReturnType<typeof setTimeout>;

  constructor(options: Options) {
    const { device, signal } = options;
    this.options = options;
    this.device = device ?? DEVICE;
    this.tab = options.tab ?? randomName();
    const untilClosed = { signal: this.closed };
    const catchUp = () => this.#catchUp();
    // Before the election's listeners, so that a signed-out tab doesn't lead again.
    globalThis.document?.addEventListener("resume", catchUp, untilClosed);
    globalThis.addEventListener?.("pageshow", catchUp, untilClosed);
    globalThis.addEventListener?.(
      "storage",
      // Without a key, the site's data may have been cleared.
      ({ key }) => key === null && this.#catchUpTwice(),
      untilClosed,
    );
    signal?.addEventListener(
      "abort",
      () => {
        this.close().catch((error) => this.failed(error));
      },
      untilClosed,
    );
    this.#tabs = new LocalTabs(this, "alone");
    // The first use of localStorage blocks, so it overlaps the first reading.
    this.#outHint = `baton-out-${this.#tabs.partition}`;
    this.#outStamp = readHint<number[]>(this.#outHint)?.[0];
    this.#presence = new Presence(this, this.#tabs);
    this.ready = this.#tabs.ready;
  }

  #checkOpen(): void {
    if (this.#whyClosed) {
      throw errorFrom(this.#whyClosed);
    }
  }

  // --- leading ---

  lead(
    name: string,
    run: (term: never) => unknown,
    options?: LeadOptions & RoleOptions & { slots?: number },
  ): () => void {
    const lead = () => this.#contend(name, run, options ?? {});
    return replaceOutdated(`/${name}`, this.closed, lead);
  }

  #contend(
    name: string,
    run: (term: never) => unknown,
    options: LeadOptions & RoleOptions & { slots?: number },
  ): () => void {
    const { slots, warm } = options;
    const more = SCOPES.includes(name) || slots ? "" : " per feature priority";
    checkOptions(this, "lead()", options, `warm local slots${more}`);
    requireFunction("lead()", run);
    if (slots == undefined && SCOPES.includes(name)) {
      return this.#tabs.lead(name, run as Run, { warm });
    }
    checkRole(name, options);
    if (slots != undefined) {
      return this.#inUse.add(name, "pool", () =>
        leadSlots(this.#tabs, name, run as Run, slots),
      );
    }
    const lead = () => this.#tabs.lead(name, run as Run, options);
    return options.per == "device"
      ? lead()
      : this.#inUse.add(name, "role", lead);
  }

  async resign(
    name: string,
    options?: { reason?: string; to?: string },
  ): Promise<void> {
    checkOptions(this, "resign()", options, "reason to");
    if (!SCOPES.includes(name)) {
      checkRoleName(name);
    }
    await this.#tabs.resign(name, options ?? {});
  }

  async update(changes: Changes<unknown>): Promise<void> {
    this.#checkOpen();
    checkChanges(changes);
    this.#presence.change(changes);
    this.#showPresence();
  }

  // --- messages ---

  async send(
    to: Target,
    data: unknown,
    how?: AnyTerm | SendOptions,
  ): Promise<void> {
    try {
      this.#checkReachable(to);
      this.#counts.last = await this.#tabs.send(to, data, how ?? {});
      this.#counts.sent++;
    } catch (error) {
      this.#counts.lost++;
      throw error;
    }
  }

  async request<T>(
    to: Target,
    data: unknown,
    options?: RequestOptions,
  ): Promise<T> {
    this.#checkReachable(to);
    return this.#tabs.request(to, data, options ?? {}) as Promise<T>;
  }

  #checkReachable(to: Target): void {
    if (to == "backend") {
      throw Object.assign(needsRelay('"backend"'), { maybeDone: false });
    }
  }

  respond(handler: Handler<never>): () => void {
    const entry = { handler: handler as Handler };
    if (isListener(this, "respond()", handler)) {
      this.#handlers.add(entry);
    }
    return () => void this.#handlers.delete(entry);
  }

  handler(): Handler | undefined {
    return [...this.#handlers].at(-1)?.handler;
  }

  deliver(message: Message): void {
    if (this.#unheard.push(message) > UNHEARD_MAX) {
      this.#unheard.shift();
      this.#hasGap = true;
    }
    this.#drain();
  }

  missed(): void {
    this.#hasGap = !this.#whyClosed;
    this.#drain();
  }

  #drain(): void {
    if (this.#hasGap && this.emit("gap", () => undefined)) {
      this.#hasGap = false;
      this.#counts.gaps++;
    }
    const next = () => this.#unheard.shift()!;
    while (this.#unheard.length && this.emit("message", next)) {
      this.#counts.delivered++;
    }
  }

  join(): Promise<never> {
    return Promise.reject(needsRelay("join()"));
  }

  // --- stored data ---

  get #map(): Register<StoredVersion[]> {
    return (this.#registers.state ??= this.#newRegister("state"));
  }

  get #claims(): Register<Claim[]> {
    return (this.#registers.claims ??= this.#newRegister("claims"));
  }

  #newRegister<T>(name: string): Register<T> {
    return new Register(`${this.#tabs.partition}/${name}`, () => this.#quit());
  }

  readonly state: Baton["state"] = (name, options) => {
    if (!this.#state) {
      this.#state = new LocalState(this, this.#map);
      if (this.#whyClosed) {
        this.#state.dropData(this.#whyClosed);
      }
    }
    return openView(this, this.#state, name, options as never).api as never;
  };

  async claim(key: string, options?: { ttl?: number }): Promise<boolean> {
    checkOptions(this, "claim()", options, "ttl");
    this.#checkOpen();
    return claim(this.#claims, this.#id, key, options?.ttl ?? CLAIM_MS);
  }

  announce(map: StoredMap): void {
    this.#tabs.broadcast({ map } satisfies Notice);
  }

  announceCommit(number: number): void {
    this.#tabs.post({ stores: number });
  }

  expectMap(number: number): void {
    this.#state?.expect(number);
  }

  confirmTerms(): Promise<void> | undefined {
    return this.#tabs.confirmTerms();
  }

  hear(notice: unknown): void {
    const { map, out } = notice as Notice;
    if (map) {
      this.#state?.learn(map);
    } else if (out != this.#outStamp) {
      this.#quit();
    }
  }

  /** This tab may have missed a notice. */
  #catchUp(): void {
    const [stamp = this.#outStamp] = readHint<number[]>(this.#outHint) ?? [];
    if (stamp != this.#outStamp) {
      this.#quit();
    } else {
      void this.#state?.refresh();
    }
  }

  /** For a change in storage that may still be under way. */
  #catchUpTwice(): void {
    this.#catchUp();
    clearTimeout(this.#catchUpTimer);
    if (this.#state && !this.#whyClosed) {
      this.#catchUpTimer = setTimeout(() => this.#catchUp(), STATE_WAIT_MS);
    }
  }

  // --- the end ---

  async close(): Promise<void> {
    const why = this.#end(CLOSED);
    await this.#state?.close(why);
    await Promise.all([this.#map.close(), this.#claims.close()]);
  }

  #end(message: string): Refusal {
    if (!this.#whyClosed) {
      this.#whyClosed = { status: UNAVAILABLE, message };
      clearTimeout(this.#catchUpTimer);
      this.#closed.abort();
      this.emit("status", () => this.#status);
    }
    return this.#whyClosed;
  }

  /** Ends this tab for a sign-out. Returns the number of its dropped writes. */
  #quit(): number {
    const refusal = { status: UNAVAILABLE, message: SIGNED_OUT };
    const writes = this.#state?.dropData(refusal) ?? 0;
    this.#unheard.length = 0;
    this.#tabs.forget();
    this.#end(SIGNED_OUT);
    this.close().catch((error) => this.failed(error));
    return writes;
  }

  async signOut(): Promise<SignedOut> {
    const out = randomId();
    writeHint(this.#outHint, [out]);
    const erased = Promise.all([this.#map.erase(), this.#claims.erase()]);
    this.#tabs.broadcast({ out } satisfies Notice);
    const writes = this.#quit();
    await erased;
    return { dropped: writes > 0, writes, messages: 0 };
  }

  // --- events ---

  on<K extends keyof Events>(name: K, listener: (event: Events[K]) => void) {
    checkName(this, "event", name, EVENTS);
    if (!isListener(this, "on()", listener)) {
      return () => {};
    }
    queueMicrotask(() => {
      const { devices } = this.#presence;
      if (name == "presence") {
        this.#shownDevices ||= JSON.stringify(devices);
      }
      const known: { [K in keyof Events]?: Events[K][] } = {
        leader: this.#leaders.filter(({ epoch }) => epoch),
        presence: [{ devices }],
        status: [this.#status],
      };
      if (this.#events.has(name, listener)) {
        known[name]?.forEach((event) => listener(event));
      }
      this.#drain();
    });
    return this.#events.add(name, listener);
  }

  emit<K extends keyof Events>(name: K, make: () => Events[K]): boolean {
    return this.#events.emit(name, make);
  }

  failed(error: unknown): void {
    if (!this.emit("error", () => error)) {
      console.error(error);
    }
  }

  changed(text: string): void {
    this.#log.push({ time: Date.now(), text });
    this.#log.splice(0, this.#log.length - LOG_MAX);
  }

  showLeader(leader: Leader): void {
    if (!isOfPool(leader.scope)) {
      this.emit("leader", () => leader);
    }
    this.#showPresence();
  }

  showTabs(): void {
    const before = this.#tabNames;
    this.#tabNames = this.#tabs.tabs().map(({ tab }) => tab);
    // A closing tab may write after its goodbye, and end before its notice.
    if (before.some((tab) => !this.#tabNames.includes(tab))) {
      this.#catchUpTwice();
    }
    this.#showPresence();
  }

  showTrouble(): void {
    if (!this.#whyClosed) {
      this.emit("status", () => this.#status);
    }
  }

  #showPresence(): void {
    if (!this.#events.listens("presence")) {
      this.#shownDevices = "";
      return;
    }
    const { devices } = this.#presence;
    const shown = JSON.stringify(devices);
    if (shown != this.#shownDevices) {
      this.#shownDevices = shown;
      this.emit("presence", () => ({ devices }));
    }
  }

  get #leaders(): Leader[] {
    return this.#tabs.leaders().filter(({ scope }) => !isOfPool(scope));
  }

  get #status(): Status {
    const { trouble } = this.#tabs;
    return {
      state: this.#whyClosed ? "closed" : trouble ? "offline" : "online",
      stale: false,
      relay: "",
      user: "",
      transport: "own",
      reason: this.#whyClosed?.message ?? trouble,
      code: 0,
    };
  }

  #snapshot(): Snapshot {
    return {
      device: this.device,
      tab: this.tab,
      session: 0,
      status: this.#status,
      leaders: this.#leaders,
      devices: this.#presence.devices,
      roles: { device: "observer", user: "observer", ...this.#tabs.roles() },
      right: { device: 0, user: 0, ...this.#tabs.rights() },
      queue: 0,
      messages: { ...this.#counts },
      rtt: { p50: 0, p95: 0, n: 0 },
      pings: 0,
      log: [...this.#log],
    };
  }
}
