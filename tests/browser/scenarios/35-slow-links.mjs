// A ten-second task must complete at every round-trip time up to 5 s: on a phone
// that is alone, and on a phone whose link slows down while a laptop is ready.
// All cases run at once in one page, which therefore sees any overlap.
import { eventually, pause } from "../lab.mjs";
import { startLink } from "../link.mjs";
import { startProxy } from "../proxy.mjs";
import { forAll, startReleases, TODAY } from "../releases.mjs";

const DEMOTE_RTT_MS = 2000;
const PATIENCE_MS = 180_000;
const SUBJECTS = ["sync", "user", "room"];

/* Each leader repeats the task. `done` lists those that ended within their term. */
const APP = `
globalThis.runs = {};
globalThis.work = async ({ name, library, subject, device, url, token }) => {
  const run = (runs[name] ??= { terms: [], done: [], overlaps: 0 });
  const { connect } = await import("/" + library + "/client.js");
  const baton = await connect(url, { token, device, scope: name, transports: ["tab"] });
  const lead = async (term) => {
    run.overlaps += run.terms.some((other) => other.right() > 0);
    run.terms.push(term);
    while (!term.signal.aborted) {
      const began = Date.now();
      await new Promise((done) => setTimeout(done, 10000));
      if (!term.signal.aborted) run.done.push({ device, began });
    }
  };
  if (subject == "room") (await baton.join(name)).lead(lead);
  else baton.lead(subject, lead);
}`;

function listCases(user, full) {
  const cases = [];
  for (let rtt_ms = 0; rtt_ms <= 5000; rtt_ms += full ? 250 : 500) {
    for (const alone of [true, false]) {
      cases.push({ rtt_ms, alone, subject: SUBJECTS[cases.length % 3] });
    }
  }
  for (const rtt_ms of [1200, 2400, 5000]) {
    cases.push(
      { rtt_ms, alone: true, subject: "sync", via: "http" },
      { rtt_ms, alone: false, subject: "user", via: "http" },
      { rtt_ms, alone: false, subject: "user", library: "0.4.0" },
    );
  }
  cases.push({ rtt_ms: 500, jitter_ms: 3000, alone: true, subject: "sync" });
  return cases.map((one) => ({
    name: [user, ...Object.values(one)].join("-"),
    library: TODAY,
    ...one,
  }));
}

/** The operator's commands must give the round trip as the reason. */
async function checkReasons({ lab, expect }, user) {
  for (const verb of ["explain", "why"]) {
    const stdout = await lab.baton(verb, `demo/${user}`);
    expect(/demoted.*round-trip\s+time/s.test(stdout), `${verb}: ${stdout}`);
  }
}

export default {
  waits: true,
  long: true,
  title: "a ten-second task on links with round trips of up to 5 s",
  run: async (stage, { full }) => {
    const app = await startReleases(stage);
    const proxy = await startProxy(app.relay, false);
    const page = await app.load(TODAY);
    await page.evaluate(APP);
    const links = [];

    async function runCase(one) {
      const { name, rtt_ms, jitter_ms = 0, alone, via } = one;
      const run = `runs["${name}"]`;
      const start = (device, url) => {
        const all = { ...one, device, url, token: app.tokenOf(name) };
        return page.evaluate(`void work(${JSON.stringify(all)})`);
      };
      // Rare polls, because so many cases share the page.
      const until = (what, code) =>
        eventually(
          what,
          () => pause(500).then(() => page.evaluate(code)),
          PATIENCE_MS,
        );
      const { port } = new URL(via == "http" ? proxy.url : app.relay.url);
      const link = await startLink(port, {
        rtt_ms: alone ? rtt_ms : 0,
        jitter_ms,
      });
      links.push(link);
      await start("phone", `ws://127.0.0.1:${link.port}/ws`);
      await until("the phone leads", `${run}.terms.length`);
      if (!alone) {
        await start("laptop", app.relay.url);
        link.rtt_ms = rtt_ms;
      }
      const moves = !alone && rtt_ms >= DEMOTE_RTT_MS;
      const counts = moves ? 'device == "laptop"' : `began > ${Date.now()}`;
      await until(
        "a task completes",
        `${run}.done.some(({ device, began }) => ${counts})`,
      );
      stage.expect(
        !(await page.evaluate(`${run}.overlaps`)),
        `${name}: two leaders`,
      );
      if (moves && one.subject == "user" && !via && rtt_ms < 3000) {
        await checkReasons(stage, name);
      }
    }

    try {
      await forAll(listCases(stage.user, full), runCase);
    } finally {
      links.forEach((link) => link.stop());
      proxy.stop();
    }
    return {};
  },
};
