/* Each page needs this besides client.js, but not to connect or to lead. It's
 * loaded at the start, by one download, because the relay that serves it may be
 * gone when it's needed. It also loads the optional parts, each at its time. */
import { attend } from "../storage/account.js";
import type { Alarm } from "../lead/alarm.js";
import { Alive } from "./alive.js";
import type { Lead } from "../lead/lead.js";
import { watchSenses } from "./senses.js";
import type { Session } from "./session.js";
import type { Tab } from "./tab.js";
import { CONNECTING } from "../host/talk.js";
import type { Scope } from "../types.js";

export { signOut } from "../storage/account.js";

export type Timer = Pick<Alarm, "works" | "set">;

/** Loads alarm.js at the first set(), and then calls `act` to set it again. */
function lazyAlarm(act: () => void): Timer {
  let alarm: Alarm | null | undefined; // null: it's loading, or failed to
  return {
    get works() {
      return !!alarm?.works;
    },
    set(ms) {
      alarm?.set(ms);
      if (alarm === undefined && globalThis.Worker) {
        alarm = null;
        import("../lead/alarm.js").then(
          ({ Alarm }) => {
            alarm = new Alarm(act);
            act();
          },
          () => undefined,
        );
      }
    },
  };
}

/** Loads beacon.js when the only page of a host holds a baton. */
function armBeacon(tab: Tab): void {
  const look = () => {
    if (tab.alone && tab.holds) {
      const ticket = tab.alone;
      off();
      import("./beacon.js").then(
        ({ arm }) => arm(tab, ticket),
        () => undefined, // the deposit remains
      );
    }
  };
  const off = tab.on("host", look);
  look();
}

/** Loads advice.js when an attempt has failed, not just a connection. */
function adviseOnFailure(tab: Tab): void {
  let outage = {}; // a new one after each connection
  let before = CONNECTING;
  const look = () => {
    const { status } = tab;
    if (status.state == "online") {
      outage = {};
    } else if (
      status != before &&
      (status.state == "closed" ||
        (status.state == "offline" && before.state != "online"))
    ) {
      import("./advice.js").then(
        ({ advise }) => advise(outage, tab.linkOptions.urls, status, tab),
        () => undefined, // the relay that serves it is gone; the browser says so
      );
    }
    before = status;
  };
  tab.on("host", look);
  look();
}

/** Loads passing.js when the tab holds a baton without work for it. */
function passOnWhenIdle(tab: Tab): void {
  const due = (lead: Lead) =>
    tab.knowsIdle ? lead.lingers : lead.held && !lead.hasWork;
  const look = (ended?: Scope) => {
    // Offline, a browser might remember the failed download.
    if (tab.leads.some(due) && tab.status.state == "online") {
      import("../lead/passing.js").then(
        ({ passOn }) => passOn(tab, tab.group, ended),
        (error) => tab.failed(error),
      );
    }
  };
  tab.on("host", ({ group }) => group && look());
  // A caller that ends one function and starts another at once keeps the baton.
  tab.on("rested", (scope) => setTimeout(() => look(scope), 0));
  look();
}

/** `check` ends the tab's terms if their time is over. */
export function equip(session: Session, check: () => void): [Alive, Timer] {
  const tab = session as Tab;
  watchSenses(() => tab.report(), tab.closed);
  armBeacon(tab);
  passOnWhenIdle(tab);
  // Contenders and tabs in rooms share the user and connection of their page.
  if (!tab.linkOptions.connect) {
    attend(tab);
    adviseOnFailure(tab);
  }
  return [new Alive(tab), lazyAlarm(check)];
}
