import { followManual } from "../manual.mjs";
import { chat } from "../rooms.mjs";

export default {
  title: "the manual's room of two users",
  run: async ({ lab, browser }) => {
    await followManual(lab, "docs/build/rooms.md", ({ url }) =>
      chat(browser, `${url}/`),
    );
    return {};
  },
};
