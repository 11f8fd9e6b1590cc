import { reloaded } from "../reloaded.mjs";
import { bundledTab } from "../site.mjs";
import { CONNECTS_MS } from "../succession.mjs";

export default {
  everywhere: true,
  title: "without SharedWorker: a bundled app's leading tab is reloaded",
  bound: CONNECTS_MS,
  run: async (stage, { full }) => {
    const site = await stage.site({ files: await bundledTab() });
    const samples = [];
    // Only the first leader is sure to have the connection.
    for (let time = 0; time < (full ? 50 : 1); time++) {
      const made = await reloaded(stage.as(`${stage.user}-${time}`), {
        times: 1,
        page: {
          site,
          device: `bundled-${time}`,
          options: { transports: ["tab"] },
        },
      });
      samples.push(...made.samples);
      await Promise.all(made.pages.map((page) => page.close()));
    }
    return { samples };
  },
};
