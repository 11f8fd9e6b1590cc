// A write that replaces a saved one removes that from storage. WebKit can commit
// the removal alone, if the page ends meanwhile.
import { ONLINE, startApp } from "../app.mjs";

const PREFS = 'baton.state("prefs")';
const set = (value) => `void ${PREFS}.set("draft", ${value}).catch(() => {})`;

export default {
  title: "a closing page replaces a saved write",
  everywhere: true,
  run: async (stage) => {
    const app = await startApp(stage);
    const page = await app.open({});
    await app.relay.restart(async () => {
      await page.until(`!(${ONLINE})`);
      await page.evaluate(set(1));
      app.same("saved", await page.evaluate(`${PREFS}.saved()`), true);
      await page.evaluate(
        `addEventListener("pagehide", () => (${set(2)}, ${PREFS}.saved()))`,
      );
      await page.close();
    });
    const next = await app.open({});
    await next.evaluate(`${PREFS}.ready`);
    const draft = await next.evaluate(`${PREFS}.get("draft")`);
    app.same("either write is there", [1, 2].includes(draft), true);
    return {};
  },
};
