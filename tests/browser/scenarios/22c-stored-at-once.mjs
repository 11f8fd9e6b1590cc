// A page opens on a network that answers nothing, and shows its stored state.
import { STORED } from "../app.mjs";
import { startLink } from "../link.mjs";
import { startRooms } from "../rooms.mjs";

const visit = (url, options, room) => `(async () => {
  const { connect } = await import("/baton/client.js");
  const start = performance.now();
  const shown = (of) => new Promise((done) => of.state("doc").subscribe("title",
    (title) => done({ title, ms: Math.round(performance.now() - start) })));
  const baton = await connect("${url}", ${JSON.stringify(options)});
  const both = await Promise.all([shown(baton), baton.join("${room}").then(shown)]);
  await baton.close();
  return both;
})()`;

export default {
  title: "stored state shows on a silent network",
  run: async (stage) => {
    const app = await startRooms(stage, { "/empty.html": "<p>empty" });
    const { port, pathname } = new URL(app.relay.url);
    const link = await startLink(port);
    const url = `ws://127.0.0.1:${link.port}${pathname}`;
    const { user } = stage;
    const rows = [];
    try {
      const first = await app.open(user, { relay: url });
      await first.evaluate(`baton.join("${user}").then((room) => Promise.all([
        baton.state("doc").set("title", "hers"), room.state("doc").set("title", "theirs")]))`);
      await first.until(
        `${STORED}.then((all) => all.match(/"entry"/g)?.length == 2)`,
      );
      await first.evaluate("baton.close()");
      await first.close();
      link.ignoresNew = true;
      for (const wait of [true, false]) {
        const page = await stage.browser.open(`${app.origin}/empty.html`);
        await page.until('!!document.querySelector("p")');
        const options = { token: app.tokenOf(user), wait };
        const [own, room] = await page.evaluate(visit(url, options, user));
        app.same("shown", [own.title, room.title], ["hers", "theirs"]);
        rows.push(
          { title: `the user's, wait: ${wait}`, samples: [own.ms] },
          { title: `a room's, wait: ${wait}`, samples: [room.ms] },
        );
        await page.close();
      }
    } finally {
      link.stop();
    }
    return { more: rows };
  },
};
