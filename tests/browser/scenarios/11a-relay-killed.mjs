import { eventually } from "../lab.mjs";
import { SETTLED } from "../stage.mjs";

const ONLINE = `(({ status, session }) => ({ ...status, session }))(demo.baton.debug.snapshot())`;

export default {
  breaks: true,
  title: "kill -9 of the relay: the leading tab reconnects to another",
  bound: 3000,
  run: async (stage, { full }) => {
    stage.use("awake");
    const pages = [];
    for (const device of ["killed-one", "killed-two"]) {
      pages.push(await stage.open({ device, tab: "only" }));
      await pages.at(-1).until(SETTLED);
    }
    const first = await stage.nextTerm(0);
    const leader = pages.find((page) => page.lane === first.writer);
    const samples = [];
    for (let time = 0; time < (full ? 20 : 1); time++) {
      await eventually("both relays are up", () => stage.lab.allUp());
      const before = await leader.evaluate(ONLINE);
      const from = Date.now();
      await stage.lab.ask("kill", { name: before.relay });
      const after = await eventually(
        "it reconnects to another relay",
        async () => {
          const now = await leader.evaluate(ONLINE);
          return now.state === "online" && now.relay !== before.relay && now;
        },
      );
      samples.push(Date.now() - from);
      await leader.until("demo.state.user");
      stage.expect(after.session === before.session, "it lost its session");
      const { terms } = await stage.count();
      stage.expect(terms.length === 1, `${terms.length} epochs, not one`);
    }
    return { samples };
  },
};
