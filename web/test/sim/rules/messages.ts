/* Kept messages come once and in their sender's order, or `gap` fires
 * (guarantees 56 and 66). */
import type { Client } from "../client.js";
import { describe, seconds, type History, type Send } from "../history.js";
import type { World } from "../world.js";
import { valueOf, type Violations } from "./rule.js";

/* A `gap` may follow the message that it excuses by this much. A page that ends
 * this soon after a message had little time to store its cursor. */
const MOMENT_MS = 1000;

function isFor({ client: sender, to }: Send, client: Client): boolean {
  if (client.group != sender.group || client == sender) {
    return false;
  }
  if (typeof to == "string") {
    return true;
  }
  return "user" in to
    ? to.user == client.page.settings.user
    : to.device == client.handle.device;
}

const heardAt = (client: Client, send: Send): number | undefined =>
  client.heard.find(({ value }) => value == send.value)?.at;

const hasGap = (client: Client, from: number, to = Infinity): boolean =>
  client.gaps.some((at) => at >= from && at <= to + MOMENT_MS);

/** Only a `gap` after the call can make the app reload what the message was about. */
const knowsOf = (client: Client, send: Send): boolean =>
  heardAt(client, send) != undefined || hasGap(client, send.call.at);

/** A browser has one cursor, even if it has had two names after losing its storage. */
const hasReachedBrowser = (client: Client, send: Send): boolean =>
  client.page.world.history.clients.some(
    (other) =>
      other.sharesStorageWith(client) &&
      (other == send.client || knowsOf(other, send)),
  );

/** With `queue: "indexeddb"`, send() may resolve early, and deliver twice. */
const mayBeStored = ({ client }: Send): boolean =>
  client.page.profile.queue == "indexeddb";

/** Each message whose send() has resolved reaches the cluster, devices and tabs. */
export function* checkArrivals(world: World): Violations {
  const { history, cluster } = world;
  const live = world.liveClients();
  const kept = new Set(
    [...cluster.groups.values()].flatMap(({ data }) =>
      data.messages.map(({ send }) => valueOf(send.data)),
    ),
  );
  for (const send of history.sends.filter(
    ({ kept, call }) => kept && call.outcome == "resolved",
  )) {
    const { client: sender, call } = send;
    if (!kept.has(send.value)) {
      if (sender.page.judged && !(mayBeStored(send) && sender.erased)) {
        yield [
          `messages: ${mayBeStored(send) ? "a queued" : "a confirmed"} one isn't in the cluster`,
          describe(call),
        ];
      }
      continue;
    }
    for (const client of live.filter(
      (one) => isFor(send, one) && !knowsOf(one, send),
    )) {
      const device = history.clients.filter((other) =>
        other.sharesDeviceWith(client),
      );
      const subscribers = device.filter(
        (other) => other.subscribedAt < call.at && !other.erased,
      );
      if (subscribers.includes(client)) {
        yield [
          "messages: an open tab misses one",
          `${client.name} lacks ${describe(call)}`,
        ];
      } else if (subscribers.length && !hasReachedBrowser(client, send)) {
        const after = device.every(({ page }) => page.judged)
          ? ""
          : " after an upgrade";
        yield [
          `messages: a device misses one${after}`,
          `${client.name} lacks ${describe(call)}`,
        ];
      }
    }
  }
}

/** The disk took nothing, `error` said so, and then the browser lost its memory. */
const leftNoTrace = ({ reports, page }: Client, from: number, to: number) =>
  page.tab.browser.disk.busyUntil > 0 &&
  reports.some(
    ({ text, at }) => at <= from && text.includes("get some again"),
  ) &&
  page.tab.browser.killedAt.some((at) => at >= from && at <= to);

/** A page gets no message that its device got in a page before it. */
function* checkEarlierPages(
  history: History,
  client: Client,
  send: Send,
  at: number,
): Violations {
  for (const earlier of history.clients) {
    const { tab, judged } = earlier.page;
    const first =
      tab.endedAt <= client.page.openedAt ? heardAt(earlier, send) : undefined;
    if (
      first != undefined &&
      earlier.sharesDeviceWith(client) &&
      !earlier.erased &&
      !leftNoTrace(earlier, first, at) &&
      !hasGap(client, 0, at)
    ) {
      const when = !judged
        ? " after an upgrade"
        : tab.endedAt < first + MOMENT_MS
          ? ", from its page's last second"
          : "";
      yield [
        `messages: the next page gets one again${when}`,
        `${send.value} reached ${earlier.name} at ${seconds(first)}, and ${client.name} at ${seconds(at)}`,
      ];
    }
  }
}

function* checkDeliveriesTo(history: History, client: Client): Violations {
  const newest = new Map<Client, Send>();
  for (const [i, { value, at }] of client.heard.entries()) {
    const send = history.sends.find((one) => one.value == value);
    const details = `${client.name} got ${value} at ${seconds(at)}`;
    if (send?.client.group != client.group) {
      yield ["users: a message reaches another group", details];
      continue;
    }
    if (!send.kept || !send.client.page.judged) {
      continue;
    }
    const previous = newest.get(send.client);
    const excused = hasGap(client, send.call.at, at);
    if (!isFor(send, client)) {
      yield ["messages: one reaches the wrong tab", details];
    } else if (client.heard.findIndex((first) => first.value == value) < i) {
      if (!excused && !mayBeStored(send)) {
        yield ["messages: a tab gets one twice", details];
      }
    } else if (!previous || previous.serial < send.serial) {
      newest.set(send.client, send);
    } else if (!excused && send.call.outcome == "resolved") {
      yield [
        "messages: one passes another",
        `${details}, after ${previous.value}`,
      ];
    }
    if (!mayBeStored(send) && send.call.outcome == "resolved") {
      yield* checkEarlierPages(history, client, send, at);
    }
  }
}

export function* checkDeliveries({ history }: World): Violations {
  for (const client of history.clients.filter(({ page }) => page.judged)) {
    yield* checkDeliveriesTo(history, client);
  }
}

/** `sends`: one client's messages with `latest` of one kind. */
function* checkKind({ history }: World, sends: Send[]): Violations {
  const { client, call, value } = sends.at(-1)!;
  const serials = new Map(sends.map((send) => [send.value, send.serial]));
  const arrived = client.group.direct.filter(({ data }) =>
    serials.has(valueOf(data)),
  );
  // Receivers drop a message unless its sequence is higher than the earlier ones.
  const highest = (isLast: boolean) =>
    Math.max(
      0,
      ...arrived
        .filter(({ data }) => (valueOf(data) == value) == isLast)
        .map(({ sequence }) => Number(sequence)),
    );
  if (call.outcome == "resolved" && highest(true) <= highest(false)) {
    yield ["latest: the last one is lost", describe(call)];
  }
  for (const { heard, name } of history.clients.filter(
    ({ page }) => page.judged,
  )) {
    const got = heard.flatMap(({ value }) => serials.get(String(value)) ?? []);
    // After a broken connection, the sender repeats its last message.
    const attempts = (serial: number) =>
      arrived.filter(({ data }) => serials.get(valueOf(data)) == serial).length;
    const isRepeat = (serial: number, at: number) =>
      serial == got[at - 1] &&
      got.filter((one) => one == serial).length <= attempts(serial);
    got
      .filter(isRepeat)
      .forEach((serial) => history.repeatedLatest.add(serial));
    if (
      got.some((serial, at) => serial <= got[at - 1] && !isRepeat(serial, at))
    ) {
      yield [
        "latest: one comes after a newer one",
        `at ${name}, up to ${describe(call)}`,
      ];
    }
  }
}

/** Of the messages with `latest`, the last one leaves, and none follows a newer one. */
export function* checkLatest(world: World): Violations {
  const { clients, sends } = world.history;
  for (const client of clients.filter(({ page }) => page.judged)) {
    const own = sends.filter((send) => send.client == client && send.latest);
    for (const kind of new Set(own.map(({ latest }) => latest))) {
      yield* checkKind(
        world,
        own.filter(({ latest }) => latest == kind),
      );
    }
  }
}
