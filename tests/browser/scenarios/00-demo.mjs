import { writeFileSync } from "node:fs";

import { pause } from "../lab.mjs";
import { withBatonDev } from "../manual.mjs";

const PATIENCE_MS = 60000;
/* The size of the picture, with the whole page. */
const VIEW = { width: 1280, height: 820, deviceScaleFactor: 2, mobile: false };
/* In the picture's timeline, each step needs some width. */
const PICTURE_PAUSE_MS = 4500;
const TIME = /^(\d+ ms|\d+\.\d\d s)$/;

/** The demo's page, as a visitor sees and controls it. */
class Demo {
  constructor(stage, page, full) {
    Object.assign(this, { stage, page, full });
  }

  /** Returns the texts of the elements that are shown. */
  texts(selector) {
    return this.page.evaluate(`[...document.querySelectorAll("${selector}")]
      .filter((one) => one.getClientRects().length > 0)
      .map((one) => one.textContent)`);
  }

  /** Waits until the selector finds something. */
  shows(selector) {
    return this.page.until(
      `document.querySelector("${selector}")`,
      PATIENCE_MS,
    );
  }

  /** Clicks a button of the open step, and waits for the end of its action. */
  async press(label) {
    const find = `[...document.querySelectorAll(".open .body button")]
      .find((one) => !one.hidden && one.textContent == ${JSON.stringify(label)})`;
    await this.page.until(find);
    await this.page.evaluate(`(${find}.focus(), ${find}.click())`);
    await this.shows("#steps:not(.busy)");
    const [failure] = await this.texts(".open .failed");
    if (failure) {
      throw new Error(`${label}: ${failure}`);
    }
  }

  /** Presses the button, and checks that the step shows a time and this log. */
  async measure(label, log) {
    await this.press(label);
    await this.expect(".open .verdict b", TIME);
    await this.expect(".open .log span", log);
  }

  async expect(selector, pattern) {
    const text = (await this.texts(selector)).join(" ");
    this.stage.expect(pattern.test(text), `"${text}" isn't ${pattern}`);
  }

  /** Opens the next step. The keyboard's focus must follow. */
  async next(title) {
    await pause(this.full ? PICTURE_PAUSE_MS : 0);
    await this.press(`Next: ${title}`);
    const follows = await this.page.evaluate(
      'document.activeElement.matches(".open .body button")',
    );
    this.stage.expect(follows, `"${title}" doesn't get the focus`);
  }

  /** Waits until exactly these devices' screens have the colour. */
  colours(name, ids) {
    const of = 'one.style.getPropertyValue("--colour")';
    return this.page.until(`(() => {
      const [colour] = [...document.querySelectorAll(".swatch")]
        .filter((one) => one.textContent == "${name}").map((one) => ${of});
      return [...document.querySelectorAll(".device")]
        .filter((one) => ${of} == colour).map(({ id }) => id) == "${ids}";
    })()`);
  }

  /** Waits until exactly these devices' screens show the message. */
  messages(text, ids) {
    return this.page.until(`[...document.querySelectorAll(".device")]
      .filter((one) => one.querySelector(".message span").textContent == "${text}")
      .map(({ id }) => id) == "${ids}"`);
  }
}

async function leading(demo) {
  await demo.measure("Close the leading tab", /laptop closes.*laptop leads/);
  await demo.shows("#laptop.leads .closed");
  await demo.next("Drain a battery");
  await demo.measure("Drain the laptop", /hands over.*desktop leads/);
  await demo.shows("#desktop.leads");
  await demo.next("Cut a network");
  await demo.measure("Cut the leader's network", /by itself.*laptop leads/);
  await demo.shows("#desktop.away:not(.leads)");
  await demo.shows("#lanes .away");
  await demo.next("Kill a node");
  await demo.measure("Kill the leading node", /store a write/);
  await demo.shows("#nodes .down");
}

async function sharing(demo) {
  await demo.next("Share a colour");
  await demo.measure("Violet", /shows it.*shows it/);
  await demo.colours("Violet", "laptop,desktop,phone");
  await demo.next("Miss a message");
  await demo.press("Send it without the phone");
  await demo.colours("Indigo", "laptop,desktop");
  await demo.messages("Lunch?", "laptop,desktop");
  await pause(demo.full ? PICTURE_PAUSE_MS : 0);
  await demo.measure("Reconnect the phone", /missed message/);
  await demo.colours("Indigo", "laptop,desktop,phone");
  await demo.messages("Lunch?", "laptop,desktop,phone");
  await demo.next("Meet in a room");
  await demo.measure("Let Bob join", /the sender: Bob/);
  await demo.messages("Hi Alice!", "laptop,desktop,phone,guest");
  await demo.colours("Indigo", "laptop,desktop,phone");
}

async function breaking(demo) {
  await demo.next("Break more things");
  await demo.measure("Crash the leader", /crashes.*leads/);
  await demo.press("Freeze the leader");
  const ticks = await demo.page.evaluate(`(async () => {
    const { frame } = world.desktop.tabs.find((tab) => tab.state.status == "frozen");
    let ticks = 0;
    const timer = frame.contentWindow.setInterval(() => ticks++, 10);
    await new Promise((done) => setTimeout(done, 100));
    frame.contentWindow.clearInterval(timer);
    return ticks;
  })()`);
  demo.stage.expect(ticks === 0, "a frozen tab's timers run");
  await demo.measure("Wake it up", /freezes.*leads.*The backend refused/);
  await demo.page.until('writes.textContent.includes("refused")');
  await demo.measure("Kill its relay", /is connected to relay/);
  if (demo.full) {
    await demo.measure("Stall a node", /store a write/);
  }
}

/** With one node, faults of the servers name the option for three. */
async function single(stage, url) {
  const demo = new Demo(stage, await stage.browser.open(url), false);
  const open = (id) =>
    demo.page.evaluate(`document.querySelector("#${id} .head").click()`);
  await demo.shows("#laptop.leads");
  await demo.measure("Close the leading tab", /laptop closes.*laptop leads/);
  for (const [step, label] of [
    ["node", "Kill the leading node"],
    ["more", "Kill its relay"],
    ["more", "Stall a node"],
  ]) {
    await open(step);
    await demo.press(label);
    await demo.expect(".open .log span", /baton dev --nodes 3/);
  }
  await open("room");
  await demo.measure("Let Bob join", /the sender: Bob/);
}

/** Makes the README's picture, to copy to docs/img/. */
async function drawPicture(page) {
  await page.evaluate("document.activeElement.blur()");
  await pause(PICTURE_PAUSE_MS);
  const how = { format: "webp", quality: 88 };
  const { data } = await page.send("Page.captureScreenshot", how);
  writeFileSync("build/browser/demo.webp", Buffer.from(data, "base64"));
}

export default {
  breaks: true,
  title: "the demo's guided steps, and its further faults",
  run: async (stage, { full }) => {
    const { lab } = stage;
    const url = `http://127.0.0.1:${7401 + lab.offset}/`;
    const page = await stage.browser.open(url);
    const draws = full && !stage.lacks("picture");
    if (draws) {
      await page.send("Emulation.setDeviceMetricsOverride", VIEW);
    }
    const demo = new Demo(stage, page, full);
    await demo.shows("#laptop.leads");
    await pause(full ? PICTURE_PAUSE_MS : 0);
    await leading(demo);
    await sharing(demo);
    if (draws) {
      await drawPicture(page);
    }
    await breaking(demo);
    await demo.expect("#overlaps", /^never$/);
    const { overlaps } = await lab.count(await page.evaluate("world.user"));
    stage.expect(overlaps === 0, `${overlaps} writes by two leaders at once`);
    await page.close();
    const options = ["--demo", "examples/demo"];
    await withBatonDev(lab, options, ({ url }) => single(stage, url));
    return {};
  },
};
