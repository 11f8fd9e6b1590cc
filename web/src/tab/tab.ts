/* One tab: the API's functions, on top of its session. */
import { clock } from "./clock.js";
import { decode, encode, tables } from "../wire/codec.js";
import { devicesOf, type Group } from "../host/group.js";
import type { Run } from "../lead/job.js";
import type { Lead } from "../lead/lead.js";
import type * as Calls from "../messages/calls.js";
import type { Messages } from "../messages/messages.js";
import type { Core, CoreEvents } from "./part.js";
import { failure, oneOf } from "./requests.js";
import { checkChanges } from "./senses.js";
import { Session } from "./session.js";
import { states } from "../state/front.js";
import { keep, kept } from "../storage/storage.js";
import type { HostStatus, ToTab } from "../host/talk.js";
import type {
  Changes,
  Handler,
  Leader,
  LeadOptions,
  Quality,
  RequestOptions,
  Room,
  RoomOptions,
  Scope,
  SendOptions,
  SignedOut,
  Snapshot,
  Status,
  Target,
  Term,
} from "../types.js";

const SCOPES: Scope[] = ["device", "user"];
/* Names by enum Role. "leader" is missing, because the tab knows by itself
 * whether it leads. If it led at the last report and doesn't now, it's a
 * candidate again. */
const ROLES = " observer candidate backup candidate".split(" ");
const LOG_MAX = 100;
const EARLY_MAX = 16;
const CLAIM_MS = 30_000;

export class Tab extends Session implements Core {
  readonly debug = {
    snapshot: () => this.#snapshot(),
    ping: async () => {
      await this.ask({ update: {} });
      return this.requests.times.at(-1)!;
    },
  };
  readonly tools = { tables, encode, decode, failure, keep, kept };
  readonly counts = {
    sent: 0,
    lost: 0,
    delivered: 0,
    recovered: 0,
    gaps: 0,
    last: "",
  };
  readonly fronts: Core["fronts"] = new Map();
  readonly state = states(this);
  group: Group = { devices: {} };
  /** The host's last word on that (host/talk.ts). */
  declare alone?: ToTab["alone"];
  declare calls?: Promise<typeof Calls>;

  #messages?: Messages;
  #loading?: Promise<Messages>;
  /** The host's news about messages, until that part has loaded. */
  readonly #early: ToTab[] = [];
  #quality?: [Quality];
  #shown = ["", ""]; // the leaders in the last event
  readonly #log: { time: number; text: string }[] = [];

  override start(): Promise<void> {
    const start = () => super.start();
    // A key that is undefined by mistake must not mean plaintext.
    return "encrypt" in this.options
      ? import("../crypt/crypt.js").then(({ protect }) => protect(this, start))
      : start();
  }

  /** Starts a part when it has loaded; returns a function that ends it. */
  #use<P>(part: Promise<P>, start: (part: P) => () => void): () => void {
    let ended = false;
    let end: (() => void) | undefined;
    part
      .then((loaded) => ended || (end = start(loaded)))
      .catch((error) => this.failed(error));
    return () => {
      ended = true;
      end?.();
    };
  }

  // --- news ---

  protected override receive(message: ToTab): boolean {
    const { group, gap, frame, raw, told, alone, quality } = message;
    if (!super.receive(message)) {
      return false;
    }
    if (group) {
      this.group = group;
      this.emit("presence", () => ({ devices: devicesOf(group) }));
      this.#showLeaders();
    }
    if (gap || frame?.delivery || frame?.kept) {
      if (this.#messages) {
        this.#messages.hear(message);
      } else {
        this.#early.push(message);
        // The first place can't wait: a hello without one starts at the present.
        if (frame?.kept && !this.cursor) {
          keep(
            `${this.home}/cursor/${this.subject}`,
            (this.cursor = { ...frame.kept, user: this.user }),
          );
        }
      }
    }
    // A leader may send as its page closes, which can't wait for a download.
    if (
      gap ||
      frame?.delivery ||
      frame?.grant ||
      this.#early[EARLY_MAX] ||
      this.options.queue
    ) {
      void this.#load();
    }
    this.alone = alone ?? this.alone;
    if (quality) {
      this.#quality = [quality];
      this.emit("quality", () => quality);
    }
    if (raw) {
      this.emit("frame", () => raw);
    }
    if (told) {
      this.emit("told", () => told);
    }
    this.emit("host", () => message);
    return true;
  }

  protected moved(before: HostStatus): void {
    const { state, reason } = this.status;
    if (state != before.state && state != "connecting") {
      this.#note(reason ? `${state}: ${reason}` : state);
    }
    this.emit("status", () => this.#fullStatus());
  }

  // --- leading ---

  changed(why: string): void {
    this.#note(why);
    queueMicrotask(() => this.#showLeaders());
  }

  #leadOf(scope: string): Lead {
    oneOf(SCOPES, "scope", scope);
    return this.leads[SCOPES.indexOf(scope as Scope)];
  }

  lead(
    scope: string,
    given: (term: never) => unknown,
    options: LeadOptions & { slots?: number } = {},
  ) {
    const run = given as Run;
    const slots = options.slots != undefined;
    if (slots || options.local) {
      return this.#use(
        slots ? import("../lead/slots.js") : import("../lead/local.js"),
        ({ lead }) => lead(this, scope, run, options),
      );
    }
    const off = this.#leadOf(scope).handle(run, options);
    this.report();
    return () => {
      off();
      this.rested(scope as Scope);
    };
  }

  rested(scope: Scope): void {
    this.report();
    this.emit("rested", () => scope);
  }

  async resign(
    scope: Scope,
    { reason, to }: { reason?: string; to?: string } = {},
  ): Promise<void> {
    const device = to == "backup" ? "" : to;
    await this.#leadOf(scope).resign(reason, device);
  }

  // --- requests ---

  tell(told: unknown): void {
    this.post({ told });
  }

  #load(): Promise<Messages> {
    if (!this.#loading) {
      this.#loading = import("../messages/messages.js").then(({ Messages }) => {
        const messages = (this.#messages = new Messages(this));
        this.#early.splice(0).forEach((message) => messages.hear(message));
        return messages;
      });
      this.#loading.catch((error) => this.failed(error));
    }
    return this.#loading;
  }

  async send(
    to: Target,
    data: unknown,
    how?: Term | SendOptions,
  ): Promise<void> {
    return (this.#messages ?? (await this.#load())).send(to, data, how);
  }

  async request<T>(
    to: Target,
    data: unknown,
    options?: RequestOptions,
  ): Promise<T> {
    const { request } = await import("../messages/calls.js");
    return request(this, to, data, options) as Promise<T>;
  }

  respond(handler: Handler<never>): () => void {
    return this.#use(
      (this.calls = import("../messages/calls.js")),
      ({ respond }) => respond(this, handler as Handler),
    );
  }

  async claim(key: string, { ttl = CLAIM_MS } = {}): Promise<boolean> {
    const { claimed } = await this.ask({ claim: { key, ttl_ms: ttl } });
    return !!claimed?.won;
  }

  async update(changes: Changes): Promise<void> {
    checkChanges(changes);
    return this.told.change(changes);
  }

  async join(name: string, options?: RoomOptions): Promise<Room> {
    const { join } = await import("../rooms/rooms.js");
    return join(this, name, options);
  }

  signOut(): Promise<SignedOut> {
    return import("./background.js")
      .then(({ signOut }) => signOut(this))
      .finally(() => this.close());
  }

  // --- events ---

  on<K extends keyof CoreEvents>(
    name: K,
    listener: (event: CoreEvents[K]) => void,
  ) {
    const off = this.events.add(name, listener);
    queueMicrotask(() => {
      const known: { [K in keyof CoreEvents]?: CoreEvents[K][] } = {
        leader: this.#leaders().filter(({ epoch }) => epoch),
        presence: [{ devices: devicesOf(this.group) }],
        status: [this.#fullStatus()],
        quality: this.#quality,
      };
      if (this.events.has(name, listener)) {
        known[name]?.forEach((event) => listener(event));
      }
      if (name == "message" || name == "gap") {
        this.#load().then(
          (messages) => messages.flush(),
          () => undefined,
        );
      }
    });
    return off;
  }

  #note(text: string): void {
    this.#log.push({ time: Date.now(), text });
    this.#log.splice(0, this.#log.length - LOG_MAX);
  }

  #fullStatus(): Status {
    return { ...this.status, transport: this.transport };
  }

  /** Our own knowledge wins over the relay's view, because it's newer. */
  #leaders(): Leader[] {
    const views = [this.group.devices[this.device], this.group.leader];
    return SCOPES.map((scope, at) => {
      const { leads, epoch } = this.leads[at];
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

  #snapshot(): Snapshot {
    const both = <T>(of: (lead: Lead, at: number) => T): Record<Scope, T> => {
      const [device, user] = this.leads.map(of);
      return { device, user };
    };
    return {
      device: this.device,
      tab: this.tab,
      session: this.session,
      status: this.#fullStatus(),
      leaders: this.#leaders(),
      devices: devicesOf(this.group),
      roles: both(({ leads }, at) =>
        leads ? "leader" : ROLES[this.roles[at]],
      ),
      right: both(({ leads, until }) => (leads ? until - clock() : 0)),
      queue: this.requests.size + (this.#messages?.waiting ?? 0),
      messages: { ...this.counts },
      rtt: this.requests.rtt,
      pings: this.pings,
      log: [...this.#log],
    };
  }
}
