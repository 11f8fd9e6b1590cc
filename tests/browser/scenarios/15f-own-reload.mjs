import { reloaded } from "../reloaded.mjs";
import { CONNECTS_MS } from "../succession.mjs";

export default {
  title: "each tab has its own connection: the leading one is reloaded",
  bound: CONNECTS_MS,
  run: (stage, { full }) =>
    reloaded(stage, {
      times: full ? 50 : 2,
      page: { options: { transports: ["own"] } },
    }),
};
