import { Apps } from "../storage.mjs";

export default {
  title: "each sandboxed frame is a device",
  run: async (stage) => {
    const apps = await Apps.start(stage, "*");
    const how = { frame: true, sandbox: "allow-scripts" };
    const [one, two] = [await apps.open(how), await apps.open(how)];
    stage.expect(one.device !== two.device, "they are one device");
    await apps.work([one, two]);
    return {};
  },
};
