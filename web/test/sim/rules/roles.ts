/* The terms of named and local roles (guarantees 103 to 106, and 108). */
import type { Entry } from "../../../src/local/protocol.js";
import type { Baton } from "../../../src/types.js";
import type { Tab } from "../browser/tab.js";
import { seconds } from "../history.js";
import {
  areRivals,
  DEVICE_ROLE,
  SLOW_START_MS,
  type Role,
  type RoleTerm,
} from "../role.js";
import type { World } from "../world.js";
import { stillLeads } from "./rights.js";
import type { Violations } from "./rule.js";

/* Guarantee 105. It also bounds how long an event in a tab has effects. */
const VACANT_MS = 3000;
/* A local right, unless its tab has overrun one. */
const RIGHT_MS = 1700;
const POLL_MS = 100;
/* The library reports a stall of storage after so long. */
const STALL_MS = 5000;
/* Tabs that run have heard of each other by then. */
const NEWS_MS = 100;

/** When the tab last opened, paused, resumed or ended. */
const changedAt = ({ leftAt, resumedAt, endedAt }: Tab): number =>
  Math.max(leftAt, resumedAt, endedAt < Infinity ? endedAt : 0);

const rivalsOf = ({ client, scope }: Role): Role[] =>
  client.page.world.history.roles.filter((other) => other.scope == scope);

/** The clock was set, and a killed browser may have lost the last epoch. */
function mayForgetEpoch({ client, at }: RoleTerm): boolean {
  const { killedAt, clockSetAt } = client.page.tab.browser;
  return clockSetAt.length > 0 && killedAt.some((time) => time >= at);
}

/**
 * The goodbye may end with the tab, or with the worker in its process. A resign()
 * that never resolves shows that the cluster hadn't confirmed the hand-off by then.
 */
function crashesAtEnd({ client: { page }, endedAt }: RoleTerm): boolean {
  const { tab, world } = page;
  const isUnconfirmed = world.history.calls.some(
    (call) =>
      call.page == page &&
      call.name == "resign" &&
      call.at == endedAt &&
      call.outcome == "pending",
  );
  return (
    tab.haltedAt.includes(tab.endedAt) &&
    (tab.endedAt < endedAt + NEWS_MS || isUnconfirmed)
  );
}

function owesState(
  former: RoleTerm,
  { role, term, client }: RoleTerm,
): boolean {
  if (role.election) {
    // The goodbye may end with the tab that hosts the connection.
    const from = former.client.page.tab;
    const mayLoseHost = from.browser.tabs.some(
      (other) =>
        other != from &&
        [other.leftAt, other.endedAt].some(
          (at) => Math.abs(at - former.endedAt) < NEWS_MS,
        ),
    );
    return (
      former.orderly &&
      !mayLoseHost &&
      role.election.epochs.get(term.epoch) == former.term.epoch
    );
  }
  const { tab } = client.page;
  const isCutShort = former.client.page.tab.haltedAt.some(
    (at) => at >= former.endedAt && at < former.endedAt + NEWS_MS,
  );
  return (
    former.orderly &&
    !isCutShort &&
    // A sign-out also erases a state that is on its way to the successor.
    !former.client.page.signOuts().length &&
    Math.max(role.contendsSince, changedAt(tab)) + NEWS_MS < former.endedAt
  );
}

export function checkRoleBegins({ history }: World, next: RoleTerm): void {
  const { role, term, scope, at, got } = next;
  const earlier = history.roleTerms.filter((one) => one.scope == scope);
  const fail = (kind: string) =>
    history.fail(kind, `${next.client.name} leads ${scope} at ${seconds(at)}`);
  if (role.election && (term.local || !role.election.epochs.has(term.epoch))) {
    fail("grants: a client with a URL takes a role by itself");
  }
  if (!role.election && !(term.local && term.epoch > 0 && term.epoch < 1)) {
    fail("grants: a local term looks like the cluster's");
  }
  const ofRivals = earlier.filter((one) => areRivals(one.role.user, role.user));
  for (const former of ofRivals) {
    const rises =
      former.role == role
        ? term.epoch >= former.term.epoch
        : term.epoch > former.term.epoch;
    if (stillLeads(former, at)) {
      fail("overlap: two tabs have a role");
    } else if (!rises && (role.election || !mayForgetEpoch(former))) {
      fail("epochs: a role's epoch doesn't rise");
    }
  }
  const last = earlier.findLast((one) => areRivals(one.firstUser, role.user));
  const source = earlier.find(({ state }) => state == got);
  // A login may come between a term's end and its hand-off.
  const usersOf = (one: RoleTerm) => [one.lastUser, one.role.user];
  if (got && !source) {
    fail("hand-off: a state comes from another role");
  } else if (source && !usersOf(source).includes(role.user)) {
    fail("hand-off: a state comes from another user");
  } else if (
    last &&
    got != last.state &&
    usersOf(last).every((user) => user == role.user) &&
    owesState(last, next)
  ) {
    if (crashesAtEnd(last)) {
      history.crashedHandOffs.add(last);
    } else {
      fail("hand-off: the state is lost after an orderly end");
    }
  }
}

/** A local term ends only for a reason inside its browser. */
export function checkRoleEnds({ history }: World, record: RoleTerm): void {
  const { role, client, endedAt, at } = record;
  const { tab } = client.page;
  const isRecent = (time: number) => time > endedAt - VACANT_MS;
  const mayLapse =
    (tab.resumedAt > Math.max(at - NEWS_MS, client.page.openedAt) &&
      isRecent(tab.resumedAt)) ||
    tab.browser.clockSetAt.some(isRecent);
  const isWanted =
    tab.leaving || !client.open || role.resignedAt > endedAt - NEWS_MS;
  const mayYield =
    (tab.document.hidden || isRecent(tab.visibilityAt)) &&
    rivalsOf(role).some(
      ({ client: { page } }) =>
        page.tab != tab &&
        isRecent(page.tab.endedAt) &&
        (!page.tab.document.hidden || isRecent(page.tab.visibilityAt)),
    );
  const signsOut = client.page.signOuts().length > 0;
  record.orderly = !mayLapse && !signsOut && (isWanted || !role.election);
  if (!role.election && !mayLapse && !isWanted && !mayYield && !signsOut) {
    history.fail(
      "interrupted: a local term ends without a reason",
      `${client.name} loses ${role.scope} at ${seconds(endedAt)}`,
    );
  }
}

/**
 * How much the longest lease of a role's rivals exceeds the usual one. A client
 * has one lease for all its roles and claims, and keeps it for longer than a run.
 */
function extraLeaseMs(role: Role): number {
  const clients = new Set(rivalsOf(role).map(({ client }) => client));
  const extras = role.client.page.world.history.roleTerms
    .filter(({ client }) => clients.has(client))
    .map(({ leaseMs = RIGHT_MS }) => leaseMs - RIGHT_MS);
  return Math.max(0, ...extras);
}

/** The rows of the local elections, from the Web Locks or from their substitute. */
function rowsIn({ locks, disk }: Tab["browser"]): Entry[] {
  const stored = disk.databases.get("baton-locks")?.content.tables.locks;
  return [
    ...(locks.snapshot().held ?? []).map(({ name }) => name!),
    ...(stored?.rows ?? []).map(({ key }) => (key as string[])[2]),
  ]
    .flatMap((name) => / row \S+ \d+ 0 1 (.*)/.exec(name)?.[1] ?? [])
    .map((text) => JSON.parse(text) as Entry);
}

/**
 * The same for a rival that has claimed or renewed the role, and has paused or
 * crashed before it could use the new lease. Only its row shows that lease, and
 * only an earlier pause justifies it.
 */
function extraClaimMs(role: Role): number {
  const tabs = rivalsOf(role)
    .map(({ client }) => client)
    .filter(({ page }) => page.tab.state != "running")
    .filter(({ page }) => page.tab.resumedAt > page.openedAt)
    .map(({ handle }) => (handle as Baton).tab);
  const key =
    `${role.name == DEVICE_ROLE ? "device" : "user"}/${role.name}` as const;
  const extras = rowsIn(role.client.page.tab.browser)
    .filter(({ tab, roles }) => tabs.includes(tab) && roles[key]?.claims)
    .map(({ rightMs = RIGHT_MS }) => rightMs - RIGHT_MS);
  return Math.max(0, ...extras);
}

/** A tab may have a longer lease only after it has been paused for most of one. */
export function noteRight(record: RoleTerm, rightMs: number): void {
  const { tab, world, openedAt } = record.client.page;
  if (rightMs > RIGHT_MS) {
    record.leaseMs = Math.max(record.leaseMs ?? 0, rightMs);
    if (tab.resumedAt == openedAt && !world.traits.lacksLocks) {
      world.history.fail(
        "holders: a lease is longer without a reason",
        record.client.name,
      );
    }
  }
}

/** A paused page is creating the database of locks, so no other page can open it. */
function lockDatabaseIsBlocked({ client }: Role): boolean {
  const backend = client.page.tab.browser.disk.databases.get("baton-locks");
  return [...(backend?.connections ?? [])].some(
    ({ upgrade, realm }) => upgrade && realm.state == "paused",
  );
}

/** No election is possible, and the app has got an error that says so. */
const isReportedVacancy = (role: Role): boolean =>
  !role.election &&
  lockDatabaseIsBlocked(role) &&
  role.client.reports.some(({ text }) => text.includes("page's locks"));

/**
 * Checks during all faults that each local role gets a holder in time. If no
 * election is possible, the app must get an error instead.
 */
export function watchVacancies({ history, scheduler }: World): void {
  const heldAt = new Map<Role, number>();
  const blockedAt = new Map<Role, number>();
  const claimDeadlines = new Map<Role, number>();
  const poll = () => {
    for (const role of history.roles) {
      const { client, scope, contendsSince } = role;
      if (role.election || !role.contends || !client.live) {
        continue;
      }
      if (role.holderAt()) {
        heldAt.set(role, scheduler.now);
        claimDeadlines.delete(role);
        continue;
      }
      const since = Math.max(
        heldAt.get(role) ?? 0,
        contendsSince,
        role.cooldownEnd,
        ...rivalsOf(role).map((rival) => changedAt(rival.client.page.tab)),
      );
      let deadline = Math.max(since, blockedAt.get(role) ?? 0) + VACANT_MS;
      if (lockDatabaseIsBlocked(role)) {
        blockedAt.set(role, scheduler.now);
        if (isReportedVacancy(role)) {
          history.reportedVacancies.add(role);
          continue;
        }
        deadline = since + STALL_MS + VACANT_MS;
      }
      const claimMs = extraClaimMs(role);
      if (claimMs) {
        claimDeadlines.set(role, deadline + claimMs);
      }
      if (scheduler.now <= deadline + extraLeaseMs(role)) {
        continue;
      }
      if (scheduler.now <= (claimDeadlines.get(role) ?? 0)) {
        history.waitsForClaims.add(role);
      } else {
        history.fail(
          "holders: a local role stays vacant",
          `${client.name} has waited for ${scope} since ${seconds(since)}`,
        );
      }
    }
    scheduler.after(POLL_MS, poll);
  };
  poll();
}

/** Without faults, the holder of each slow role finishes its task. */
export function* checkTasks({ history, scheduler }: World): Violations {
  for (const role of history.roles) {
    const { client, name, contends } = role;
    const isWorking =
      client.page.tab.state == "paused" &&
      history.roleTerms.some(
        (one) =>
          one.role == role &&
          one.task == "running" &&
          one.at + SLOW_START_MS + VACANT_MS > scheduler.now,
      );
    const waits = name == DEVICE_ROLE && contends && (client.live || isWorking);
    if (waits && role.holderAt()?.task != "done") {
      yield ["tasks: a slow start never finishes", role.client.name];
    }
  }
}

/** Without faults, each role has a holder, and all tabs know that. */
export function* checkHolders({ history }: World): Violations {
  for (const role of history.roles.filter(({ client }) => client.live)) {
    const holders = role.holdersAt();
    const holder =
      holders.find(({ term }) => term.epoch == role.shownEpoch) ??
      holders.at(-1);
    const details = `${role.client.name}, for ${role.scope}`;
    if (role.contends && !holder && isReportedVacancy(role)) {
      history.reportedVacancies.add(role);
    } else if (role.contends && !holder) {
      yield ["holders: no tab leads", details];
    } else if (role.shownEpoch != (holder?.term.epoch ?? 0)) {
      yield ["holders: a tab shows a wrong holder", details];
    } else if (
      role.contends &&
      holders.length == 1 &&
      !role.election &&
      !role.client.page.tab.document.hidden &&
      holder!.client.page.tab.document.hidden
    ) {
      yield ["holders: a hidden tab leads beside a visible one", details];
    }
  }
}
