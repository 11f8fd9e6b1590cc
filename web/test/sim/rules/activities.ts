/* Once faults end, all pages see each device with its last activity (guarantees
 * 64 and 65). */
import type { Client } from "../client.js";
import { describe, type History, type Operation } from "../history.js";
import type { World } from "../world.js";
import type { Violations } from "./rule.js";

/** Two hosts are two writers, which know of each other only through presence. */
const learnsOf = ({ client }: Operation, later: Operation): boolean =>
  client.page.relays == later.client.page.relays ||
  client.seenActivities.has(later.value);

/** Calls of two tabs have an order only if one ended before the other began. */
const precedes = (a: Operation, b: Operation): boolean =>
  a.client == b.client
    ? a.serial < b.serial
    : a.call.endedAt < b.call.at && learnsOf(a, b);

/** The activities that may be the last one of this client's device. */
function lastActivities(history: History, client: Client): Operation[] {
  const all = history.activities.filter((one) =>
    one.client.sharesDeviceWith(client),
  );
  return all.filter(
    (one) =>
      !all.some(
        (other) => other.call.outcome == "resolved" && precedes(one, other),
      ),
  );
}

export function* checkActivities(world: World): Violations {
  const online = world.liveClients().filter((client) => client.online);
  for (const owner of online) {
    const viewOf = ({ devices }: Client) =>
      devices.find(({ device }) => device == owner.handle.device);
    const last = lastActivities(world.history, owner);
    // An activity may end with the page that has set it.
    const isOwed =
      last.length &&
      last.every(
        ({ client, call }) =>
          online.includes(client) && call.outcome == "resolved",
      );
    for (const viewer of online.filter(({ group }) => group == owner.group)) {
      const view = viewOf(viewer);
      if (!view) {
        yield [
          "activity: a device is missing in presence",
          `${viewer.name} doesn't see ${owner.name}`,
        ];
      } else if (isOwed && !last.some(({ value }) => value == view.activity)) {
        yield [
          `activity: ${view.activity ? "an old one is back" : "it's gone"}`,
          `${viewer.name} sees "${view.activity}" after ${describe(last.at(-1)!.call)}`,
        ];
      } else if (view.activity != (viewOf(owner) ?? view).activity) {
        yield ["activity: pages disagree", `${viewer.name} and ${owner.name}`];
      }
    }
  }
}
