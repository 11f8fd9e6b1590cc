import { SETTLED } from "../stage.mjs";
import { succession } from "../succession.mjs";

export default {
  everywhere: true,
  title: "the leading tab's process is killed",
  bound: 100,
  run: async (stage, { full }) => {
    // The device's connection lives in the process of its first tab, so that
    // one never leads here.
    const first = await stage.open({
      tab: "first",
      options: { eligible: { tab: false } },
    });
    await first.until(SETTLED);
    return succession(stage, {
      times: full ? 200 : 5,
      leave: (page) => page.kill(),
      after: (page) => void page.close(),
    });
  },
};
