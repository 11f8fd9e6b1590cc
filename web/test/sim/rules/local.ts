/* Claims and state of clients without a URL (guarantee 109). */
import { isDeepStrictEqual } from "node:util";

import { describe, type Call } from "../history.js";
import { CLAIM_MS, LOCAL_KEYS, type LocalClient } from "../local-client.js";
import type { World } from "../world.js";
import type { Violations } from "./rule.js";

/** Includes the client itself, and those that have ended. */
const peersOf = ({ page }: LocalClient): LocalClient[] =>
  page.world.history.localClients.filter(
    (other) => other.page.localScope == page.localScope,
  );

const isResolved = ({ outcome }: Call): boolean => outcome == "resolved";

/** At the earliest. A winner's second call doesn't extend its claim. */
const wonAt = ({ page, at }: Call): number =>
  page.local!.claims.find(
    ({ result, endedAt }) => result !== false && endedAt + CLAIM_MS >= at,
  )!.at;

export function* checkClaims({ history }: World): Violations {
  for (const client of history.localClients) {
    // A claim's time is that of the wall clock.
    if (client.page.tab.browser.clockSetAt.length) {
      continue;
    }
    const rivals = peersOf(client)
      .flatMap((other) => (other == client ? [] : other.claims))
      .filter(({ result }) => result !== false);
    for (const call of client.claims.filter(isResolved)) {
      const excludes = (rival: Call) =>
        rival.result &&
        Math.max(rival.endedAt, call.endedAt) + 1 <
          Math.min(wonAt(rival), wonAt(call)) + CLAIM_MS;
      const mayExclude = ({ at, endedAt }: Call) =>
        at <= call.endedAt && call.at <= endedAt + CLAIM_MS;
      if (call.result && rivals.some(excludes)) {
        yield ["local: two tabs win a claim", describe(call)];
      } else if (!call.result && !rivals.some(mayExclude)) {
        yield ["local: no tab wins a claim", describe(call)];
      }
    }
  }
}

export function* checkLocalState(world: World): Violations {
  const localKeys = Object.values(LOCAL_KEYS);
  for (const client of world.history.localClients.filter(({ live }) => live)) {
    const peers = peersOf(client);
    const shown = client.shownState();
    const details = `${client.name} shows ${JSON.stringify(shown)}`;
    const sets = peers.flatMap((peer) => peer.sets);
    const counts = peers.flatMap((peer) => peer.counts);
    const count = Number(shown[LOCAL_KEYS.count] ?? 0);
    const winner = sets.find(({ value }) => value == shown[LOCAL_KEYS.text]);
    if (
      peers.some(
        (peer) => peer.live && !isDeepStrictEqual(peer.shownState(), shown),
      )
    ) {
      yield ["local: tabs differ in their state", details];
    }
    if (
      sets.some(
        ({ call }) =>
          isResolved(call) && call.at > (winner?.call.endedAt ?? -1),
      )
    ) {
      yield ["local: a write is lost", details];
    }
    if (count < counts.filter(isResolved).length || count > counts.length) {
      yield ["local: an update doesn't count once", details];
    }
    if (Object.keys(shown).some((key) => !localKeys.includes(key))) {
      yield ["local: a user's data shows without a URL", details];
    }
  }
  for (const client of world.hasRoles ? world.liveClients() : []) {
    if (localKeys.some((key) => key in client.shownState())) {
      yield ["local: data passes to a user", client.name];
    }
  }
}
