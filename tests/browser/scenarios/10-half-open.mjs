import { eventually, pause } from "../lab.mjs";
import { SETTLED } from "../stage.mjs";

const NAMESPACE = "half-open";
const DEVICES = ["one", "two", "three"];

/**
 * Returns the epochs of the user's leaders from `since` on, as the page learned
 * of them. It learns of its own ones twice, at their start and end.
 */
const told = (page, since) =>
  page.evaluate(
    `demo.seen
       .filter(({ what, scope }) => what === "leader" && scope === "user")
       .filter(({ holder, epoch }) => holder && epoch >= ${since})
       .filter(({ device, isMe }) => isMe || device !== demo.baton.device)
       .map(({ epoch }) => epoch)`,
  );

export default {
  waits: true,
  title: "the leading device's network drops all packets",
  bound: 6000,
  run: async (stage, { full }) => {
    // A short cooldown lets a device lead again soon after it has resigned.
    await stage.lab.policy(NAMESPACE, { cooldown_ms: 1000 });
    stage.use("awake");
    const { lab, user } = stage;
    const watchers = await Promise.all(
      ["r1", "r2"].map((relay) =>
        lab.client({
          user,
          device: `at-${relay}`,
          route: () => lab.relayUrl(relay),
          claims: `ns=${NAMESPACE}`,
          eligible: { tab: false },
        }),
      ),
    );
    const pages = new Map();
    for (const name of DEVICES) {
      const device = `half-open-${name}`;
      const page = await stage.open({
        device,
        tab: "only",
        wired: true,
        token: `ns=${NAMESPACE}`,
      });
      await page.until(SETTLED);
      pages.set(page.lane, page);
    }
    const samples = [];
    let term = await stage.nextTerm(0);
    for (let time = 0; time < (full ? 10 : 1); time++) {
      const leader = pages.get(term.writer);
      const { epoch: since } = term;
      const [device] = term.writer.split("/");
      const ms = full ? 20000 : 9000;
      const from = Date.now();
      await lab.ask("network", { device, network: "cut", ms });
      term = await stage.nextTerm(term.epoch);
      samples.push(term.since - from);
      // Another change, which the disconnected device must catch up with.
      await pages.get(term.writer).evaluate('demo.baton.resign("user")');
      term = await stage.nextTerm(term.epoch);
      await pause(Math.max(from + ms - Date.now(), 0));
      await eventually(`${leader.lane} knows the leader`, async () =>
        (await told(leader, since)).includes(term.epoch),
      );
      await leader.until(SETTLED);
      const { terms } = await stage.count();
      const were = terms
        .map(({ epoch }) => epoch)
        .filter((one) => one >= since);
      const epochs = await told(leader, since);
      stage.expect(
        epochs.join() === were.join(),
        `${leader.lane} learned of epochs ${epochs} instead of ${were}`,
      );
      const gaps = await leader.evaluate(
        'demo.seen.filter(({ what }) => what === "gap").length',
      );
      stage.expect(gaps === 0, `${leader.lane} missed events for good`);
      stage.expect(
        terms.at(-1).epoch === term.epoch,
        `${leader.lane} came back, and the leader changed`,
      );
    }
    await Promise.all(watchers.map((watcher) => watcher.close()));
    return { samples };
  },
};
