import { eventually } from "../lab.mjs";
import { SETTLED } from "../stage.mjs";

/* An election timeout of 1 to 2 s, plus a second. */
const STALL_MS = 3000;

export default {
  breaks: true,
  title:
    "kill -9 of the Raft leader: a claim made at that moment gets an answer",
  bound: STALL_MS,
  run: async (stage, { full }) => {
    const { lab } = stage;
    stage.use("awake");
    const page = await stage.open({ device: "steady", tab: "only" });
    await page.until(SETTLED);
    await stage.nextTerm(0);
    const samples = [];
    for (let time = 0; time < (full ? 20 : 1); time++) {
      await eventually("all nodes are up", () => lab.allUp());
      const { name } = await eventually("a node leads", () => lab.raftLeader());
      await lab.ask("kill", { name });
      const from = Date.now();
      const won = await page.evaluate(
        `demo.baton.claim("raft-${time}", { ttl: 1000 })`,
      );
      samples.push(Date.now() - from);
      stage.expect(won, "the only claimer didn't get the key");
    }
    const { terms } = await stage.count();
    stage.expect(terms.length === 1, `${terms.length} epochs, not one`);
    return { samples };
  },
};
