import { reloaded } from "../reloaded.mjs";

export default {
  everywhere: true,
  title: "the leading tab is reloaded",
  bound: 100,
  run: (stage, { full }) => reloaded(stage, { times: full ? 200 : 3 }),
};
