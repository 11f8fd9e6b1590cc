import { silence } from "../silence.mjs";

export default {
  needs: "freeze",
  waits: true,
  title: "the leading tab is frozen without a goodbye",
  bound: 6000,
  run: (stage, { full }) => silence(stage, { times: full ? 20 : 1 }),
};
