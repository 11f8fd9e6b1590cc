// A service worker as a member, a leading tab that crashes, and the stored data
// of an erased room and of an erased user.
import { STORED } from "../app.mjs";
import { eventually } from "../lab.mjs";
import { join, startRooms } from "../rooms.mjs";

const WORKER = `import { connect } from "/baton/whole.js";
onmessage = (event) => event.waitUntil((async ({ relay, token, name }) => {
  const baton = await connect(relay, { token });
  const room = await baton.join(name);
  await room.state("aura").set("colour", "teal");
  await room.send("all", "from a worker");
  await baton.close();
})(event.data));`;

async function crash(app, name, room) {
  const host = await app.open(room.user + "-alice");
  const leader = await app.open(room.user + "-alice");
  let term, users;
  room.on("presence", ({ members }) => (users = members.map((m) => m.user)));
  await leader.evaluate(join(name));
  await leader.evaluate("void room.lead((got) => void (term = got))");
  await leader.until("term");
  const epoch = await leader.evaluate("term.epoch");
  room.lead((got) => void (term = got));
  await room.debug.ping();
  const from = Date.now();
  await leader.kill();
  await eventually("he leads", () => term);
  const ms = Date.now() - from;
  app.same("a later epoch", term.epoch > epoch, true);
  await eventually("she has left", () => `${users}` == room.user);
  void leader.close();
  return [host, ms];
}

async function forget(app, page, name, body) {
  await page.evaluate(join(name));
  await page.evaluate('room.state("aura").set("colour", "mauve")');
  await page.evaluate('room.state("aura").saved()');
  app.same("it's stored", /mauve/.test(await page.evaluate(STORED)), true);
  app.same("it's accepted", (await app.backend("forget", body)).ok, true);
  await page.until('roomStatus.state == "closed" && roomStatus.code == 4205');
  let rest;
  await eventually(
    () => `the room's data are gone from ${rest}`,
    async () =>
      !/mauve|baton-member[^,]*alice/.test(
        (rest = await page.evaluate(STORED)),
      ),
  );
}

export default {
  needs: "extension",
  title: "the tab of a room's leader crashes: another user leads",
  bound: 400,
  run: async (stage) => {
    const app = await startRooms(stage, { "/worker.js": WORKER });
    const name = stage.user;
    const program = await app.client(name);
    try {
      const room = await program.join(name);
      const heard = [];
      room.on("message", ({ user, data }) => heard.push([user, data]));
      const [page, ms] = await crash(app, name, room);
      const asked = { relay: app.relay.url, token: app.tokenOf("carol"), name };
      await page.evaluate(`navigator.serviceWorker.register("/worker.js", { type: "module" })
        .then(() => navigator.serviceWorker.ready)
        .then(({ active }) => active.postMessage(${JSON.stringify(asked)}))`);
      await eventually("he hears the worker", () => heard.length);
      app.same("its message", heard, [["carol", "from a worker"]]);
      const [{ user }] = await room.state("aura").history("colour");
      app.same("its version", user, "carol");
      await forget(app, page, name, { room: name });
      await forget(app, page, name, { user: `${name}-alice` });
      return { samples: [ms] };
    } finally {
      await program.close();
    }
  },
};
