import { staysOut, succession } from "../succession.mjs";

export default {
  needs: "freeze",
  title: "the leading tab is hidden, then frozen",
  bound: 100,
  run: (stage, { full }) =>
    succession(stage, {
      times: full ? 200 : 5,
      before: (leader, another) => another.activate(),
      leave: (page) => page.freeze(),
      after: async (page) => {
        const believes = await page.evaluate("demo.state.user");
        stage.expect(
          !believes,
          `${page.lane} believes that it leads, but is frozen`,
        );
        return staysOut(stage, page);
      },
    }),
};
