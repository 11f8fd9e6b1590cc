// The second run of each example finds what the first one has left in the browser
// and in the cluster. tests/cluster/sdk_released_test.py covers the servers.
import { lacksHistory } from "../../../web/released/archive.mjs";
import { releasedExamples } from "../snippets/released.mjs";
import { runSnippet, startRelay } from "../snippets/run.mjs";

export default {
  lacks: lacksHistory(),
  title: "the README examples of all releases work twice with today's library",
  /** @param {import("../stage.mjs").Stage} stage */
  run: async ({ lab, browser, expect }) => {
    const relay = await startRelay(lab);
    const page = await browser.open(lab.elsewhere);
    const rig = { lab, relay, page, runs: 2 };
    for (const [n, { name, code, test }] of releasedExamples().entries()) {
      const outcome = await runSnippet(rig, `released${n}`, code, test);
      expect(outcome == "ok", `${name}: ${outcome}`);
    }
    relay.kill("SIGKILL");
    return {};
  },
};
