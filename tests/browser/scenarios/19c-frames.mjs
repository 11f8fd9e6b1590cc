import { Apps } from "../storage.mjs";

export default {
  title: "frames in another site's pages are a device of their own",
  run: async (stage) => {
    const apps = await Apps.start(stage);
    const one = await apps.open({ frame: true });
    const two = await apps.open({ frame: true });
    const page = await apps.open();
    stage.expect(one.device === two.device, "the frames are two devices");
    stage.expect(one.device !== page.device, "storage isn't partitioned");
    await apps.work([one, two, page]);
    return {};
  },
};
