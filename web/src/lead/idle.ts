/* A tab that holds a baton without work for it. It leads until another tab could
 * do the work. So while it's alone, it can start
 * again at once. */
import { LAST_RESORT } from "../host/limits.js";
import type { Tab } from "../tab/tab.js";
import type { Lead } from "./lead.js";
import type { Scope } from "../types.js";
import { PRIORITY } from "../wire/wire.js";

/** `ended`: a function for that scope has just ended, or rests. */
export function passOnIfIdle(tab: Tab, ended?: Scope): void {
  const isDue = (lead: Lead) =>
    tab.knowsIdle ? lead.hasOnlyState : lead.held && !lead.hasWork;
  if (!tab.leads.some(isDue) || tab.status.state != "online") {
    return;
  }
  const { devices, leader } = tab.group;
  const [device, user] = tab.leads;
  const next = leader?.backup_device;
  const others = tab.linkOptions.slot ?? devices[tab.device]?.tabs > 1;
  const willing = !devices[next ?? ""]?.capabilities?.some(
    ({ key, value }) => key == PRIORITY && value == LAST_RESORT,
  );
  // An idle tab gives way by itself, but that passes no state on.
  const [leavesDevice, leavesUser] = tab.knowsIdle
    ? [device.hasOnlyState, user.hasOnlyState]
    : [!tab.hasWork && tab.holds, ended == "user" || (!tab.hasWork && willing)];
  const pass = (lead: typeof user, to_device?: string) => {
    if (!lead.hasWork) {
      lead.ignoreHarmless(lead.resign("nobody to do the work", to_device));
    }
  };
  if (others && leavesDevice) {
    tab.inCooldown = true;
    pass(device);
  } else if (next && leavesUser) {
    pass(user, next);
  } else if (others && leavesUser && tab.knowsIdle) {
    tab.inCooldown = true;
    pass(user);
  }
}
