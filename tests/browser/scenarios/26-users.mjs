// Two users in one browser, without `scope`: they share nothing, and one signs
// out while the other stays.
import { BASES, KEYS, ONLINE, startApp, STORED } from "../app.mjs";
import { eventually } from "../lab.mjs";

const CLOSED = 'baton.debug.snapshot().status.state == "closed"';
const PREFS = 'baton.state("prefs")';
const ALL = `${PREFS}.ready.then(() => ${PREFS}.all())`;
const LEAD = `void baton.lead("device", (term) => void (globalThis.term = term), { local: true })`;
const LEADS = "globalThis.term?.signal.aborted === false";

/** Each user's pages see their own state and messages, also offline. */
async function apart({ same }, [alice, bob], phone) {
  await alice.evaluate(`${PREFS}.set("note", "hers")`);
  same("his state", await bob.evaluate(ALL), {});
  await bob.evaluate(`${PREFS}.set("note", "his")`);
  await alice.evaluate('baton.send("all", "from her")');
  await bob.evaluate('baton.send("all", "from him")');
  await phone.send("all", "for her");
  await alice.until("heard.length");
  await bob.evaluate("baton.debug.ping()");
  same("her messages", await alice.evaluate("heard"), ["for her"]);
  same("his messages", await bob.evaluate("heard"), []);
}

export default {
  title: "two users share a browser, and one signs out",
  run: async (stage) => {
    const app = await startApp(stage);
    const { relay, same } = app;
    const [her, him] = ["hers", "his"].map((name) => `${stage.user}-${name}`);
    const open = (user, more) =>
      app.open({ user, queue: "indexeddb", ...more });
    const phone = await app.client("phone", { user: her });
    const heard = [];
    phone.on("message", ({ data }) => heard.push(data));
    try {
      const alice = await open(her);
      const sibling = await open(her);
      const alone = await open(her, { transports: ["own"], scope: "other" });
      const bob = await open(him);
      same("connections", await relay.connections(), 3);
      await apart(app, [alice, bob], phone);
      await alone.evaluate(ALL);
      const frozen = stage.lacks("freeze") ? undefined : await open(her);
      await bob.activate();
      await frozen?.freeze();

      await relay.restart(async () => {
        for (const page of [sibling, bob]) {
          await page.until(`!(${ONLINE})`);
          await page.evaluate(LEAD);
          await page.until(LEADS);
          await page.evaluate(
            `${PREFS}.set("draft", 1).catch(() => {}), ${PREFS}.saved()`,
          );
          await page.evaluate('baton.send("all", "unsent")');
        }
        const stranger = await app.open(
          { user: `${stage.user}-new` },
          "globalThis.baton",
        );
        same("a new user's state, offline", await stranger.evaluate(ALL), {});
        await stranger.close();

        same("dropped", await alice.evaluate("baton.signOut()"), {
          dropped: true,
          writes: 1,
          messages: 1,
        });
        await Promise.all(
          [alice, sibling, alone].map((page) => page.until(CLOSED)),
        );
        same("her term", await sibling.evaluate(LEADS), false);
        same("her state", await sibling.evaluate(`${PREFS}.all()`), {});
        same("his term", await bob.evaluate(LEADS), true);
      });
      await frozen?.resume();
      await frozen?.until(CLOSED);
      const stored = await alice.evaluate(STORED);
      stage.expect(!stored.includes("hers"), `her data stays: ${stored}`);

      await bob.until(`${ONLINE} && baton.debug.snapshot().session`);
      await bob.evaluate(`${PREFS}.update("draft", (n) => n + 1)`);
      same("his writes", await bob.evaluate(ALL), { note: "his", draft: 2 });
      same("at her phone", heard, ["from her"]);
      await eventually(
        "only he is connected",
        async () => (await relay.connections()) == 1,
      );
      const again = await open(her);
      same("her next login", await again.evaluate(ALL), { note: "hers" });
      same(
        "nothing waits",
        await again.evaluate("baton.signOut().then(({ dropped }) => dropped)"),
        false,
      );
      await bob.evaluate("baton.signOut()");
      await eventually(
        "no connection",
        async () => !(await relay.connections()),
      );
      const items = await bob.evaluate("Object.keys(localStorage).sort()");
      same("at the end", items, ["baton-device", "baton-out"]);
      same("databases", await bob.evaluate(BASES), ["baton-store"]);
      same("records", await bob.evaluate(KEYS), ["baton-device"]);
      return {};
    } finally {
      await phone.close();
    }
  },
};
