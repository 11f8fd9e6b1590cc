/* A page's use of one group: its user's, or the room. It makes the calls, and
 * records what the listeners get. */
import type {
  Device,
  Handle,
  SharedState,
  Status,
  Target,
  Term,
} from "./api.js";
import { reportError } from "./browser/events.js";
import { isBug } from "./browser/globals.js";
import type { Call, History, Operation } from "./history.js";
import type { Page } from "./page.js";
import { checkNewTerm } from "./rules/rights.js";
import { checkHandler } from "./rules/requests.js";
import type { Group } from "./server/cluster.js";

/* More than a round trip to a relay. */
const RESTORE_MS = 500;

export const STATE_NAME = "notes";
export const LIST_KEY = "list";
/* A new device needs a moment to get its first cursor and to store it. */
const SUBSCRIBE_MS = 2000;

export class Client {
  readonly name: string;
  readonly group: Group;
  readonly createdAt: number;
  status: Status = { state: "connecting", stale: false };
  statusAt = 0;
  /** When it was first online with a view, which only the cluster can give. */
  reachedClusterAt = Infinity;
  closedByApp = false;
  closedAt = Infinity;
  /** From this time on, the library owes it each kept message. */
  subscribedAt = Infinity;
  readonly heard: { value: unknown; at: number }[] = [];
  readonly gaps: number[] = [];
  /** The texts of `error` events, and the values that have lost a conflict. */
  readonly reports: { text: string; at: number }[] = [];
  devices: Device[] = [];
  /** Without those that may have crossed its host's restore of a lost one. */
  readonly seenActivities = new Set<unknown>();
  pendingWrites = 0;
  readonly #history: History;
  readonly #prefix: string;
  #state?: SharedState;
  #listens = false;
  #activityLostAt = -Infinity;
  #workingSince = Infinity;

  constructor(
    readonly page: Page,
    readonly handle: Handle,
    group: string,
  ) {
    this.#history = page.world.history;
    this.group = page.world.cluster.group(group);
    this.createdAt = this.#now;
    this.#prefix = this.inRoom ? "room." : "";
    this.name = page.tab.name + (this.inRoom ? " in the room" : "");
    this.#history.clients.push(this);
    page.clients.push(this);
    this.#observe();
    if (page.settings.setupMs) {
      page.tab.setTimer(() => this.#setUp(), page.settings.setupMs);
    } else {
      this.#setUp();
    }
  }

  get #now(): number {
    return this.page.world.scheduler.now;
  }

  get inRoom(): boolean {
    return this.group.name != this.page.settings.user;
  }

  get open(): boolean {
    return !this.closedByApp && this.status.state != "closed";
  }

  get live(): boolean {
    return this.open && this.page.tab.state == "running";
  }

  get online(): boolean {
    return this.status.state == "online" && !this.status.stale;
  }

  get removed(): boolean {
    return this.group.removed.has(this.page.settings.user);
  }

  /** True if a sign-out or removal has entitled the library to drop its data. */
  get erased(): boolean {
    return this.removed || this.page.signOuts().length > 0;
  }

  sharesStorageWith(other: Client): boolean {
    return other.group == this.group && this.page.sharesStorageWith(other.page);
  }

  /** A browser that has lost the device's name is another device. */
  sharesDeviceWith(other: Client): boolean {
    return (
      this.sharesStorageWith(other) &&
      other.page.baton!.device == this.page.baton!.device
    );
  }

  // --- calls ---

  state(): SharedState {
    if (!this.#state) {
      const state = (this.#state = this.handle.state(STATE_NAME));
      state.on("status", ({ pending }) => (this.pendingWrites = pending));
      this.#call("ready", "", () => state.ready);
    }
    return this.#state;
  }

  write(how: "set" | "update", key: string): void {
    const state = this.state();
    const operation = this.#operate(how, key, (value) =>
      how == "set" ? state.set(key, value) : state.update(key, () => value),
    );
    this.#history.writes.push({ ...operation, key, savedAt: Infinity });
  }

  /** `throws`: its function fails when it's called again. */
  append(throws: boolean): void {
    const state = this.state();
    let calls = 0;
    const operation = this.#operate("update", LIST_KEY, (value) =>
      state.update(LIST_KEY, (list = "list:") => {
        if (throws && calls++) {
          throw Object.assign(new Error("no"), { status: `THROWN${value}` });
        }
        return String(list) + value;
      }),
    );
    this.#history.appends.push({
      ...operation,
      key: LIST_KEY,
      savedAt: Infinity,
    });
  }

  saved(): void {
    const { writes, appends } = this.#history;
    const covered = [...writes, ...appends].filter(
      ({ client }) => client == this,
    );
    this.#call(
      "saved",
      "",
      () => this.state().saved(),
      (saved) => {
        for (const write of saved ? covered : []) {
          write.savedAt = Math.min(write.savedAt, this.#now);
        }
      },
    );
  }

  send(to: Target, kept: boolean): void {
    const target =
      (typeof to == "string" ? to : JSON.stringify(to)) +
      (kept ? "" : " unkept");
    const operation = this.#operate("send", target, (value) =>
      this.handle.send(to, value, kept ? {} : { keep: false }),
    );
    this.#history.sends.push({ ...operation, to, kept });
  }

  sendLatest(kind: string): void {
    const operation = this.#operate("send", `latest ${kind}`, (value) =>
      // A released library knows only `keep`.
      this.handle.send("all", value, { latest: true, keep: false, kind }),
    );
    this.#history.sends.push({
      ...operation,
      to: "all",
      kept: false,
      latest: kind,
    });
  }

  request(): void {
    this.#operate("request", "leader", (value) =>
      this.handle.request("leader", value),
    );
  }

  setActivity(): void {
    this.#history.activities.push(
      this.#operate("update", "activity", (activity) =>
        this.handle.update({ activity }),
      ),
    );
  }

  #call<T>(
    name: string,
    given: string,
    start: () => Promise<T>,
    then?: (result: T) => void,
  ): Call {
    return this.page.call(this.#prefix + name, given, start, then);
  }

  #operate(
    name: string,
    given: string,
    start: (value: string) => Promise<unknown>,
  ): Operation {
    const serial = ++this.#history.operations;
    const value = `<${serial}>`;
    return {
      client: this,
      serial,
      value,
      call: this.#call(name, `${given}, ${value}`, () => start(value)),
    };
  }

  // --- observations ---

  /** Returns the function for lead(). */
  leader(level: "device" | "user"): (term: Term) => void {
    return (term) => {
      const scope =
        this.group.name + (level == "device" ? `/${this.handle.device}` : "");
      const record = {
        client: this,
        scope,
        term,
        rightUntil: this.#now + term.right(),
      };
      this.page.log(`leads ${scope} under epoch ${term.epoch}`);
      term.signal.addEventListener("abort", () =>
        this.page.log(`stops leading ${scope}`),
      );
      checkNewTerm(this.page.world, record);
      this.#history.terms.push(record);
    };
  }

  /** The map that the page shows, once it has opened it. */
  shownState(): Record<string, unknown> {
    this.page.tab.enter();
    return { ...this.#state?.all() };
  }

  #noteCluster(): void {
    if (this.status.state == "online" && this.devices.length) {
      this.reachedClusterAt = Math.min(this.reachedClusterAt, this.#now);
    }
  }

  /** Called once a second, to find `subscribedAt`. */
  poll(): void {
    if (this.subscribedAt < Infinity) {
      return;
    }
    const { browser, resumedAt } = this.page.tab;
    this.page.tab.enter();
    const works =
      this.#listens &&
      this.live &&
      this.online &&
      this.devices.length &&
      browser.disk.busyUntil < this.#now &&
      this.handle.debug.snapshot().session;
    this.#workingSince = works
      ? Math.min(this.#workingSince, this.#now)
      : Infinity;
    if (
      this.#now >=
      Math.max(this.#workingSince, resumedAt, this.statusAt) + SUBSCRIBE_MS
    ) {
      this.subscribedAt = this.#now;
    }
  }

  #log(event: string, ...details: unknown[]): void {
    this.page.log(`${this.#prefix}on ${event}`, ...details);
  }

  #observe(): void {
    const { handle } = this;
    handle.on("status", (status) => {
      this.#log("status", status);
      this.status = { ...status };
      this.statusAt = this.#now;
      this.#noteCluster();
      this.closedAt = status.state == "closed" ? this.#now : Infinity;
    });
    handle.on("presence", (event) => {
      const devices =
        "members" in event
          ? event.members.flatMap((member) => member.devices)
          : event.devices;
      this.devices = devices.filter(({ presence }) => presence != "offline");
      this.#noteCluster();
      const own = this.devices.find(({ device }) => device == handle.device);
      if (!own?.activity) {
        this.#activityLostAt = this.seenActivities.size ? this.#now : -Infinity;
      } else if (this.#now > this.#activityLostAt + RESTORE_MS) {
        this.seenActivities.add(own.activity);
      }
    });
    handle.on("conflict", ({ key, mine }) => {
      this.#log("conflict", key, mine);
      this.reports.push({ text: String(mine), at: this.#now });
    });
    handle.on("error", (error) => {
      this.#log("error", error);
      this.reports.push({ text: String(error), at: this.#now });
      if (isBug(error)) {
        reportError(error);
      }
    });
  }

  #setUp(): void {
    if (!this.open) {
      return;
    }
    this.#listens = true;
    this.handle.on("gap", () => {
      this.#log("gap");
      this.gaps.push(this.#now);
    });
    this.handle.on("message", ({ data }) => {
      this.#log("message", data);
      this.heard.push({ value: data, at: this.#now });
    });
    this.handle.respond((data) => {
      checkHandler(this.page, data);
      return data;
    });
    this.state();
  }
}
