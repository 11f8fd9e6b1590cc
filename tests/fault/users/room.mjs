// A device's part in its namespace's room. The rules treat a room like a user
// with many devices, so a member is a Page, too.
import { Page, told } from "./page.mjs";
import { about } from "./post.mjs";

const KNOCK_MS = 5000;

/**
 * Gives a room the API of a client, with the devices' own names. `names` has
 * each device's name in the room.
 */
function asClient(baton, room, names, note) {
  const own = Object.fromEntries(
    Object.entries(names).map((two) => two.reverse()),
  );
  const plain = (text) => text.replace(/^[^/]+/, (name) => own[name] ?? name);
  const renamed = (one) => ({ ...one, device: plain(one.device) });
  const converters = {
    presence: ({ members }) => ({
      devices: members.flatMap(({ devices }) => devices.map(renamed)),
    }),
    message(message) {
      const sender = names[message.data.writer.split(".")[0]] ?? "";
      if (message.user != sender.split("@")[0]) {
        const text = `a message of ${message.data.writer} has the user "${message.user}"`;
        note("failed", { call: "on", status: "", message: text });
      }
      return message;
    },
  };
  return {
    device: baton.device,
    tab: baton.tab,
    state: (name) => room.state(name),
    lead: (scope, run) => (scope == "user" ? room.lead(run) : () => undefined),
    on: (name, listener) =>
      room.on(name, (event) => listener(converters[name]?.(event) ?? event)),
    send: (to, data) =>
      room.send(to.device ? { device: names[to.device] } : to, data),
    update: (changes) => room.update(changes),
    debug: {
      snapshot() {
        const all = room.debug.snapshot();
        const leaders = all.leaders.map((one) => ({
          ...one,
          holder: plain(one.holder),
        }));
        return { ...all, leaders, devices: all.devices.map(renamed) };
      },
    },
  };
}

/** Returns the member's Page, unless `home`, the user's Page, ends first. */
export async function enter(baton, home, { name, group, names }, note) {
  const room = await baton.join(name).catch((error) => {
    note("failed", { call: "join", ...told(error), leaving: home.leaving });
  });
  const others = Object.keys(names).filter((one) => one != baton.device);
  return room && !home.leaving
    ? new Page(asClient(baton, room, names, note), group, {
        note,
        others,
        works: home.works,
      })
    : undefined;
}

/** Tries to join without a right, and records all that arrives as the room's. */
export async function knock(baton, home, { name, group }, note) {
  const shows = () =>
    note("shows", { page: home.name, user: home.user, of: group });
  while (!home.leaving) {
    // Offline, join() resolves, and the refusal comes later.
    await baton.join(name).then(
      (room) => {
        room.on("message", shows);
        room.on(
          "presence",
          ({ members }) =>
            members.some(({ user }) => user != room.user) && shows(),
        );
        room
          .state("app")
          .subscribe((values) => Object.keys(values).length && shows());
        room.on("error", () => undefined);
      },
      () => undefined,
    );
    await about(KNOCK_MS);
  }
}
