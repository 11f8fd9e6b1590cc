/* Messages between the tabs of one host, which need no relay; loaded with the
 * scout. */
import type { Connection } from "./connection.js";
import { leaderSession, type Group } from "./group.js";
import type { Host } from "./host.js";
import type { HostTab } from "./talk.js";
import {
  KEPT,
  TO_ALL,
  TO_DEVICE,
  TO_LEADER,
  TO_TAB,
  type TabSend,
} from "../wire/wire.js";

interface Neighbourhood {
  device: string;
  tabs: HostTab[];
  group: Group;
  /** The device's tabs: one whose worker started too late has another host. */
  all: number;
}

function deliverNearby(
  { device, tabs, group, all }: Neighbourhood,
  from: HostTab,
  send: TabSend,
): boolean {
  const { target, name } = send;
  if (target == TO_DEVICE && all > tabs.filter((tab) => tab.session).length) {
    return false;
  }
  const leading = leaderSession(group, device, send.device);
  const to = tabs.filter((tab) =>
    target == TO_DEVICE || target == TO_ALL
      ? tab != from
      : target == TO_TAB
        ? tab.open?.name == name
        : target == TO_LEADER && leading && tab.session == leading,
  );
  const delivery = {
    ...send,
    tabs: [],
    device,
    tab: from.open?.name ?? "",
    session: from.session,
    level: 0,
    epoch: 0,
  };
  to.forEach((tab) => tab.port.postMessage({ frame: { delivery } }));
  return target == TO_DEVICE || (target != TO_ALL && to.length > 0);
}

export class Nearby {
  readonly #host: Pick<Host, "device">;
  readonly #tabs: Map<number, HostTab>;
  readonly #connection: Connection;

  constructor(
    host: Pick<Host, "device">,
    tabs: Map<number, HostTab>,
    connection: Connection,
  ) {
    this.#host = host;
    this.#tabs = tabs;
    this.#connection = connection;
  }

  /**
   * Delivers a message for the own device, or for all. Returns true if no other
   * receiver is left. Tabs drop the relay's copy by its id.
   */
  deliver(from: HostTab, send: TabSend, group: Group): boolean {
    const { greeted, welcome } = this.#connection;
    const { device } = this.#host;
    // The relay checks leaders' messages. An older one drops a message's id, so
    // tabs couldn't recognize its copy.
    const near =
      (send.device || device) == device &&
      !send.epoch &&
      !send.far &&
      (send.target != TO_ALL || (welcome?.features ?? KEPT) & KEPT);
    // Until the number of tabs is known, the relay decides.
    const all = group.devices[device]?.tabs ?? (greeted ? Infinity : 0);
    const tabs = [...this.#tabs.values()].filter(
      (tab) => !tab.slot && !tab.will,
    );
    return !!near && deliverNearby({ device, tabs, group, all }, from, send);
  }
}
