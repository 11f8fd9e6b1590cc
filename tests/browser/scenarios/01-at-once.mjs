import { eventually, pause } from "../lab.mjs";

const TABS = 12;
/* Polls are rare, because they slow down the loading pages. The pages record
 * the times themselves. */
const LOOK_MS = 300;

/* The reports about the user's leader that the page has got. */
const TOLD = `globalThis.demo?.seen.filter(
  ({ what, scope }) => what === "leader" && scope === "user",
)`;

/**
 * Returns the first moment when all pages agree on a leader, including the
 * leader itself, or undefined.
 */
function whenAllKnew(told) {
  const known = new Map();
  const all = told
    .flatMap((events, page) => (events ?? []).map((one) => ({ ...one, page })))
    .sort((a, b) => a.at - b.at);
  for (const { at, page, holder, isMe } of all) {
    known.set(page, { holder, isMe });
    const now = [...known.values()];
    if (
      now.length === told.length &&
      now.every((one) => one.holder && one.holder === now[0].holder) &&
      now.filter((one) => one.isMe).length === 1
    ) {
      return at;
    }
  }
  return undefined;
}

export default {
  title: `${TABS} tabs open at once: from the last page load until all know the leader`,
  bound: 500,
  run: async (stage, { full }) => {
    stage.use("awake");
    // They open in an existing window, because a new one also loads pages of
    // the browser's own.
    await stage.browser.open(stage.lab.elsewhere);
    const samples = [];
    for (let time = 0; time < (full ? 50 : 1); time++) {
      const there = stage.as(`${stage.user}-${time}`);
      const pages = await Promise.all(
        Array.from({ length: TABS }, (_, tab) =>
          there.open({ device: `at-once-${time}`, tab: `tab-${tab}` }),
        ),
      );
      const loaded = await Promise.all(
        pages.map((page) => page.evaluate("performance.timing.loadEventEnd")),
      );
      const at = await eventually("all know one leader", async () => {
        await pause(LOOK_MS);
        return whenAllKnew(
          await Promise.all(pages.map((page) => page.evaluate(TOLD))),
        );
      });
      samples.push(Math.max(at - Math.max(...loaded), 0));
      const { terms } = await there.count();
      stage.expect(
        terms.length <= TABS,
        `${terms.length} epochs for ${TABS} tabs`,
      );
      await Promise.all(pages.map((page) => page.close()));
    }
    return { samples };
  },
};
