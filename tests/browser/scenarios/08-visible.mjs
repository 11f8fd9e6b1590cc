import { pause } from "../lab.mjs";
import { SETTLED } from "../stage.mjs";

const TOGGLE_MS = 500;
/* A leader keeps the baton for this long. After CHANGES_MAX changes, it
 * keeps it for some minutes. */
const TENURE_MS = 10000;
const CHANGES_MAX = 6;

/**
 * Opens two tabs of a separate user. Hides the leading one and shows the other.
 */
async function swap(stage) {
  const left = await stage.open({ tab: "left" });
  const right = await stage.open({ tab: "right" });
  for (const page of [left, right]) {
    await page.until(SETTLED);
  }
  const first = await stage.nextTerm(0);
  const [leader, other] =
    first.writer === left.lane ? [left, right] : [right, left];
  await leader.activate();
  await pause(TENURE_MS + 500);
  const before = await stage.count();
  stage.expect(before.terms.length === 1, "the visible tab lost the lead");
  const from = Date.now();
  await other.activate();
  const moved = await stage.nextTerm(before.epoch);
  stage.expect(moved.writer === other.lane, `${moved.writer} leads, hidden`);
  return { pages: [leader, other], moved, ms: moved.since - from };
}

/** Switches between both tabs for longer than a leader is protected. */
async function toggle(stage, { pages, moved }, ms) {
  const end = Date.now() + ms;
  for (let turn = 0; Date.now() < end; turn++) {
    await pages[turn % 2].activate();
    await pause(TOGGLE_MS);
  }
  const { terms } = await stage.count();
  // The cluster's own times, because a busy page starts to write late.
  const events = (
    await stage.lab.baton("--json", "events", `demo/${stage.user}`, "--from", 1)
  )
    .trim()
    .split("\n")
    .map((line) => JSON.parse(line));
  const grantOf = ({ epoch }) =>
    events.find((one) => one.event == "granted" && one.epoch == epoch);
  const times = terms
    .filter(({ epoch }) => epoch >= moved.epoch)
    .map((term) => grantOf(term).time_ms);
  stage.expect(
    times.length <= CHANGES_MAX,
    `${times.length} changes of the leader in ${ms} ms`,
  );
  const tenures = times.slice(1).map((time, at) => time - times[at]);
  stage.expect(
    tenures.every((tenure) => tenure >= TENURE_MS),
    `leaders of ${tenures.join(", ")} ms`,
  );
}

export default {
  waits: true,
  title: "the user switches from the leading tab to another",
  bound: 1000,
  run: async (stage, { full }) => {
    const samples = [];
    for (let time = 0; time < (full ? 10 : 1); time++) {
      const there = stage.as(`${stage.user}-${time}`);
      const swapped = await swap(there);
      samples.push(swapped.ms);
      if (time === 0) {
        await toggle(there, swapped, TENURE_MS * (full ? 9 : 2.5));
      }
      for (const page of swapped.pages) {
        await page.close();
      }
    }
    return { samples };
  },
};
