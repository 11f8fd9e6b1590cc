import { handsOver } from "../succession.mjs";

export default {
  everywhere: true,
  title: "the leading tab is closed",
  bound: 100,
  run: (stage, { full }) =>
    handsOver(stage, {
      times: full ? 200 : 5,
      leave: (page) => page.close(),
    }),
};
