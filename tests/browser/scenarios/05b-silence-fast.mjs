import { silence } from "../silence.mjs";

export default {
  needs: "freeze",
  title: "the same with the relay profile fast",
  bound: 1500,
  run: async (stage, { full }) => {
    const relay = await stage.lab.relay({ profile: "fast" });
    return silence(stage, { times: full ? 50 : 3, relays: relay.url });
  },
};
