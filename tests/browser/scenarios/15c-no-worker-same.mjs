import silence from "./05a-silence.mjs";
import cached from "./06a-cache.mjs";
import cachedSilence from "./06b-cache-silence.mjs";
import { CONNECTS_MS } from "../succession.mjs";

const SAME = {
  silence,
  cached: { ...cached, bound: CONNECTS_MS },
  cachedSilence,
};

/* Other scenarios than in 15b, without SharedWorker. */
export default {
  waits: true,
  title: "without SharedWorker: other scenarios, a few times each",
  run: async (stage) => {
    const more = [];
    for (const [name, { title, bound, needs, run }] of Object.entries(SAME)) {
      if (stage.lacks(needs)) {
        continue;
      }
      const { samples } = await stage.again(
        `${stage.user}-${name}`,
        { transports: ["tab"] },
        (there) => run(there, { full: false }),
      );
      more.push({ title: `without SharedWorker: ${title}`, samples, bound });
    }
    return { more };
  },
};
