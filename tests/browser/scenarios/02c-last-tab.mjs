// The connection ends with a device's last tab, in some browsers before its
// goodbye. The next device must get the leader's state all the same.
import { startApp } from "../app.mjs";
import { eventually } from "../lab.mjs";

const LEAD = `void baton.lead("user", (term) => {
  term.state = "half done";
  globalThis.leads = true;
})`;

async function closeLast(stage, transports) {
  const { relay, open, client, same } = await startApp(stage);
  const page = await open({ device: stage.user, transports });
  await page.evaluate(LEAD);
  await page.until("globalThis.leads");
  const phone = await client("phone");
  try {
    let term;
    phone.lead("user", (got) => void (term = got));
    await page.until("baton.debug.snapshot().devices.length == 2");
    const from = Date.now();
    await page.close();
    await eventually("the phone leads", () => term);
    same(`its state after ${transports}`, term.state, "half done");
    return Date.now() - from;
  } finally {
    await phone.close();
    relay.kill("SIGKILL");
  }
}

export default {
  everywhere: true,
  title: "the leading device's last tab is closed: another device leads",
  bound: 400,
  run: async (stage, { full }) => {
    const samples = [];
    for (let time = 0; time < (full ? 25 : 1); time++) {
      for (const transport of ["worker", "tab"]) {
        const there = stage.as(`${stage.user}-${transport}-${time}`);
        samples.push(await closeLast(there, [transport]));
      }
    }
    return { samples };
  },
};
