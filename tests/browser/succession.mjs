// Shared by many scenarios: the leading one of a device's tabs ends. Measures
// the time until the next tab writes under a new epoch.
import { eventually, pause } from "./lab.mjs";
import { role, SETTLED } from "./stage.mjs";

const TABS = 3;
/* When figures count, the test rests around each succession. The last page's
 * load and the polling of the counter would compete with it for the cores. */
const REST_MS = 100;

/**
 * The bound if the device loses its connection, too. The next tab must get a
 * token, connect and move its session before it can lead. If the connection
 * stays, 100 ms are enough.
 */
export const CONNECTS_MS = 400;

/**
 * True if the cluster has chosen a backup, which is needed for a fast
 * succession.
 */
async function nextIsKnown(pages) {
  for (const page of pages) {
    if ((await page.evaluate(role("device"))) === "backup") {
      return true;
    }
  }
  return false;
}

/**
 * @param {import("./stage.mjs").Stage} stage
 * @param {object} how
 * @param {number} how.times
 * @param {object} [how.page] more options for the pages
 * @param {(tab: string) => Promise<object>} [how.open] opens a candidate's
 *   page, instead of a demo tab
 * @param {(pages) => Promise<boolean>} [how.next] true if the successor is
 *   known
 * @param {(leader, another) => Promise<void> | void} [how.before] prepares the
 *   pages for `leave`
 * @param {(leader) => Promise<void> | void} how.leave ends the leading page
 * @param {(successor, term, epoch) => Promise<void>} [how.arrived] checks the
 *   successor; `epoch` is the last leader's
 * @param {(leader) => Promise<boolean | void>} [how.after] runs once the
 *   successor leads; true: the page stays a candidate
 * @returns {Promise<{samples: number[], pages: object[]}>} the ms from leaving
 *   to the successor's first accepted write, and the pages that are still open
 */
export async function succession(stage, how) {
  const { times, page, next = nextIsKnown } = how;
  const open =
    how.open ??
    (async (tab) => {
      const opened = await stage.open({ tab, ...page });
      await opened.until(SETTLED);
      return opened;
    });
  const pages = new Map();
  let made = 0;
  const add = async () => {
    const opened = await open(`tab-${++made}`);
    pages.set(opened.lane, opened);
  };
  for (let tab = 0; tab < TABS; tab++) {
    await add();
  }
  /**
   * Returns the prepared leader once a backup is known. Starts again if the
   * leader changes meanwhile.
   */
  const prepare = async () => {
    for (;;) {
      const { writer, epoch } = await last();
      const leader = pages.get(writer);
      const others = [...pages.values()].filter((one) => one !== leader);
      await eventually("a backup is known", () => next([...pages.values()]));
      await how.before?.(leader, others[0]);
      if ((await last()).epoch === epoch) {
        return { leader, epoch };
      }
    }
  };
  const last = async () => (await stage.count()).terms.at(-1);
  const rest = () => pause(stage.lab.measures ? REST_MS : 0);
  const samples = [];
  await stage.nextTerm(0, how);
  for (let time = 0; time < times; time++) {
    await rest();
    const { leader, epoch } = await prepare();
    pages.delete(leader.lane);
    const from = Date.now();
    await how.leave(leader);
    await rest();
    const term = await stage.nextTerm(epoch, how);
    samples.push(term.since - from);
    await how.arrived?.(pages.get(term.writer) ?? leader, term, epoch);
    if (await how.after?.(leader)) {
      pages.set(leader.lane, leader);
    } else {
      await add();
    }
  }
  return { samples, pages: [...pages.values()] };
}

/**
 * A succession in which each leader must get the term.state of the last one.
 * Without a goodbye, it would come late and get none.
 */
export function handsOver(stage, how) {
  return succession(stage, {
    ...how,
    arrived: async (page, { epoch }, last) => {
      const { state } = await page.evaluate(
        `demo.seen.find((one) => one.what === "leads" && one.epoch === ${epoch})`,
      );
      stage.expect(
        state?.epoch === last,
        `${page.lane} got the state ${JSON.stringify(state)} after epoch ${last}`,
      );
    },
  });
}

/**
 * Wakes up a frozen page. It must not believe that it leads, and the counter
 * must refuse writes under its old epoch.
 */
export async function staysOut(stage, page) {
  await page.resume();
  const believes = await page.evaluate("demo.state.user");
  stage.expect(!believes, `${page.lane} woke up and believes that it leads`);
  const accepted = await page.evaluate(
    'demo.write(demo.seen.findLast(({ what }) => what === "leads").epoch, false)',
  );
  stage.expect(!accepted, `${page.lane} could write under its old epoch`);
  await page.until(SETTLED);
  return true;
}
