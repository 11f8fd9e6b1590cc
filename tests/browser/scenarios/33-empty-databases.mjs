// A script that lists the origin's databases and opens each creates an empty
// one if that database has just been deleted.
import { BASES, createBase, KEYS, ONLINE, startApp, STORED } from "../app.mjs";

const PREFS = 'baton.state("prefs")';
const STORE = "baton-store";

export default {
  title: "another script leaves empty databases under the library's names",
  everywhere: true,
  run: async (stage) => {
    const app = await startApp(stage);
    const { relay, same } = app;
    const open = () => app.open({ queue: "indexeddb" });
    const script = await stage.browser.open(`${app.origin}/empty.html`);
    await script.until("location.host");
    await script.evaluate(createBase(STORE));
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
    same("after a sign-out", await script.evaluate(KEYS), ["baton-device"]);

    // Earlier releases have used these names, but this "baton" is the app's.
    const plain = await app.open({});
    const device = await plain.evaluate("baton.device");
    const prefix = JSON.stringify(["baton-4", device, "", new URL(relay.url)]);
    for (const rest of ["state", `demo/${stage.user}`]) {
      await script.evaluate(createBase(`${prefix}/${rest}`));
    }
    await script.evaluate(
      createBase("baton", 'base.createObjectStore("notes").put("mine", 1)'),
    );
    await plain.evaluate("baton.signOut()");
    same("databases", (await script.evaluate(BASES)).sort(), ["baton", STORE]);
    same("the app's data", /mine/.test(await script.evaluate(STORED)), true);
    return {};
  },
};
