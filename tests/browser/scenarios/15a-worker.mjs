import { eventually, pause } from "../lab.mjs";
import { SETTLED } from "../stage.mjs";

const GONE_MS = 200;

export default {
  title: "the device's last tab is closed: its connection closes",
  bound: GONE_MS,
  run: async (stage, { full }) => {
    const samples = [];
    for (let time = 0; time < (full ? 20 : 2); time++) {
      const device = `worker-${time}`;
      const wires = () => stage.lab.ask(`wires?device=${device}`);
      const pages = [];
      for (const tab of ["creator", "second", "third"]) {
        pages.push(await stage.open({ device, tab, wired: 1 }));
        await pages.at(-1).until(SETTLED);
      }
      const blank = await stage.browser.open("about:blank");
      await blank.activate();
      const frozen = stage.lacks("freeze") ? [] : [...pages];
      for (const page of frozen) {
        await page.until("document.hidden");
        await page.freeze();
      }
      await pause(1000);
      const { open } = await wires();
      stage.expect(open === 1, `all tabs frozen: ${open} connections`);
      await pages.shift().close();
      for (const page of frozen.slice(1)) {
        await page.resume();
        await page.until(SETTLED);
      }
      const { made } = await wires();
      stage.expect(made === 1, `${made} connections by one device`);
      await pages.shift().close();
      const from = Date.now();
      await pages.shift().close();
      await eventually("it's closed", async () => !(await wires()).open);
      samples.push(Date.now() - from);
      await blank.close();
    }
    return { samples };
  },
};
