/* The sessions and batons of a group, or of one of its slots. The session that
 * has waited longest leads, and begins when the former holder has stopped or its
 * right has run out. */
import type { Group } from "./cluster.js";
import type { Level } from "./frames.js";
import type { RelayTab } from "./tabs.js";

export interface Session {
  id: number;
  device: string;
  /** The tab that has opened or resumed it last. */
  tab: RelayTab;
  /** The end of the longest right that a relay has given it. */
  rightUntil: number;
  /** A tab has resumed it without naming it, so a goodbye may be an old one. */
  reopened: boolean;
  closing: boolean;
  /** Its goodbye or resignation has this for the successor. */
  state?: Uint8Array;
}

export interface Baton {
  holder?: Session;
  epoch: number;
  /** The holder had no work for this scope when it was chosen. */
  idle: boolean;
  beginsAt: number;
  /** From the former holder, if that has stopped in order. */
  handed?: { epoch: number; state?: Uint8Array };
}

export class Election {
  readonly sessions = new Set<Session>();
  /** Each epoch, with the former one if that has ended in order. */
  readonly epochs = new Map<number, number | undefined>();
  /** By device; the group's has no name. */
  readonly #batons = new Map<string, Baton>();

  /** A slot has one baton for all devices. */
  constructor(
    readonly group: Group,
    readonly isSlot = false,
  ) {}

  baton(level: Level, device = ""): Baton {
    const scope = level == "LEVEL_DEVICE" && !this.isSlot ? device : "";
    if (!this.#batons.has(scope)) {
      this.#batons.set(scope, {
        holder: undefined,
        epoch: 0,
        idle: false,
        beginsAt: 0,
      });
    }
    return this.#batons.get(scope)!;
  }

  find(device: string, name: string): Session | undefined {
    return [...this.sessions].find(
      (session) => session.device == device && session.tab.open.name == name,
    );
  }

  open(device: string, tab: RelayTab): Session {
    const session = {
      id: this.group.commit(),
      device,
      tab,
      rightUntil: 0,
      reopened: false,
      closing: false,
    };
    this.sessions.add(session);
    return session;
  }

  /** With `state`, the tab has said goodbye, so its successor needn't wait. */
  close(session: Session, state?: Uint8Array): void {
    if (this.sessions.delete(session)) {
      session.state = state;
      session.rightUntil = state ? 0 : session.rightUntil;
      this.settle();
    }
  }

  /** Takes a baton from its holder. The device's baton takes the group's along. */
  release(baton: Baton, stopped: boolean): void {
    const { holder } = baton;
    if (holder) {
      for (const held of [baton, this.baton("LEVEL_GROUP")]) {
        if (held.holder == holder) {
          this.#vacate(held, stopped);
        }
      }
      this.sessions.delete(holder);
      this.sessions.add(holder);
      this.settle();
    }
  }

  settle(): void {
    const revision = this.group.commit();
    const eligible = [...this.sessions].filter(({ tab }) => !tab.open.observer);
    if (this.isSlot) {
      return this.#choose(
        this.baton("LEVEL_DEVICE"),
        eligible,
        "idle_device",
        revision,
      );
    }
    eligible.forEach(({ device }) => this.baton("LEVEL_DEVICE", device));
    for (const [device, baton] of this.#batons) {
      if (device) {
        this.#choose(
          baton,
          eligible.filter((session) => session.device == device),
          "idle_device",
          revision,
        );
      }
    }
    const delegates = eligible.filter((session) => {
      const leader = this.baton("LEVEL_DEVICE", session.device).holder;
      return leader == session || leader?.tab.open.idle_group;
    });
    this.#choose(this.baton("LEVEL_GROUP"), delegates, "idle_group", revision);
  }

  #choose(
    baton: Baton,
    candidates: Session[],
    idle: "idle_device" | "idle_group",
    revision: number,
  ): void {
    const working = candidates.filter(({ tab }) => !tab.open[idle]);
    const best = working.length ? working : candidates;
    if (!best.includes(baton.holder!) || (baton.idle && working.length)) {
      this.#vacate(baton, baton.idle);
      baton.holder = best[0];
      baton.epoch = baton.holder ? revision : 0;
      baton.idle = !working.length;
      if (baton.holder) {
        this.epochs.set(revision, baton.handed?.epoch);
      } else {
        baton.handed = undefined;
      }
    }
  }

  #vacate(baton: Baton, stopped: boolean): void {
    const { scheduler } = this.group.cluster;
    if (
      baton.holder &&
      !stopped &&
      baton.holder.rightUntil > Math.max(scheduler.now, baton.beginsAt)
    ) {
      baton.beginsAt = baton.holder.rightUntil;
      scheduler.at(baton.beginsAt, () => this.group.commit());
    }
    if (baton.holder) {
      const { state } = baton.holder;
      baton.handed = state && { epoch: baton.epoch, state };
      baton.holder.state = undefined;
    }
    baton.holder = undefined;
  }
}
