/* A client's view of the local election: each role's leader, and the browser's
 * tabs. The view notifies its owner only of changes. */
import { isRoleName } from "../lead/names.js";
import type { Leader, Scope } from "../types.js";
import type { Presence, RoleKey, Row } from "./protocol.js";
import { nameOf } from "./role.js";
import type { LocalTabs } from "./tabs.js";

export class View {
  readonly #tabs: LocalTabs;
  /** The last events, as JSON. */
  readonly #shownLeaders = new Map<RoleKey, string>();
  #shownTabs = "";
  #isDue = false;

  constructor(tabs: LocalTabs) {
    this.#tabs = tabs;
  }

  leaders(): Leader[] {
    const rows = this.#tabs.knownRows;
    return this.#keysOf(rows).map((key) => this.#leaderOf(key, rows));
  }

  /** The clients without a URL, the oldest first. */
  tabs(): Presence[] {
    return this.#tabs.knownRows
      .filter(({ isAlone }) => isAlone)
      .map(({ tab, visible, features, info }) => ({
        tab,
        visible,
        features,
        info,
      }));
  }

  /** Calls the app's code only after the caller has finished. */
  showSoon(): void {
    if (!this.#isDue) {
      this.#isDue = true;
      queueMicrotask(() => {
        this.#isDue = false;
        this.show();
      });
    }
  }

  show(): void {
    const { knownRows: rows, owner } = this.#tabs;
    const shown = this.#shownLeaders;
    for (const key of new Set([...shown.keys(), ...this.#keysOf(rows)])) {
      const leader = this.#leaderOf(key, rows);
      const text = leader.epoch ? JSON.stringify(leader) : undefined;
      if (text != shown.get(key)) {
        if (text) {
          shown.set(key, text);
        } else {
          shown.delete(key);
        }
        owner.showLeader?.(leader);
      }
    }
    const tabs = JSON.stringify(this.tabs());
    if (tabs != this.#shownTabs) {
      this.#shownTabs = tabs;
      owner.showTabs?.();
    }
  }

  #keysOf(rows: Row[]): RoleKey[] {
    const { isAlone } = this.#tabs;
    const keys = new Set(
      rows.flatMap(({ roles }) => Object.keys(roles) as RoleKey[]),
    );
    return [...keys].filter((key) => isAlone || key.startsWith("device/"));
  }

  #leaderOf(key: RoleKey, rows: Row[]): Leader {
    const name = nameOf(key);
    const holder = this.#tabs.holderOf(key, rows);
    const [device, tab] = holder
      ? [this.#tabs.owner.device, holder.row.tab]
      : ["", ""];
    return {
      scope: name as Scope,
      ...(isRoleName(name) && { role: name, per: key.split("/")[0] as Scope }),
      holder: tab && `${device}/${tab}`,
      device,
      tab,
      epoch: holder?.epoch ?? 0,
      isMe: !!this.#tabs.roleOf(key)?.lead.leads,
    };
  }
}
