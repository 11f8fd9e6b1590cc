/* The named roles and pools of a client with a relay, or of one of its rooms.
 *
 * The cluster elects the holder of a user's or room's role (slots.ts). The
 * browser's tabs elect that of a device's role (local/tabs.ts). That holder
 * announces itself by a contender, whose fate never touches its term. */
import { findRole } from "../host/group.js";
import type { Received } from "../host/protocol.js";
import { LocalTabs } from "../local/tabs.js";
import { isWithin, roleOf } from "../messages/envelope.js";
import { canonicalSubjectOf } from "../storage/claims.js";
import type { Tab } from "../tab/tab.js";
import type {
  AnyTerm,
  Handler,
  Leader,
  RoleOptions,
  Scope,
  Target,
} from "../types.js";
import { CLOSE_FORBIDDEN, TARGET_LEADER } from "../wire/wire.js";
import { ContenderLinks } from "./contender-links.js";
import type { Run } from "./job.js";
import type { Lead } from "./lead.js";
import {
  canonicalName,
  checkRole,
  checkRoleName,
  isSameName,
  NamesInUse,
} from "./names.js";
import { Pool } from "./slots.js";

type Holder = Pick<Leader, "device" | "tab" | "epoch">;

/** The tab's own knowledge wins over the relay's view, because it's newer. */
export function leaderOf(
  own: Tab,
  scope: string,
  lead?: Lead,
  seen?: Holder,
): Leader {
  const isMe = !!lead?.leads;
  const view = isMe
    ? { device: own.device, tab: own.tab, epoch: lead.epoch }
    : seen;
  const { device = "", tab = "" } = view?.tab ? view : {};
  return {
    scope: scope as Scope,
    holder: tab && `${device}/${tab}`,
    device,
    tab,
    epoch: view?.epoch ?? 0,
    isMe,
  };
}

export class Roles {
  /** Rooms and contenders have no device's roles. */
  readonly local?: LocalTabs;
  readonly links: ContenderLinks;
  readonly #tab: Tab;
  readonly #localEnd = new AbortController();
  /** By canonical name. */
  readonly #pools = new Map<string, Pool[]>();
  /** The last `leader` events as JSON: by canonical name, and then by spelling. */
  readonly #shown = new Map<string, Map<string, string>>();
  readonly #inUse = new NamesInUse();
  /** Ends each announcement, by the role's name. */
  readonly #announced = new Map<string, () => void>();

  /** `handler` returns the newest one of the tab's respond(). */
  constructor(tab: Tab, handler: () => Handler | undefined) {
    this.#tab = tab;
    this.links = new ContenderLinks(tab);
    if (!tab.linkOptions.page) {
      tab.closed.addEventListener("abort", () => this.#localEnd.abort());
      this.local = new LocalTabs(
        {
          options: tab.options,
          device: tab.device,
          get tab() {
            return tab.tab;
          },
          closed: this.#localEnd.signal,
          failed: (error) => tab.failed(error),
          changed: (why) => tab.note(why),
          showLeader: (leader) => {
            this.#announce(leader);
            tab.emit("leader", () => leader);
          },
          deliver: (message) => {
            tab.counts.delivered += Number(tab.emit("message", () => message));
          },
          handler,
        },
        "connected",
      );
    }
  }

  // --- leading ---

  lead(name: string, run: Run, options: RoleOptions): () => void {
    checkRole(name, options);
    if (options.per == "device") {
      return this.local!.lead(name, run, options);
    }
    return this.#inUse.add(name, "role", () => {
      const pool =
        this.#named(name).find(({ per }) => per) ?? this.#add(name, 1, "user");
      return pool.add(run, options);
    });
  }

  /** Each call contends for itself, also with the same name. */
  leadSlot(name: string, run: Run, slots: number): () => void {
    return this.#inUse.add(name, "pool", () => {
      // A role's contender outlasts its last function for a moment.
      this.#named(`${name}`).forEach((pool) => pool.per && pool.leave());
      return this.#add(name, slots).add(run, {});
    });
  }

  #announce({ scope: name, isMe }: Leader): void {
    if (!isMe) {
      this.#announced.get(name)?.();
      this.#announced.delete(name);
    } else if (!this.#announced.has(name)) {
      this.#announced.set(
        name,
        this.#add(name, 1, "device").add(() => {}, {}),
      );
    }
  }

  #add(name: string, slots: number, per?: Scope): Pool {
    const pools = this.#pools;
    const pool = new Pool(this.#tab, name, slots, per);
    const key = canonicalName(pool.name);
    pools.set(key, [...(pools.get(key) ?? []), pool]);
    pool.onEmpty = () => {
      const others = pools.get(key)?.filter((one) => one != pool);
      if (others?.length) {
        pools.set(key, others);
      } else {
        pools.delete(key);
      }
    };
    return pool;
  }

  get #allPools(): Pool[] {
    return [...this.#pools.values()].flat();
  }

  /** Without announcements. */
  #named(name: string): Pool[] {
    const pools = this.#pools.get(canonicalName(name)) ?? [];
    return pools.filter(({ per }) => per != "device");
  }

  /** This page's contender for the role; of several, the one that holds it. */
  contenderOf(name: string): Tab | undefined {
    const tabs = this.#named(name).flatMap(({ tabs }) => tabs[0] ?? []);
    return tabs.find(({ holds }) => holds) ?? tabs[0];
  }

  async resign(
    name: string,
    options: { reason?: string; to?: string },
  ): Promise<void> {
    checkRoleName(name);
    const tabs = this.#named(name).flatMap(({ tabs }) => tabs);
    await Promise.all([
      this.local?.resign(name, options),
      ...tabs.map((tab) => tab?.resign("device", options)),
    ]);
  }

  /** The tab has its first token, or a new status. */
  followUser(): void {
    const { claims, user, status, subject, lastSubject } = this.#tab;
    this.local?.logIn(canonicalSubjectOf(claims) || user);
    // The relay has refused the token of another user, who has logged in since.
    if (status.code == CLOSE_FORBIDDEN && lastSubject != subject) {
      this.#localEnd.abort();
    }
  }

  /** The tab has a new session. */
  fill(): void {
    this.#allPools.forEach((pool) => pool.fill());
  }

  /** The app has changed the tab's capabilities or features. */
  update(): void {
    const { features, capabilities } = this.#tab.reporter.given;
    const { priority, visible } = capabilities;
    this.local?.update({ features, priority, visible });
    this.fill();
  }

  /** The page closes or freezes. */
  leave(): void {
    this.#allPools.forEach((pool) => pool.leave());
  }

  // --- holders ---

  /** The cluster's roles that have a holder, or a contender in this page. */
  get names(): string[] {
    const seen = (this.#tab.group.roles ?? []).map(({ name }) => name);
    const keys = new Set([
      ...this.#shown.keys(),
      ...this.#pools.keys(),
      ...seen.map(canonicalName),
    ]);
    return [...keys].flatMap((key) => this.#spellingsOf(key));
  }

  /** A shown role stays while a page with `{ slots: 1 }` holds it. */
  #spellingsOf(key: string): string[] {
    const own = this.#named(key).flatMap(({ name, per }) => (per ? name : []));
    const view = findRole(this.#tab.group.roles, key);
    const seen = !own.length && view?.is_role ? [view.name] : [];
    const shown = this.#shown.get(key)?.keys() ?? [];
    return [...new Set([...shown, ...own, ...seen])];
  }

  /** Emits `leader` for each of these roles that has changed, until it's vacant. */
  show(names = this.names): void {
    for (const key of names.map(canonicalName)) {
      const shown = this.#shown.get(key) ?? new Map<string, string>();
      const spellings = this.#spellingsOf(key);
      this.#shown.set(key, shown);
      for (const name of spellings) {
        const leader = this.leaderOf(name);
        const text = leader.epoch ? JSON.stringify(leader) : undefined;
        if (text != shown.get(name)) {
          if (text) {
            shown.set(name, text);
          } else {
            shown.delete(name);
          }
          this.#tab.emit("leader", () => leader);
        }
      }
      if (!shown.size) {
        this.#shown.delete(key);
      }
    }
  }

  leaderOf(role: string): Leader {
    const view = findRole(this.#tab.group.roles, role);
    const lead = this.contenderOf(role)?.leads[0];
    // Offline, the relay's last view outlasts this tab's term.
    const isOwn = view?.device == this.#tab.device && view.tab == this.#tab.tab;
    const seen = isOwn ? undefined : view;
    return { ...leaderOf(this.#tab, role, lead, seen), role, per: "user" };
  }

  // --- messages ---

  /** True if this browser's tabs elect the target, or are the target and elect the term. */
  isLocal(to: Target, term?: AnyTerm): boolean {
    const name = roleOf(to);
    const { device } = to as { device?: string };
    if (!this.local) {
      return false;
    }
    if (!name) {
      return !!term?.local && term.epoch >= 0 && isWithin(to, this.#tab.device);
    }
    return (
      (device || this.#tab.device) == this.#tab.device &&
      this.local.hasDeviceRole(name)
    );
  }

  /** Of the target's role, in the relay's view; 0: it's vacant. */
  shownEpochOf(to: Target): number {
    const { device } = to as { device?: string };
    return findRole(this.#tab.group.roles, roleOf(to)!, device)?.epoch ?? 0;
  }

  /** Set if isLocal() may be outdated: another tab may just have begun to contend. */
  lookUp(to: Target): Promise<unknown> | undefined {
    const name = roleOf(to);
    const isKnown =
      !name ||
      this.isLocal(to) ||
      this.#named(name)[0] ||
      findRole(this.#tab.group.roles, name);
    return isKnown ? undefined : this.local?.refresh();
  }

  /** True if the request is for a term that this tab doesn't have at present. */
  lacksTermFor(request: Received): boolean {
    const { role, per_device, target } = request;
    const { hasWork, leads } = this.#tab.leads[per_device ? 0 : 1];
    return role
      ? !this.handlerFor(request, () => {})
      : target == TARGET_LEADER && hasWork && !leads;
  }

  /** A tab that has lost a named role answers no request to it. */
  handlerFor(
    { role, per_device, target }: Received,
    ofTab?: Handler,
  ): Handler | undefined {
    if (!role) {
      const lead = this.#tab.leads[per_device ? 0 : 1];
      return (target == TARGET_LEADER && lead.handler) || ofTab;
    }
    if (per_device) {
      const rights = this.local?.rights() ?? {};
      const name = Object.keys(rights).find(
        (one) => rights[one] > 0 && isSameName(one, role),
      );
      return name ? this.local!.handlerOf(name, ofTab) : undefined;
    }
    return this.contenderOf(role)?.leads[0].handlerOr(ofTab);
  }
}
