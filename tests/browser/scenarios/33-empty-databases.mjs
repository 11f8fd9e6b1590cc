// A script that lists the origin's databases and opens each creates an empty
// one if the library has just deleted it.
import { BASES, createBase, ONLINE, startApp, STORED } from "../app.mjs";

const PREFS = 'baton.state("prefs")';

/** Returns the names of the databases that a user has until the sign-out. */
async function namesOfUser(open) {
  const page = await open();
  await page.evaluate(`${PREFS}.set("note", "first")`);
  const names = await page.evaluate(BASES);
  await page.evaluate("baton.signOut()");
  return [page, names];
}

export default {
  title: "another script leaves empty databases under the library's names",
  everywhere: true,
  run: async (stage) => {
    const app = await startApp(stage);
    const { relay, same } = app;
    const open = () => app.open({ queue: "indexeddb" });
    const [script, names] = await namesOfUser(open);
    same("databases of queue and state", names.length, 2);
    const leaveEmpty = async (all) => {
      for (const name of all) {
        await script.evaluate(createBase(name));
      }
    };

    await leaveEmpty(names);
    const pages = await Promise.all([open(), open(), open()]);
    await relay.restart(async () => {
      for (const [at, page] of pages.entries()) {
        await page.until(`!(${ONLINE})`);
        await page.evaluate(
          `void ${PREFS}.set("draft ${at}", 1).catch(() => {})`,
        );
        same("saved", await page.evaluate(`${PREFS}.saved()`), true);
        // Without storage, it would wait for the connection.
        await page.evaluate(
          'void baton.send("all", "later").then(() => (globalThis.sent = true))',
        );
        await page.until("globalThis.sent");
      }
      // Only what is stored outlasts these.
      await Promise.all(pages.slice(1).map((page) => page.close()));
      same("dropped", await pages[0].evaluate("baton.signOut()"), {
        dropped: true,
        writes: 3,
        messages: 3,
      });
    });
    same("databases after a sign-out", await script.evaluate(BASES), []);

    // This page opens none of them before it signs out. "baton" is the app's.
    const plain = await app.open({});
    await leaveEmpty(names);
    await script.evaluate(
      createBase("baton", 'base.createObjectStore("notes").put("mine", 1)'),
    );
    await plain.evaluate("baton.signOut()");
    same("the app's database", await script.evaluate(BASES), ["baton"]);
    same("its data", /mine/.test(await script.evaluate(STORED)), true);
    return {};
  },
};
