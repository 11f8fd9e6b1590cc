import { eventually, pause } from "../lab.mjs";
import { SETTLED } from "../stage.mjs";

export default {
  breaks: true,
  title: "two of three nodes are paused, then resumed: a tab leads again",
  run: async (stage, { full }) => {
    const { lab } = stage;
    stage.use("awake");
    const pages = [];
    for (const device of ["one", "two"]) {
      pages.push(await stage.open({ device, tab: "only" }));
      await pages.at(-1).until(SETTLED);
    }
    await stage.nextTerm(0);
    const samples = [];
    for (let time = 0; time < (full ? 10 : 1); time++) {
      await eventually("all nodes are up", () => lab.allUp());
      const stopped = [lab.pid("n1"), lab.pid("n2")];
      stopped.forEach((pid) => process.kill(pid, "SIGSTOP"));
      try {
        for (const page of pages) {
          await page.until("demo.baton.debug.snapshot().status.stale");
          await page.until("!demo.state.user");
        }
        const before = await stage.count();
        await pause(1000);
        const { accepted } = await stage.count();
        stage.expect(accepted === before.accepted, "a tab kept leading");
      } finally {
        stopped.forEach((pid) => process.kill(pid, "SIGCONT"));
      }
      const from = Date.now();
      const { accepted } = await stage.count();
      await eventually("a tab leads again", async () => {
        const now = await stage.count();
        return now.accepted > accepted;
      });
      samples.push(Date.now() - from);
    }
    const seen = await Promise.all(
      pages.map((page) =>
        page.evaluate('demo.seen.filter(({ what }) => what === "leads")'),
      ),
    );
    const terms = seen
      .flatMap((all, page) => all.map((one) => ({ ...one, page })))
      .sort((a, b) => a.at - b.at);
    // The last leader may continue under its epoch.
    stage.expect(
      terms.every(({ epoch, page }, at) => {
        const before = terms[at - 1] ?? { epoch: 0 };
        return (
          epoch > before.epoch ||
          (epoch === before.epoch && page === before.page)
        );
      }),
      `epochs went back: ${terms.map(({ epoch }) => epoch).join()}`,
    );
    return { samples };
  },
};
