import { writeFileSync } from "node:fs";

import { eventually, pause } from "../lab.mjs";

const PATIENCE_MS = 60000;
/* The size of the picture, with the whole page. */
const VIEW = { width: 1280, height: 990, deviceScaleFactor: 1, mobile: false };

/** The demo page, controlled by its buttons. */
class Demo {
  constructor(page) {
    this.page = page;
  }

  async press(text, within = "body") {
    const pressed = await this.page.evaluate(`(() => {
      const all = document.querySelector(${JSON.stringify(within)})
        .querySelectorAll("button");
      const one = [...all].find((b) => b.textContent === ${JSON.stringify(text)});
      one?.click();
      return Boolean(one);
    })()`);
    if (!pressed) {
      throw new Error(`no button "${text}" in ${within}`);
    }
  }

  /** Returns a number from the displayed counter. */
  async number(id) {
    return Number(
      await this.page.evaluate(`document.querySelector("#${id}").textContent`),
    );
  }

  /**
   * Returns the crowned tab by its position in the device's card, because a
   * crashed tab has no frame for a while.
   */
  leader() {
    return this.page.evaluate(`(() => {
      const frames = [...document.querySelectorAll("iframe")];
      const one = frames.find((f) => f.contentDocument?.body.className === "leader");
      const card = one?.closest(".device");
      return card && {
        device: card.id,
        tab: [...card.children].indexOf(one.closest(".tab")) + 1,
      };
    })()`);
  }

  /** True if the tab's own timers run. */
  async ticks({ device, tab }) {
    const frame = `document.querySelector("#${device} > :nth-child(${tab}) iframe").contentWindow`;
    return this.page.evaluate(`(async () => {
      let ticks = 0;
      const timer = ${frame}.setInterval(() => ticks++, 10);
      await new Promise((done) => setTimeout(done, 100));
      ${frame}.clearInterval(timer);
      return ticks > 0;
    })()`);
  }

  /** Waits until a tab with a higher epoch has the crown and has written. */
  async next(epoch) {
    await eventually(
      `the demo shows an epoch above ${epoch}`,
      async () => (await this.number("epoch")) > epoch && this.leader(),
      PATIENCE_MS,
    );
    return this.number("epoch");
  }
}

export default {
  breaks: true,
  title:
    "the demo's leading tab crashes, freezes; a relay and the Raft leader are killed",
  run: async (stage, { full }) => {
    const { lab } = stage;
    const url = `http://127.0.0.1:${7401 + lab.offset}/demo/`;
    const page = await stage.browser.open(url);
    const draws = !stage.lacks("picture");
    if (draws) {
      await page.send("Emulation.setDeviceMetricsOverride", VIEW);
    }
    await page.until('document.querySelector("#epoch")', PATIENCE_MS);
    const demo = new Demo(page);
    let epoch = await demo.next(0);
    const acts = full
      ? ["Freeze", "Crash", "Freeze", "Crash"]
      : ["Crash", "Freeze"];
    for (const what of acts) {
      // In the picture, each act needs some width.
      await pause(full ? 7000 : 0);
      const leader = await demo.leader();
      await demo.press(what, `#${leader.device} > :nth-child(${leader.tab})`);
      if (what === "Freeze") {
        await pause(50);
        stage.expect(!(await demo.ticks(leader)), "a frozen tab's timers run");
      }
      epoch = await demo.next(epoch);
    }
    await pause(full ? 7000 : 0);
    await demo.press("Kill", "#machines");
    await demo.press("Kill the Raft leader");
    const before = await demo.number("accepted");
    await eventually(
      "a tab keeps writing",
      async () => (await demo.number("accepted")) > before + 10,
      PATIENCE_MS,
    );
    await eventually("all servers are back", () => lab.allUp(), PATIENCE_MS);
    await eventually(
      "the frozen tab wakes up and writes under its old epoch",
      async () => (await demo.number("fenced")) > 0,
      PATIENCE_MS,
    );
    const { overlaps } = await lab.count("alice");
    stage.expect(overlaps === 0, `${overlaps} writes by two leaders at once`);
    if (draws) {
      writeFileSync("build/browser/demo.png", await page.screenshot());
    }
    return {};
  },
};
