/* Messages between the tabs of one host, which need no relay. */
import { leaderSession, type Group } from "./group.js";
import type { HostTab } from "./talk.js";
import { TO_ALL, TO_DEVICE, TO_LEADER, TO_TAB, type TabSend } from "./wire.js";

interface Neighbourhood {
  device: string;
  tabs: HostTab[];
  group: Group;
  /** The device's tabs: one whose worker started too late has another host. */
  all: number;
}

/**
 * Delivers a message for the own device, or for all. Returns true if no other
 * receiver is left. Tabs drop the relay's copy by its id.
 */
export function deliverNearby(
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
