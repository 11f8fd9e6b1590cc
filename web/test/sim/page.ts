/* The app in one tab. It connects, leads and joins the room, and records each
 * call in the history. Its methods must run in a task of its tab. */
import type { Baton, Room } from "./api.js";
import { reportError } from "./browser/events.js";
import { globalsOf, isBug } from "./browser/globals.js";
import { Tab } from "./browser/tab.js";
import { Client } from "./client.js";
import type { Call } from "./history.js";
import type { Library } from "./library.js";
import { LocalClient } from "./local-client.js";
import { DEVICE_ROLE, Role, ROLES } from "./role.js";
import { noteRight } from "./rules/roles.js";
import { ROOM_PREFIX } from "./server/cluster.js";
import { makeToken } from "./server/tokens.js";
import type { Profile, World } from "./world.js";

const ROOM = "board";
export const ROOM_GROUP = ROOM_PREFIX + ROOM;

export interface PageSettings {
  user: string;
  leads: boolean;
  joins: boolean;
  /** The app adds its listener for messages, and opens its state, this late. */
  setupMs: number;
  /** It sends the device's other tabs a message as soon as it can. */
  greets?: boolean;
  /** It contends for these named roles at once. Undefined: it uses none. */
  roles?: string[];
  /** It has a client without a URL, beside the other one or alone. */
  local?: "also" | "only";
  /** The option of connect(). */
  wait?: boolean;
}

export class Page {
  readonly tab: Tab;
  readonly openedAt: number;
  /** As the app has listed them. Each list has its own host. */
  relays = "";
  /** For the user's group, and for each time that it has joined the room. */
  readonly clients: Client[] = [];
  baton?: Baton;
  /** The library has got a token, which names the user. */
  hasToken = false;
  local?: LocalClient;
  #room?: { handle: Room; client: Client };
  #joining = false;

  constructor(
    readonly world: World,
    readonly profile: Profile,
    readonly library: Library,
    readonly settings: PageSettings,
  ) {
    this.tab = new Tab(profile.browser);
    this.openedAt = world.scheduler.now;
    this.tab.beforePause = () => this.#noteRights();
    this.tab.post(() => this.#connect());
    world.history.pages.push(this);
  }

  /** The rules don't blame the library under test for a released one. */
  get judged(): boolean {
    return this.library == this.world.library;
  }

  /** Pages with the same value take part in the same local elections. */
  get localScope(): string {
    const { browser, namesScope } = this.profile;
    return browser.name + (namesScope ? `/${this.settings.user}` : "");
  }

  /** True if both pages are one user's in one browser. */
  sharesStorageWith(other: Page): boolean {
    return (
      other.profile == this.profile && other.settings.user == this.settings.user
    );
  }

  /** The calls of signOut() that may have closed this page or erased its data. */
  signOuts(): Call[] {
    return this.world.history.signOuts.filter(
      ({ page, endedAt }) =>
        this.sharesStorageWith(page) &&
        Math.min(endedAt, page.tab.endedAt + 1000) >= this.openedAt,
    );
  }

  log(...details: unknown[]): void {
    this.world.scheduler.log?.("app", this.tab.name, ...details);
  }

  /** Makes a call of the API. `then` gets its result. */
  call<T>(
    name: string,
    given: string,
    start: () => Promise<T>,
    then?: (result: T) => void,
  ): Call {
    const { scheduler, history } = this.world;
    const call: Call = {
      page: this,
      name,
      text: `${name}(${given})`,
      at: scheduler.now,
      endedAt: Infinity,
      outcome: "pending",
    };
    history.calls.push(call);
    this.log(call.text);
    new Promise<T>((resolve) => resolve(start())).then(
      (result) => {
        Object.assign(call, {
          outcome: "resolved",
          endedAt: scheduler.now,
          result,
        });
        this.log(
          call.text,
          "resolves",
          name.endsWith("connect") || name == "join" ? "" : (result ?? ""),
        );
        then?.(result);
      },
      (error: { status?: string; maybeDone?: boolean }) => {
        Object.assign(call, {
          outcome: "rejected",
          endedAt: scheduler.now,
          status: error.status,
          maybeDone: error.maybeDone,
        });
        this.log(call.text, "rejects with", error.status, error);
        if (isBug(error)) {
          reportError(error);
        }
      },
    );
    return call;
  }

  join(): void {
    const { baton } = this;
    if (!baton?.join || this.#joining || this.#room?.client.open) {
      return;
    }
    this.#joining = true;
    this.call(
      "join",
      "",
      () => baton.join!(ROOM).finally(() => (this.#joining = false)),
      (handle) => {
        const client = new Client(this, handle, ROOM_GROUP);
        this.#room = { handle, client };
        if (this.settings.leads && client.open) {
          handle.lead(client.leader("user"));
        }
        this.#useRoles(client, handle, ["sync"]);
      },
    );
  }

  leave(): void {
    const room = this.#room;
    if (room?.client.open) {
      room.client.closedByApp = true;
      this.call("leave", "", () => room.handle.leave());
    }
  }

  close(): void {
    this.clients.forEach((client) => (client.closedByApp = true));
    this.call("close", "", () => this.baton!.close());
  }

  signOut(): void {
    if (this.baton?.signOut) {
      this.world.history.signOuts.push(
        this.call("signOut", "", () => this.baton!.signOut!()),
      );
    }
  }

  /** No rule can ask a paused page for its rights, so it notes them before. */
  #noteRights(): void {
    const { history, scheduler } = this.world;
    for (const record of [...history.terms, ...history.roleTerms]) {
      if (record.client.page == this) {
        record.rightUntil = scheduler.now + record.term.right();
      }
    }
    for (const record of history.roleTerms) {
      const { client, role, term } = record;
      if (client.page == this && !role.election && !term.signal.aborted) {
        // A longer lease lasts beyond what right() promises.
        const leaseMs = role.handle.debug.snapshot().right[role.name];
        record.rightUntil = scheduler.now + leaseMs;
        noteRight(record, leaseMs);
      }
    }
  }

  #useRoles(
    client: Client | LocalClient,
    handle: Baton | Room,
    names: string[],
  ): void {
    const { roles } = this.settings;
    for (const name of roles && client.open ? names : []) {
      const role = new Role(client, handle, name);
      if (roles!.includes(name)) {
        role.contend();
      }
    }
  }

  #connect(): void {
    const { tab, library, profile, settings } = this;
    const { connect } = library.evaluate(
      tab,
      globalsOf(tab.browser, tab, tab.document),
    );
    const { urls } = this.world;
    this.relays = String(urls);
    const names = {
      ...(profile.namesScope && { scope: settings.user }),
      ...(profile.namesDevice && { device: tab.browser.name }),
    };
    const options = {
      token: () => this.#token(),
      worker: library.url,
      queue: profile.queue,
      ...names,
      ...(settings.wait === false && { wait: false }),
    };
    this.log(`loads ${library.name}`, settings);
    if (settings.local) {
      this.call(
        "local.connect",
        "",
        () => connect(names),
        (baton) => {
          this.local = new LocalClient(this, baton);
          this.#useRoles(this.local, baton, ROLES);
        },
      );
    }
    if (settings.local == "only") {
      return;
    }
    this.call(
      "connect",
      String(urls),
      () => connect(urls, options),
      (baton) => {
        this.baton = baton;
        const client = new Client(this, baton, settings.user);
        if (settings.leads && client.open) {
          baton.lead("device", client.leader("device"));
          baton.lead("user", client.leader("user"));
        }
        this.#useRoles(client, baton, ["sync", DEVICE_ROLE]);
        if (settings.greets) {
          client.send("device", false);
        }
        if (settings.joins) {
          this.join();
        }
      },
    );
  }

  #token(): string | Promise<string> {
    const { network } = this.tab.browser;
    const token = makeToken(
      this.settings.user,
      this.world.scheduler.now,
      this.profile.tokenMs,
    );
    const give = () => {
      this.hasToken = true;
      return token;
    };
    if (!this.profile.fetchesToken) {
      return give();
    }
    return new Promise((resolve, reject) =>
      this.tab.taskSource(2 * network.latencyMs)(() =>
        network.state == "online"
          ? resolve(give())
          : reject(new Error("the login is unreachable")),
      ),
    );
  }
}
