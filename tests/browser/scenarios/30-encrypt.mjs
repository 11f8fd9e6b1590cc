// The option `encrypt` with real relays, Web Crypto and IndexedDB: two tabs of a
// laptop, a phone with the key, and a device without it. A room has a key of its own.
import { ONLINE, STORED } from "../app.mjs";
import { eventually } from "../lab.mjs";
import { startRooms } from "../rooms.mjs";

const encrypt = { passphrase: "correct horse", salt: "test" };
const NOTES = 'baton.state("notes")';
const LEAD = `void baton.lead("device", (term) => void (globalThis.term = term))`;
const BYTES_MAX = 65536 - 33;

/** Returns what a device without the key gets. */
function overhear(keyless) {
  const seen = [];
  keyless.on("message", ({ bytes }) => seen.push(`${Buffer.from(bytes)}`));
  keyless.state("notes").subscribe((all) => seen.push(JSON.stringify(all)));
  return seen;
}

async function online({ same }, [one, two], phone, keyless) {
  const notes = phone.state("notes");
  phone.respond((data) => `${data}!`);
  await one.evaluate(`${NOTES}.set("a", "secret")`);
  await one.evaluate('baton.send("all", "secret")');
  await two.until(`heard.length && ${NOTES}.get("a") == "secret"`);
  await eventually("the value", () => notes.get("a") === "secret");
  const asked = 'baton.request({ device: "phone" }, "secret")';
  same("the answer", await one.evaluate(asked), "secret!");

  const fill = (bytes) => notes.set("large", "x".repeat(bytes - 2));
  await fill(BYTES_MAX);
  const { message } = await fill(BYTES_MAX + 1).catch((error) => error);
  same(message, /encryption adds 33 bytes/.test(message), true);
  await notes.delete("large");

  await keyless.state("notes").set("forged", 1);
  await keyless.send("all", "forged");
  await two.until("errors.length == 2");
  same("messages", await two.evaluate("heard"), ["secret", "gap"]);
  same("values", await two.evaluate(`${NOTES}.all()`), { a: "secret" });
}

/** Another user shares the room's key, and the phone has only its user's. */
async function inRoom({ same, client }, name, page, phone) {
  const key = new Uint8Array(32).fill(7);
  const bob = await client(`${name}-bob`);
  try {
    const room = await bob.join(name, { encrypt: key });
    room.respond((data, { user }) => `${data} of ${user}`);
    await room.state("board").set("a", "secret");
    room.lead(() => {});
    const got = await page.evaluate(`(async () => {
      const room = await baton.join("${name}", { encrypt: Uint8Array.of(${key}) });
      await room.state("board").ready;
      await room.send({ user: "${room.user}" }, "secret");
      const answer = await room.request({ device: "${room.device}" }, "secret");
      return [room.state("board").get("a"), answer];
    })()`);
    same("in the room", got, ["secret", `secret of ${name}`]);
    const board = (await phone.join(name)).state("board");
    const [{ unreadable }] = await board.history("a");
    same("with the user's key", [board.all(), unreadable], [{}, true]);
  } finally {
    await bob.close();
  }
}

/** The closing leader's state and its last write reach the other tab. */
async function closing({ same }, [one, two], phone, engine) {
  // WebKit stores nothing during pagehide, also without encryption.
  const writes = engine !== "webkit";
  await one.evaluate(LEAD);
  await one.until("globalThis.term");
  await two.evaluate(LEAD);
  await one.evaluate(`term.state = "secret",
    addEventListener("pagehide", () => ${writes} && ${NOTES}.set("last", "secret")),
    baton.debug.ping()`);
  await one.evaluate('void setTimeout(() => location.replace("about:blank"))');
  await two.until("globalThis.term");
  same("term.state", await two.evaluate("term.state"), "secret");
  await eventually(
    "the last write",
    () => !writes || phone.state("notes").get("last"),
  );
}

/** A later page sends what an offline one has stored. */
async function offline({ same, relay }, open, page, heard) {
  let later;
  await relay.restart(async () => {
    await page.until(`!(${ONLINE})`);
    await page.evaluate(`${NOTES}.set("b", "hidden").catch(() => {}),
      baton.send("all", "hidden").then(() => ${NOTES}.saved())`);
    const stored = await page.evaluate(STORED);
    same("stored write", /notes\/b/.test(stored), true);
    // Bytes appear as {"0":104,"1":105,...}.
    const bytes = [...Buffer.from("hidden")].join(',"\\d+":');
    same("plaintext", new RegExp(`hidden|${bytes}`).test(stored), false);
    await page.close();
    later = await open("globalThis.baton");
    await later.until(`${NOTES}.get("b") == "hidden"`);
  });
  await eventually("the stored message", () => heard.includes("hidden"));
}

export default {
  title: "values and messages are encrypted from end to end",
  run: async (stage) => {
    const { lab, user } = stage;
    const app = await startRooms(stage);
    const open = (ready) =>
      app.open(user, { encrypt, queue: "indexeddb" }, ready);
    const both = {
      user,
      token: app.tokenOf(user),
      route: () => lab.relayUrl("r2"),
    };
    const phone = await lab.client({ ...both, device: "phone", encrypt });
    const keyless = await lab.client({ ...both, device: "keyless" });
    const [heard, seen] = [[], overhear(keyless)];
    phone.on("message", ({ data }) => heard.push(data));
    phone.on("error", () => {});
    try {
      const pages = [await open(), await open()];
      await online(app, pages, phone, keyless);
      await inRoom(app, user, pages[1], phone);
      await closing(app, pages, phone, stage.engine);
      await offline(app, open, pages[1], heard);
      await eventually("the stored write", () => phone.state("notes").get("b"));
      await eventually("its copy", () => keyless.state("notes").get("b"));
      app.same("plaintext at the relay", /secret|hidden/.test(seen), false);
      return {};
    } finally {
      await Promise.all([phone.close(), keyless.close()]);
    }
  },
};
