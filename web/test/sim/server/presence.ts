/* A group's devices and their activities, after relay/hub/presence/hub_presence.c. All
 * relays share this one copy. */
import type { Group } from "./cluster.js";
import type { Connection } from "./connection.js";
import type { TabUpdate } from "./frames.js";

/* A device stays this long without a tab, so that others don't see a reload. */
const GRACE_MS = 2500;
const ALL_FIELDS = 31;

interface Device {
  frozen: boolean;
  activity?: { text: string; connection: Connection; at: number };
}

export class Presence {
  readonly #devices = new Map<string, Device>();

  constructor(readonly group: Group) {}

  tabOpened(name: string): void {
    const { activity } = this.#devices.get(name) ?? {};
    this.#devices.set(name, { frozen: false, activity });
  }

  tabLeft(name: string, frozen: boolean): void {
    const { connections, cluster } = this.group;
    const device = this.#devices.get(name);
    if (
      !device ||
      [...connections].some(
        (other) => other.device == name && other.tabs.pages.length,
      )
    ) {
      return;
    }
    device.frozen = frozen;
    cluster.scheduler.after(GRACE_MS, () =>
      cluster.decisions.send(() => {
        if (this.#devices.get(name) == device && !frozen) {
          this.#devices.delete(name);
          this.group.commit();
        }
      }),
    );
  }

  setActivity(connection: Connection, update: TabUpdate): void {
    const device = this.#devices.get(connection.device);
    const known = device?.activity;
    if (!device || (known && update.activity_seen)) {
      return;
    }
    if (
      known &&
      known.connection != connection &&
      known.at > connection.pings.usedAt
    ) {
      return connection.pings.afterEcho(() =>
        this.setActivity(connection, update),
      );
    }
    const at = update.activity_seen ? 0 : connection.pings.usedAt;
    device.activity = { text: update.activity, connection, at };
    this.group.commit();
  }

  /** Only relays know activities, so they end with the group's last relay. */
  forgetActivities(): void {
    this.#devices.forEach((device) => (device.activity = undefined));
  }

  /** Returns a DeviceView of each device. */
  views(): { device: string }[] {
    const { election } = this.group;
    return [...this.#devices].map(([device, { frozen, activity }]) => {
      const { holder, epoch } = election.baton("LEVEL_DEVICE", device);
      return {
        device,
        mask: ALL_FIELDS,
        presence: frozen ? "PRESENCE_FROZEN" : "PRESENCE_ACTIVE",
        tab: holder?.tab.open.name,
        session: holder?.id,
        epoch,
        tabs: [...election.sessions].filter(
          (session) => session.device == device,
        ).length,
        activity: activity?.text,
      };
    });
  }
}
