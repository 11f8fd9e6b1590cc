/* Every call ends, and `online` means that calls work (guarantees 68, 90, 91). */
import { describe } from "../history.js";
import { ROOM_GROUP } from "../page.js";
import { REFUSED_KEY } from "../server/shared-data.js";
import type { World } from "../world.js";
import type { Violations } from "./rule.js";

export function* checkCallsEnded({ history }: World): Violations {
  for (const call of history.calls) {
    const { page, outcome, name } = call;
    if (outcome == "pending" && page.judged && page.tab.state == "running") {
      const client = name.startsWith("room.")
        ? page.clients.findLast(({ createdAt }) => createdAt <= call.at)
        : page.clients[0];
      const hangs = `${name.replace("room.", "")}() hangs`;
      yield [
        client?.open && client.online ? `online: ${hangs}` : `ends: ${hangs}`,
        describe(call),
      ];
    }
  }
}

/** Without faults, a client is online unless it has a reason to be closed. */
export function* checkStatuses({ history }: World): Violations {
  for (const client of history.clients) {
    const { page, status, name } = client;
    if (
      !page.judged ||
      page.tab.state != "running" ||
      client.closedByApp ||
      page.clients[0].closedByApp
    ) {
      continue;
    }
    const signedOut = page
      .signOuts()
      .some(
        (call) =>
          call.page.judged &&
          call.outcome == "resolved" &&
          call.at > client.createdAt &&
          call.page.baton!.device == page.baton!.device,
      );
    if (client.open && (signedOut || client.removed)) {
      yield [
        `online: a client stays open after ${signedOut ? "a sign-out" : "its removal"}`,
        name,
      ];
    } else if (client.open ? !client.online : !client.erased) {
      yield [
        `online: a client stays ${status.state == "online" ? "stale" : status.state}`,
        `${name}: ${JSON.stringify(status)}`,
      ];
    }
  }
}

/** No fault is a reason to reject these calls: they wait. */
export function* checkRejections({ history, cluster }: World): Violations {
  const operations = [
    ...history.sends.filter(({ kept, latest }) => kept || latest),
    // update() may lose against another writer while its page is paused.
    ...history.writes.filter(
      ({ key, call }) => key != REFUSED_KEY && call.name.endsWith("set"),
    ),
    ...history.activities,
  ];
  const { removed } = cluster.group(ROOM_GROUP);
  const starts = history.calls.filter(
    ({ name, page }) =>
      name == "connect" ||
      (name == "join" &&
        !removed.has(page.settings.user) &&
        !page.clients[0].closedByApp),
  );
  const calls = [
    ...operations
      .filter(({ client }) => !client.closedByApp && !client.removed)
      .map(({ call }) => call),
    ...starts,
  ];
  for (const call of calls) {
    if (
      call.outcome == "rejected" &&
      call.page.judged &&
      !call.page.signOuts().length
    ) {
      yield [
        `online: ${call.name.replace("room.", "")}() fails with ${call.status}`,
        describe(call),
      ];
    }
  }
}
