import { Apps } from "../storage.mjs";

export default {
  title: "the tabs of a private window are one device",
  run: async (stage) => {
    stage.use("private");
    const apps = await Apps.start(stage);
    const [one, two] = [await apps.open(), await apps.open()];
    stage.expect(one.device === two.device, "they are two devices");
    await apps.work([one, two]);
    return {};
  },
};
