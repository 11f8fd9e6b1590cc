/* A saved write arrives or is reported, and a rejected write has no effect
 * unless it says UNKNOWN (guarantees 51, 53, 64 to 66). */
import { isDeepStrictEqual } from "node:util";

import { LIST_KEY, STATE_NAME } from "../client.js";
import { describe, type History, type Write } from "../history.js";
import type { Group } from "../server/cluster.js";
import { REFUSED_KEY, VERSIONS_KEPT } from "../server/shared-data.js";
import type { World } from "../world.js";
import { valueOf, type Violations } from "./rule.js";

/** The values that the cluster has ever had. */
const appliedValues = ({ cluster }: World): Set<string> =>
  new Set(
    [...cluster.groups.values()].flatMap(({ data }) =>
      data.versions.map(({ value }) => valueOf(value)),
    ),
  );

/** Two pages' writes have an order only if one was safe before the other began. */
const precedes = (a: Write, b: Write): boolean =>
  a.client == b.client
    ? a.serial < b.serial
    : Math.min(a.savedAt, a.call.endedAt) < b.call.at;

/**
 * Its page has ended before storage or an answer had the write. Other pages can't
 * tell its order, and the write might as well not have left (guarantee 64).
 */
const isUnacknowledged = ({ call, savedAt, client }: Write): boolean =>
  call.outcome == "pending" &&
  savedAt == Infinity &&
  client.page.tab.endedAt < Infinity;

/** The write itself, and those of its browser that may take its place. */
const withSuccessors = (history: History, write: Write): Write[] =>
  history.writes.filter(
    (other) =>
      other.key == write.key &&
      other.client.sharesStorageWith(write.client) &&
      !precedes(other, write),
  );

/** True if its promise, an `error` that names its key, or a `conflict` told the app. */
function isReported(
  history: History,
  { client, call, key, value }: Write,
): boolean {
  const reports = history.clients
    .filter(({ page }) => page.profile == client.page.profile)
    .flatMap((other) => other.reports);
  return (
    call.outcome == "rejected" ||
    reports.some(
      ({ text, at }) => at >= call.at && (text == value || text.includes(key)),
    )
  );
}

/**
 * A page that has never reached the cluster through its relays can't tell which
 * stored data belongs to that cluster. Its write may then pass a later one, which
 * the app must learn from `conflict` (guarantee 64). An update() that was computed
 * again from the later value is no conflict, so an `error` that names the key
 * counts.
 */
function isReportedAfterRenaming(write: Write, later: Write): boolean {
  const versionOf = ({ client, value }: Write) =>
    client.group.data.versions.find((one) => valueOf(one.value) == value)!;
  const isRedone =
    write.call.name.endsWith("update") &&
    versionOf(write).based_on == versionOf(later).revision;
  const tells = (text: string) =>
    text == later.value ||
    (isRedone && text.includes(`${write.key}" waits for other relays`));
  const hostsOf = ({ client }: Write) =>
    client.page.relays.split(",").map((url) => new URL(url).host);
  return (
    write.client.reachedClusterAt > write.call.at &&
    !hostsOf(write).some((host) => hostsOf(later).includes(host)) &&
    later.client.reports.some(({ text }) => tells(text))
  );
}

/** A sign-out must admit that it drops a write which was saved before. */
const isErased = ({ client, savedAt }: Write): boolean =>
  client.removed ||
  client.page
    .signOuts()
    .some(
      ({ at, result, page }) =>
        at <= savedAt ||
        !page.judged ||
        (result as { dropped: boolean } | undefined)?.dropped != false,
    );

export function* checkSavedWrites(world: World): Violations {
  const { history } = world;
  const applied = appliedValues(world);
  for (const write of history.writes) {
    const { judged } = write.client.page;
    if (
      applied.has(write.value) ||
      write.savedAt == Infinity ||
      !(judged || write.inherited) ||
      isErased(write)
    ) {
      continue;
    }
    if (
      !withSuccessors(history, write).some(
        (other) => applied.has(other.value) || isReported(history, other),
      )
    ) {
      const what =
        write.key == REFUSED_KEY
          ? "a refused write isn't reported"
          : "a write is lost";
      yield [
        `saved: ${what}${judged ? "" : " after an upgrade"}`,
        describe(write.call),
      ];
    }
  }
}

/**
 * For a write that was applied twice. False: other devices' versions had pushed
 * it out of the key's history, where guarantee 51 ends.
 */
function isRecognizable({ value }: Write, { data }: Group): boolean {
  const repeat = data.versions.findLast((one) => valueOf(one.value) == value)!;
  const [oldest, ...others] = data.versions
    .filter((one) => one.key == repeat.key && one.revision < repeat.revision)
    .slice(-VERSIONS_KEPT);
  return (
    valueOf(oldest.value) == value ||
    others.some(({ writer }) => writer == repeat.writer)
  );
}

export function* checkWriteEffects(world: World): Violations {
  const { history, cluster } = world;
  const applied = appliedValues(world);
  const writes = new Map(
    history.writes
      .filter(({ client }) => client.page.judged)
      .map((write) => [write.value, write]),
  );
  for (const write of writes.values()) {
    const { call } = write;
    if (
      call.outcome == "rejected" &&
      call.status != "UNKNOWN" &&
      applied.has(write.value)
    ) {
      yield [
        `rejected: a write is applied after ${call.status}`,
        describe(call),
      ];
    }
    if (
      call.outcome == "resolved" &&
      !withSuccessors(history, write).some(({ value }) => applied.has(value))
    ) {
      yield ["state: a confirmed write isn't in the cluster", describe(call)];
    }
  }
  for (const group of cluster.groups.values()) {
    const log = group.data.versions.flatMap(
      ({ value }) => writes.get(valueOf(value)) ?? [],
    );
    for (const [i, write] of log.entries()) {
      const later = log
        .slice(0, i)
        .find(
          (other) =>
            other.key == write.key &&
            other.client.sharesDeviceWith(write.client) &&
            precedes(write, other) &&
            (other.client == write.client || !isUnacknowledged(other)),
        );
      if (write.client.group != group) {
        yield ["users: a write reaches another group", describe(write.call)];
      } else if (log.indexOf(write) < i) {
        if (isRecognizable(write, group)) {
          yield ["state: a write is applied twice", describe(write.call)];
        }
      } else if (later && isReportedAfterRenaming(write, later)) {
        history.reportedReorderings.add(write);
      } else if (later) {
        yield [
          "state: an old write replaces a later one",
          `${describe(write.call)} follows ${describe(later.call)}`,
        ];
      }
    }
  }
}

/** The newest value has every append that was ever applied. */
const listOf = ({ data }: Group): string =>
  data
    .history(`${STATE_NAME}/${LIST_KEY}`)
    .map(({ value }) => valueOf(value))[0] ?? "";

export function* checkSavedAppends({ history }: World): Violations {
  for (const append of history.appends) {
    const { client, call, value, savedAt } = append;
    const isKnown = () =>
      isReported(history, { ...append, key: `/${LIST_KEY}` }) ||
      history.clients.some(({ reports }) =>
        reports.some(({ text }) => text.includes(value)),
      );
    if (
      savedAt < Infinity &&
      client.page.judged &&
      !listOf(client.group).includes(value) &&
      !isErased(append) &&
      !isKnown()
    ) {
      yield ["saved: an update is lost", describe(call)];
    }
  }
}

/** Each update() counts once, in its page's order, and has its own result or error. */
export function* checkAppends({ history }: World): Violations {
  const positions = new Map<unknown, number>();
  for (const { client, call, value } of history.appends.filter(
    ({ client }) => client.page.judged,
  )) {
    const list = listOf(client.group);
    const at = list.indexOf(value);
    const { outcome, result, status = "" } = call;
    const broken = {
      "is applied twice": at != list.lastIndexOf(value),
      "passes an earlier one": at >= 0 && at < positions.get(client)!,
      "is confirmed, but not applied": outcome == "resolved" && at < 0,
      "has a wrong result":
        outcome == "resolved" && result != list.slice(0, at) + value,
      "is rejected, yet applied":
        outcome == "rejected" && status != "UNKNOWN" && at >= 0,
      "has another's error": /^THROWN/.test(status) && !status.endsWith(value),
    };
    for (const [how] of Object.entries(broken).filter(([, is]) => is)) {
      yield [`updates: an update ${how}`, describe(call)];
    }
    positions.set(client, Math.max(at, positions.get(client) ?? 0));
  }
}

/** In the end, each page shows the cluster's map, and nothing is pending. */
export function* checkConvergence(world: World): Violations {
  for (const client of world.liveClients()) {
    const shown = client.shownState();
    const stored = Object.fromEntries(
      client.group.data
        .latest()
        .map(({ key, value }) => [
          key.slice(STATE_NAME.length + 1),
          valueOf(value),
        ]),
    );
    if (!isDeepStrictEqual(shown, stored)) {
      const key = Object.keys({ ...shown, ...stored }).find(
        (name) => shown[name] !== stored[name],
      )!;
      yield [
        "state: a page's map differs from the cluster's",
        `${client.name} has ${shown[key]} for ${key}, not ${stored[key]}`,
      ];
    } else if (client.pendingWrites) {
      yield ["state: writes stay pending", client.name];
    }
  }
}
