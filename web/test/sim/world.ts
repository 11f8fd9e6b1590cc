/* The machines of a run: browsers, two relays and their cluster. */
import { Browser } from "./browser/browser.js";
import type { Client } from "./client.js";
import { History } from "./history.js";
import type { Library } from "./library.js";
import { Page, type PageSettings } from "./page.js";
import type { Random } from "./random.js";
import { ROLES } from "./role.js";
import type { Scheduler } from "./scheduler.js";
import { Cluster } from "./server/cluster.js";
import { Relay } from "./server/relay.js";

/** Ways to list the relays. Each has r1, so r2 may stay down. */
export const RELAY_LISTS = [
  "wss://r1.example",
  ["wss://r1.example", "wss://r2.example"],
  ["wss://r2.example", "wss://r1.example"],
  ["https://r2.example/", "https://r1.example/"],
];

/** A browser, and the way in which the app connects there. */
export interface Profile {
  browser: Browser;
  users: string[];
  queue: "memory" | "indexeddb";
  namesScope: boolean;
  namesDevice: boolean;
  /** The token comes from the network, so an offline page has none. */
  fetchesToken: boolean;
  tokenMs: number;
  /** The share of new tabs that load the released library. */
  releasedShare: number;
}

/** What a run has in addition to the usual apps and browsers. */
export interface Traits {
  isWebKit?: boolean;
  lacksLocks?: boolean;
  hasRoles?: boolean;
  hasSlowApps?: boolean;
}

export class World {
  readonly history = new History();
  readonly cluster: Cluster;
  readonly relays: Relay[];
  readonly profiles: Profile[];
  readonly hasRoom: boolean;
  readonly hasRoles: boolean;
  /** New terms of the slow role begin with a long task. */
  startsSlowly: boolean;
  /** The relays as the app's current version lists them. */
  urls: string | string[];
  /** All faults that end have ended by this time. */
  healedAt = 0;

  constructor(
    readonly scheduler: Scheduler,
    random: Random,
    readonly library: Library,
    readonly released?: Library,
    readonly traits: Traits = {},
  ) {
    const { hasRoles = false, hasSlowApps = false } = traits;
    this.hasRoles = hasRoles;
    this.startsSlowly = hasSlowApps;
    this.cluster = new Cluster(scheduler, random.pick([4, 256, 256, 256]));
    this.relays = ["r1", "r2"].map((name) => new Relay(this.cluster, name));
    this.urls = random.pick(RELAY_LISTS);
    this.hasRoom = random.chance(0.4);
    this.profiles = [
      this.#newProfile(
        random,
        "laptop",
        random.chance(0.15) ? ["alice", "bob"] : ["alice"],
      ),
      this.#newProfile(
        random,
        "phone",
        this.hasRoom && random.chance(0.6) ? ["bob"] : ["alice"],
      ),
    ];
    if (random.chance(0.15)) {
      this.profiles.push(
        this.#newProfile(random, "desktop", [random.pick(["alice", "bob"])]),
      );
    }
    this.relays[1].isCurrent &&= random.chance(0.7) || hasRoles;
  }

  /** The clients that the rules expect to work. */
  liveClients(): Client[] {
    return this.history.clients.filter(
      (client) => client.live && client.page.judged,
    );
  }

  /** Pages that haven't ended. */
  pagesOf(profile: Profile): Page[] {
    return this.history.pages.filter(
      (page) => page.profile == profile && page.tab.state != "ended",
    );
  }

  open(
    profile: Profile,
    random: Random,
    settings?: Partial<PageSettings>,
  ): void {
    const library = random.chance(profile.releasedShare)
      ? this.released!
      : this.library;
    new Page(this, profile, library, {
      user: random.pick(profile.users),
      leads: random.chance(0.5),
      joins: this.hasRoom && random.chance(0.8),
      setupMs: random.pick([0, 0, 0, 0, 1500]),
      ...(this.hasRoles && {
        roles: ROLES.filter(() => random.chance(0.75)),
        local: random.pick([undefined, undefined, "also", "only"] as const),
        wait: random.chance(0.6),
      }),
      ...settings,
      ...(library != this.library && {
        roles: undefined,
        local: undefined,
        wait: true,
      }),
    });
  }

  /** Notes that a fault lasts for `ms`, and calls `heal` then. */
  healAfter(ms: number, heal?: () => void): void {
    this.healedAt = Math.max(this.healedAt, this.scheduler.now + ms);
    if (heal) {
      this.scheduler.after(ms, heal);
    }
  }

  /** Closes the tabs of the released library. Its stored writes stay owed. */
  upgrade(profile: Profile, random: Random): void {
    const old = this.pagesOf(profile).filter(({ judged }) => !judged);
    this.scheduler.log?.("fault", profile.browser.name, "upgrades the library");
    profile.releasedShare = 0;
    old.forEach(({ tab }) => tab.close());
    this.healAfter(500, () => {
      const stored = profile.browser.disk.dump();
      this.history.writes.forEach(
        (write) =>
          (write.inherited ||=
            write.client.page.profile == profile &&
            stored.includes(write.value)),
      );
      old.forEach(({ settings }) => this.open(profile, random, settings));
    });
  }

  #newProfile(random: Random, name: string, users: string[]): Profile {
    const { scheduler, library, released } = this;
    const machine = {
      name,
      isWebKit: this.traits.isWebKit,
      lacksLocks: this.traits.lacksLocks,
      hasSharedWorker: random.chance(0.6),
      latencyMs: random.pick([1, 10, 60]),
      commitMs: random.pick([1, 5, 25]),
    };
    const fetchesToken = random.chance(0.5);
    const app = {
      users,
      queue: random.pick(["memory", "memory", "indexeddb"] as const),
      // Without a token and a scope, a page can only guess among several users.
      namesScope: random.chance(0.3) || (fetchesToken && users.length > 1),
      namesDevice: random.chance(0.2),
      fetchesToken,
      tokenMs: random.pick([60_000, 3_600_000, 3_600_000]),
      releasedShare: random.pick([0.5, 1]) * +!!released,
    };
    scheduler.log?.("app", name, machine, app);
    return {
      ...app,
      browser: new Browser(
        scheduler,
        machine,
        this.relays,
        released ? [library, released] : [library],
      ),
    };
  }
}
