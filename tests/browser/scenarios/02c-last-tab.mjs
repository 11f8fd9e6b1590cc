// The connection ends with a device's last tab, in some browsers before its
// goodbye. The next device must get the leader's state all the same.
import { startApp } from "../app.mjs";
import { eventually } from "../lab.mjs";

const LEAD = `void baton.lead("user", (term) => {
  term.state = "half done";
  globalThis.leads = true;
})`;

/* WebKit can end the worker before it has passed on a deposit, and then the
 * state is lost (docs/browsers.md). So there, this tests a deposit that got out:
 * the message follows it to the relay. */
const WARN_EARLY = `dispatchEvent(new Event("beforeunload")),
  baton.send("all", "after the deposit")`;

async function closeLast(stage, transports) {
  const { open, client, same } = await startApp(stage);
  const page = await open({ device: stage.user, transports });
  await page.evaluate(LEAD);
  await page.until("globalThis.leads");
  const phone = await client("phone");
  try {
    let term;
    phone.lead("user", (got) => void (term = got));
    await page.until("baton.debug.snapshot().devices.length == 2");
    if (stage.engine === "webkit" && transports[0] === "worker") {
      await page.evaluate(WARN_EARLY);
    }
    const from = Date.now();
    await page.close();
    await eventually("the phone leads", () => term);
    same(`its state after ${transports}`, term.state, "half done");
    return Date.now() - from;
  } finally {
    await phone.close();
  }
}

export default {
  everywhere: true,
  waits: true,
  title: "the leading device's last tab is closed: another device leads",
  bound: 6000,
  run: async (stage, { full }) => {
    const samples = [];
    for (let time = 0; time < (full ? 5 : 1); time++) {
      for (const transport of ["worker", "tab"]) {
        const there = stage.as(`${stage.user}-${transport}-${time}`);
        samples.push(await closeLast(there, [transport]));
      }
    }
    return { samples };
  },
};
