// The user leaves a leading page and returns to it.
import { pause } from "./lab.mjs";
import { SETTLED } from "./stage.mjs";
import { succession } from "./succession.mjs";

const BACK_MS = 1000;
/* Hides all events that tell the page about its end. */
const DEAF = `for (const name of ["pagehide", "freeze", "visibilitychange"]) {
  addEventListener(name, (event) => event.stopImmediatePropagation(), true);
}`;

/** @param {{times: number, silent?: boolean}} how */
export async function cached(stage, { times, silent }) {
  const back = [];
  const { samples } = await succession(stage, {
    times,
    before: (leader) =>
      leader.evaluate(`globalThis.kept = true; ${silent ? DEAF : ""}`),
    leave: (page) => page.navigate(stage.lab.elsewhere),
    after: async (page) => {
      await page.until(`location.href === "${stage.lab.elsewhere}"`);
      const from = Date.now();
      await page.back();
      await page.until(SETTLED);
      back.push(Date.now() - from);
      // Without the goodbye, the page still has its locks.
      stage.expect(
        silent ||
          stage.lacks("cache") ||
          (await page.evaluate("globalThis.kept")),
        `${page.lane} was loaded again, not restored`,
      );
      await pause(50);
      const leads = await page.evaluate("demo.state.user");
      stage.expect(
        !leads,
        `${page.lane} was restored and believes that it leads`,
      );
      return true;
    },
  });
  return {
    samples,
    more: [
      {
        title: `it returns${silent ? " from that" : ""}: a follower with a session`,
        samples: back,
        bound: BACK_MS,
      },
    ],
  };
}
