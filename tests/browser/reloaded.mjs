// The user reloads the leading page.
import { SETTLED } from "./stage.mjs";
import { handsOver } from "./succession.mjs";

/** @param {{times: number, page?: object}} how see succession() */
export const reloaded = (stage, how) =>
  handsOver(stage, {
    ...how,
    before: (leader) => leader.evaluate("globalThis.old = true"),
    leave: (page) => page.reload(),
    after: async (page) => {
      await page.until(`!globalThis.old && ${SETTLED}`);
      return true;
    },
  });
