/* The API of a room, on its Tab. A room's leader is that Tab's leader of the
 * scope "user", and its members are the users of the group's devices. */
import { checkName, checkOptions, isListener } from "../arguments.js";
import { oneOf } from "../errors.js";
import type { Run } from "../lead/job.js";
import { checkRoleName } from "../lead/names.js";
import { storesOf } from "../stores.js";
import type {
  Device,
  Events,
  Leader,
  Member,
  Message,
  RoleOptions,
  Room,
  RoomEvents,
  RoomLeader,
  RoomMessage,
  RoomTarget,
  Target,
} from "../types.js";
import { bareUser, userOf } from "./names.js";
import type { RoomSession } from "./room-session.js";

const EVENTS = "leader presence message gap conflict status error";
/* The most active first. */
const PRESENCE = ["active", "away", "frozen"];

/** Each device's user, in the order of the members. */
type Order = { at: number; user: string }[];

/* Sorting takes most of the time, and most changes leave the devices as they are. */
let lastNames: string[] = [];
let lastOrder: Order = [];

function orderOf(devices: Device[]): Order {
  if (
    devices.length != lastNames.length ||
    devices.some(({ device }, at) => device != lastNames[at])
  ) {
    lastNames = devices.map(({ device }) => device);
    lastOrder = lastNames
      .map((device, at) => ({ at, user: userOf(device) }))
      .sort((a, b) => (a.user < b.user ? -1 : Number(a.user != b.user)));
  }
  return lastOrder;
}

function membersOf(devices: Device[]): Member[] {
  const members: Member[] = [];
  for (const { at, user } of orderOf(devices)) {
    const { device, presence, tabs, activity } = devices[at];
    if (user && presence != "offline") {
      const shown = { device, presence, tabs, activity };
      const member = members.at(-1);
      if (member?.user != user) {
        members.push({ user, presence, devices: [shown] });
        continue;
      }
      if (PRESENCE.indexOf(presence) < PRESENCE.indexOf(member.presence)) {
        member.presence = presence;
      }
      member.devices.push(shown);
    }
  }
  return members;
}

/** Each member leads its own device, so only the room's terms count. */
function withUser(given: Message): RoomMessage {
  const message = given as Message & RoomMessage;
  message.user = userOf(given.device);
  if (given.scope != "user" && !given.role) {
    message.scope = undefined;
    message.epoch = 0;
  }
  return message;
}

/** The room's own objects that name a tab or a user are targets, too. */
function targetOf(to: RoomTarget): Target {
  if (typeof to != "object" || !to) {
    oneOf(["all", "leader", "backup"], "target in a room", to);
  } else if ("epoch" in to && "tab" in to) {
    const { device, tab } = to as unknown as Message;
    return { device, tab };
  } else if ("presence" in to) {
    return (
      "user" in to
        ? { user: to.user }
        : { device: (to as { device: string }).device }
    ) as Target;
  }
  return to as Target;
}

function leaderOf({ scope, per, ...leader }: Leader): RoomLeader {
  return { ...leader, ...(per && { scope }), user: userOf(leader.device) };
}

/** Arguments without a role's name concern the room's own leader. */
function withName<Rest extends unknown[]>(given: unknown[]): [string, ...Rest] {
  if (typeof given[0] != "string") {
    return ["user", ...(given as Rest)];
  }
  checkRoleName(given[0]);
  return given as [string, ...Rest];
}

/** Converts each event of the Tab; undefined: a room doesn't have it. */
function convertersOf(session: RoomSession) {
  return {
    leader: (leader: Leader) =>
      leader.scope == "device" ? undefined : leaderOf(leader),
    presence: ({ devices }: Events["presence"]) => ({
      members: membersOf(devices),
    }),
    message: withUser,
    status: (status: Events["status"]) => ({
      ...status,
      user: session.user,
    }),
  };
}

export function roomOf(session: RoomSession): Room {
  const { tab } = session;
  const converters = convertersOf(session) as Partial<
    Record<keyof RoomEvents, (event: never) => unknown>
  >;
  return {
    name: session.name,
    user: bareUser(session.user),
    get device() {
      return tab.device;
    },
    debug: tab.debug,
    state: tab.state,
    stores: storesOf(tab, {
      leader: leaderOf,
      presence: membersOf,
      status: convertersOf(session).status,
    }),
    lead: (...given: unknown[]) => {
      const [name, run, options] = withName<[Run, RoleOptions?]>(given);
      const { warm, feature, priority } = options ?? {};
      const isRole = name != "user";
      checkOptions(
        tab,
        "lead()",
        options,
        isRole ? "warm feature priority" : "warm",
      );
      return tab.lead(
        name,
        run,
        isRole ? { warm, feature, priority } : { warm },
      );
    },
    resign: async (...given: unknown[]) =>
      tab.resign(...withName<[object?]>(given)),
    update: (changes) => tab.update(changes),
    leave: () => session.leave(),
    on: (name, listener) => {
      checkName(tab, "event", name, EVENTS);
      if (!isListener(tab, "on()", listener)) {
        return () => {};
      }
      const convert = converters[name];
      return tab.on(name, (event) => {
        const converted = convert ? convert(event as never) : event;
        if (converted || !convert) {
          listener(converted as never);
        }
      });
    },
    send: async (to, data, options) => tab.send(targetOf(to), data, options),
    request: async (to, data, options) =>
      tab.request(targetOf(to), data, options),
    respond: (handler) =>
      isListener(tab, "respond()", handler)
        ? tab.respond((data, from) => handler(data, withUser(from)))
        : () => {},
  };
}
