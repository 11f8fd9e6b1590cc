// Alice's tabs and Bob's program share a room, while her tabs end one by one.
// The first of them hosts the connection, and never joins.
import { eventually } from "../lab.mjs";
import { join, startRooms } from "../rooms.mjs";

const LEAD = `void room.lead((got) => {
  globalThis.term = got;
  got.state = (got.state ?? 0) + 1;
})`;
const LEADS = "globalThis.term?.signal.aborted === false";

/** Messages, requests and versions name their users. */
async function talk({ same }, [one, two], room, alice) {
  const heard = [];
  room.on("message", ({ user, data }) => heard.push([user, data]));
  await one.evaluate('room.send("all", "hello")');
  await two.until("said.length");
  await room.send({ user: alice }, "for her");
  await one.until("said.length");
  await two.until("said.length == 2");
  await eventually("he hears her", () => heard.length);
  const [hello, forHer] = [
    [alice, "hello"],
    [room.user, "for her"],
  ];
  same("he heard", heard, [hello]);
  same("the sender heard", await one.evaluate("said"), [forHer]);
  same("her other tab heard", await two.evaluate("said"), [hello, forHer]);
  same("outside the room", await two.evaluate("heard"), []);
  same("the asking user", await room.request("leader", "who?"), room.user);
  await two.evaluate('room.state("aura").set("colour", "red")');
  const [{ user, value }] = await room.state("aura").history("colour");
  same("the version", [user, value], [alice, "red"]);
}

/** Returns the ms until Bob leads after her last tab has closed. */
async function meet(stage, app, transport) {
  const name = `${stage.user}-${transport}`;
  const [alice, bob] = [`${name}-alice`, `${name}-bob`];
  const open = () => app.open(alice, { transports: [transport] });
  const host = await open();
  const [one, two] = [await open(), await open()];
  const program = await app.client(bob);
  try {
    const room = await program.join(name);
    let users, term;
    room.on("presence", ({ members }) => (users = members.map((m) => m.user)));
    await one.evaluate(join(name));
    await two.evaluate(join(name));
    await one.until(`users == "${alice},${bob}"`);
    await one.evaluate(LEAD);
    await one.until(LEADS);
    await eventually("he sees her lead", () =>
      room.debug
        .snapshot()
        .leaders.every(({ scope, tab }) => scope != "user" || tab),
    );
    await talk(app, [one, two], room, alice);
    await two.evaluate(LEAD);
    await two.evaluate("room.debug.ping()");
    await one.close();
    await two.until(LEADS);
    app.same(`${transport}: terms`, await two.evaluate("term.state"), 2);

    await (stage.lacks("freeze") ? host.close() : host.freeze());
    await room.send("all", "still there?");
    await two.until(`said.length == 3 && ${LEADS}`);
    room.lead((got) => void (term = got));
    await room.debug.ping();
    const from = Date.now();
    await two.close();
    await eventually("he leads", () => term);
    const ms = Date.now() - from;
    app.same(`${transport}: his state`, term.state, 2);
    await eventually("she has left", () => `${users}` == bob);
    return ms;
  } finally {
    await program.close();
  }
}

export default {
  everywhere: true,
  title: "the last tab of a room's leader is closed: another user leads",
  bound: 400,
  run: async (stage) => {
    const app = await startRooms(stage);
    const samples = [];
    for (const transport of ["worker", "tab", "own"]) {
      samples.push(await meet(stage, app, transport));
    }
    return { samples };
  },
};
