import { Apps } from "../storage.mjs";

export default {
  needs: "noStorage",
  title: "if the user blocks all cookies, each tab is a device",
  run: async (stage) => {
    stage.use("noStorage");
    const apps = await Apps.start(stage);
    const [one, two] = [await apps.open(), await apps.open()];
    stage.expect(one.device !== two.device, "they are one device");
    await apps.work([one, two]);
    return {};
  },
};
