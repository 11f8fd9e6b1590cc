// A room's stored data: they outlive a page, belong to one user, and go at a
// removal and a sign-out.
import { STORED } from "../app.mjs";
import { eventually } from "../lab.mjs";
import { join, startRooms } from "../rooms.mjs";

const AURA = 'room.state("aura")';
const ALL = `${AURA}.ready.then(() => ${AURA}.all())`;
const write = (value) =>
  `${AURA}.set("draft", "${value}").catch(() => {}), ${AURA}.saved()`;
const refusal = (call) =>
  `${call}.then(() => "done", ({ status, code }) => code ?? status)`;

const WORKER = `import { connect } from "/baton/whole.js";
onmessage = async ({ data: { relay, token, name } }) => {
  const baton = await connect(relay, { token });
  await (await baton.join(name)).send("all", "from a bundle");
  await baton.close();
};`;

/** Returns a new page of Alice, which has sent what her last one had stored. */
async function offline(app, name, [alice, bob]) {
  const { relay, open, same } = app;
  const options = { queue: "indexeddb" };
  const first = await open(alice, options);
  await first.evaluate(join(name));
  await first.evaluate(`${AURA}.set("colour", "red")`);
  await bob.evaluate(join(name));
  await bob.until("room.debug.snapshot().session && users.length == 2");
  let second;
  await relay.restart(async () => {
    await first.until('roomStatus.state != "online"');
    same("it's saved", await first.evaluate(write("hers")), true);
    await first.evaluate('room.send("all", "queued")');
    await first.close();
    second = await open(alice, options, "globalThis.baton");
    await second.evaluate(join(name));
    const hers = { colour: "red", draft: "hers" };
    same("her state, offline", await second.evaluate(ALL), hers);
    await bob.until('roomStatus.state != "online"');
    same("his state, offline", await bob.evaluate(ALL), {});
  });
  await bob.until(`${AURA}.get("draft") == "hers" && said.length`);
  same("he heard", await bob.evaluate("said"), [[alice, "queued"]]);
  return second;
}

export default {
  title: "a room's stored data belong to one member",
  run: async (stage) => {
    const app = await startRooms(stage);
    const { relay, same, tokenOf } = app;
    const name = stage.user;
    const [her, him] = ["alice", "bob"].map((user) => `${user}-${name}`);
    const bob = await app.open(him);
    const alice = await offline(app, name, [her, bob]);
    const stored = () => bob.evaluate(STORED);
    same("no right", await bob.evaluate(refusal('baton.join("other")')), 4201);

    await bob.evaluate(`new Worker(URL.createObjectURL(new Blob(
      [${JSON.stringify(WORKER)}.replace("/baton", origin + "/baton")], { type: "text/javascript" },
    )), { type: "module" }).postMessage(${JSON.stringify({ relay: relay.url, token: tokenOf("carol"), name })})`);
    await bob.until('said.some(([user]) => user == "carol")');

    await alice.evaluate(join(`${name}-second`));
    await alice.evaluate(`${AURA}.set("colour", "blue")`);
    await alice.evaluate("room.leave()");
    await alice.evaluate(join(name));
    await relay.restart(async () => {
      await alice.until('roomStatus.state != "online"');
      await alice.evaluate(write("unsent"));
      await alice.evaluate('room.send("all", "unsent")');
      const dropped = { dropped: true, writes: 1, messages: 1 };
      same("dropped", await alice.evaluate("baton.signOut()"), dropped);
    });
    const left = await stored();
    const hers = new RegExp(`blue|unsent|baton-member[^,]*${her}`);
    stage.expect(!hers.test(left), `her data stay: ${left}`);
    stage.expect(left.includes("colour"), `his data are gone: ${left}`);

    await bob.until('roomStatus.state == "online"');
    const { ok } = await app.backend("remove", { room: name, user: him });
    same("the removal is accepted", ok, true);
    await bob.until('roomStatus.state == "closed" && roomStatus.code == 4206');
    let rest;
    await eventually(
      () => `his data of the room are gone from ${rest}`,
      async () => !/colour|baton-member[^,]*bob/.test((rest = await stored())),
    );
    same("his next join", await bob.evaluate(refusal(join(name))), 4206);
    return {};
  },
};
