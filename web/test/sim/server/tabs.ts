/* A connection's tabs, their sessions and their grants, after
 * relay/hub/sessions/hub_tab.c and hub_lead.c. */
import type { Connection } from "./connection.js";
import type { Election, Session } from "./election.js";
import {
  CLOSE,
  type Level,
  type TabLeave,
  type TabOpen,
  type TabResign,
  type TabUpdate,
} from "./frames.js";
import { SILENT_TAB_MS } from "./pings.js";

const LEVELS: Level[] = ["LEVEL_DEVICE", "LEVEL_GROUP"];
/* A follower's session waits this long for its tab to reconnect. */
const RETURN_MS = 10_000;

export class RelayTab {
  session?: Session;
  heardAt: number;
  unansweredSince?: number;
  /** Until its echo, a goodbye may be that of an earlier tab with its name. */
  awaitsEcho = false;
  /** The roles and epochs that the client knows. */
  roles = "";
  readonly granted = new Map<Level, number>();
  /** Resignations that wait for the cluster. */
  resigning = 0;

  constructor(
    readonly connection: Connection,
    readonly open: TabOpen,
  ) {
    this.heardAt = connection.scheduler.now;
  }

  get election(): Election {
    const { group, device } = this.connection;
    const { slot, per_device } = this.open;
    return slot ? group.slot(slot, per_device ? device : "") : group.election;
  }

  get levels(): Level[] {
    return this.open.slot ? ["LEVEL_DEVICE"] : LEVELS;
  }

  get connected(): boolean {
    return this.connection.tabs.all.get(this.open.tab) == this;
  }
}

export class Tabs {
  /** By the client's numbers. */
  readonly all = new Map<number, RelayTab>();

  constructor(readonly connection: Connection) {}

  /** The tabs without the contenders for slots. */
  get pages(): RelayTab[] {
    return [...this.all.values()].filter(({ open }) => !open.slot);
  }

  open(open: TabOpen, re = 0): void {
    const { connection } = this;
    const { group, device, relay } = connection;
    const numbered = this.all.get(open.tab)?.open ?? open;
    if (
      !open.tab ||
      !open.name ||
      open.secret.length != 16 ||
      numbered.name != open.name
    ) {
      return connection.refuse(
        "a tab needs a free number, a name and a secret",
      );
    }
    const tab = new RelayTab(connection, {
      ...open,
      observer: open.observer || open.idle,
    });
    this.all.set(open.tab, tab);
    if (!open.slot) {
      group.presence.tabOpened(device);
      connection.feed.forgetCopies();
    }
    const known = tab.election.find(device, open.name);
    if (known && !known.closing && relay.remembers(known.tab.connection)) {
      this.#attach(tab, re);
    } else {
      relay.call(() => this.#attach(tab, re));
    }
  }

  update(tab: RelayTab, update: TabUpdate): void {
    const { group, relay, pings } = this.connection;
    if (update.set_observer) {
      tab.open.observer = update.observer;
    }
    if (update.set_idle) {
      tab.open.idle_device = update.idle_device;
      tab.open.idle_group = update.idle_group;
    }
    if (update.set_observer || update.set_idle) {
      relay.call(() => tab.election.settle());
    }
    if (update.set_late) {
      tab.open.late = update.late;
      pings.schedule();
    }
    if (update.set_activity) {
      group.presence.setActivity(this.connection, update);
    }
  }

  resign(tab: RelayTab, { level, epoch, state }: TabResign, re: number): void {
    const { device, relay } = this.connection;
    tab.resigning++;
    relay.call(() => {
      const baton = tab.election.baton(level, device);
      const holds = baton.holder?.tab == tab && baton.epoch == epoch;
      tab.resigning--;
      if (holds) {
        tab.granted.delete(level);
        tab.granted.delete("LEVEL_GROUP");
        baton.holder!.state = state;
        tab.election.release(baton, true);
      }
      this.connection.answer(re, holds ? {} : { status: "STALE_EPOCH" });
      this.connection.refreshSoon();
    });
  }

  leave(tab: RelayTab, { frozen, state }: TabLeave): void {
    this.#detach(tab, frozen && !this.connection.isMember);
    if (!tab.awaitsEcho) {
      this.#closeSession(tab, state);
    }
  }

  /** Ends the tabs that haven't answered the ping of that time. */
  expireSilent(askedAt: number): void {
    for (const tab of this.all.values()) {
      if ((tab.unansweredSince ?? Infinity) <= askedAt) {
        this.#end(
          tab,
          "EXPIRED",
          "the tab didn't answer pings, so its session was closed: open it again",
        );
        this.#closeSession(tab);
      }
    }
  }

  disconnect(): void {
    this.all.forEach((tab) => this.#detach(tab));
  }

  /** Tells each tab how its roles have changed. */
  refresh(): void {
    for (const tab of this.all.values()) {
      if (tab.session && !tab.election.sessions.has(tab.session)) {
        this.#end(tab, "EXPIRED", "the session has ended: open the tab again");
      } else if (tab.session && !tab.resigning) {
        this.#tellState(tab);
        tab.levels.forEach((level) => this.#tellBaton(tab, level));
      }
    }
  }

  #attach(tab: RelayTab, re: number): void {
    const { connection } = this;
    const { election } = tab;
    const known = election.find(connection.device, tab.open.name);
    if ((this.all.get(tab.open.tab) ?? tab) != tab) {
      return; // a repeated open has replaced this one
    }
    if (known && String(known.tab.open.secret) != String(tab.open.secret)) {
      return this.#end(
        tab,
        "CONFLICT",
        "another tab of this device has that name: open it under another one",
        re,
      );
    }
    if (known && known.tab.connection.serial > connection.serial) {
      return connection.close(CLOSE.replaced, "the device connected again");
    }
    if (known) {
      this.#takeOver(known, tab);
    }
    tab.session = known ?? election.open(connection.device, tab);
    if (connection.relay.hasCluster) {
      election.settle();
    } else {
      connection.relay.call(() => election.settle());
    }
    if (tab.connected) {
      this.#tellState(tab, !!known, re);
    } else {
      this.#awaitReturn(tab);
    }
  }

  #takeOver(session: Session, tab: RelayTab): void {
    const former = session.tab;
    const other = former.connection;
    session.tab = tab;
    session.closing = false;
    session.reopened ||= tab.open.session != session.id;
    if (other == this.connection) {
      return this.#detach(former);
    }
    tab.awaitsEcho = session.reopened;
    if (former.connected) {
      other.tabs.#end(
        former,
        "CONFLICT",
        "the tab moved to another connection",
      );
      if (!other.tabs.all.size) {
        other.close(CLOSE.replaced, "the device connected again");
      }
    }
  }

  #end(tab: RelayTab, status: string, message: string, re = 0): void {
    if (tab.connected) {
      this.connection.send({
        re,
        status,
        message,
        state: { tab: tab.open.tab },
      });
      this.#detach(tab);
    }
  }

  #detach(tab: RelayTab, frozen = false): void {
    if (tab.connected) {
      this.all.delete(tab.open.tab);
      if (!tab.open.slot) {
        this.connection.group.presence.tabLeft(this.connection.device, frozen);
      }
      this.#awaitReturn(tab);
    }
  }

  #awaitReturn(tab: RelayTab): void {
    const { scheduler, group, relay } = this.connection;
    const ms =
      tab.granted.size && relay.state != "down" ? SILENT_TAB_MS : RETURN_MS;
    scheduler.after(ms, () =>
      group.cluster.decisions.send(
        () => tab.session?.tab == tab && tab.election.close(tab.session),
      ),
    );
  }

  /** With `state`, which may be empty, the tab has said goodbye. */
  #closeSession(tab: RelayTab, state?: Uint8Array): void {
    const { relay } = this.connection;
    if (tab.session) {
      tab.session.closing = true;
    }
    relay.call(
      () =>
        tab.session?.tab == tab &&
        tab.election.close(tab.session, tab.awaitsEcho ? undefined : state),
    );
  }

  #tellState(tab: RelayTab, resumed = false, re = 0): void {
    const { device } = this.connection;
    const follower = tab.open.observer ? "ROLE_OBSERVER" : "ROLE_CANDIDATE";
    const [device_role, group_role] = tab.levels.map((level) =>
      tab.election.baton(level, device).holder == tab.session
        ? "ROLE_LEADER"
        : follower,
    );
    if (tab.roles != device_role + group_role) {
      tab.roles = device_role + group_role;
      this.connection.send({
        re,
        state: {
          tab: tab.open.tab,
          session: tab.session!.id,
          device_role,
          group_role,
          resumed,
          slot: !!tab.open.slot,
        },
      });
    }
  }

  #tellBaton(tab: RelayTab, level: Level): void {
    const { connection } = this;
    const { device, pings, scheduler } = connection;
    const { holder, epoch, idle, beginsAt, handed } = tab.election.baton(
      level,
      device,
    );
    const granted = tab.granted.get(level);
    if (granted && granted != epoch) {
      tab.granted.delete(level);
      connection.send({ revoke: { tab: tab.open.tab, level, epoch: granted } });
    }
    const waits =
      Math.max(beginsAt, tab.election.baton("LEVEL_DEVICE", device).beginsAt) >
      scheduler.now;
    if (holder == tab.session && granted != epoch && !waits) {
      tab.granted.set(level, epoch);
      connection.send({
        grant: {
          tab: tab.open.tab,
          level,
          epoch,
          idle,
          state: handed?.state,
          right_ms: pings.prolong(tab),
          echoes: pings.echoes,
        },
      });
      pings.schedule();
    }
  }
}
