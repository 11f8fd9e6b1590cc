import { SETTLED } from "../stage.mjs";

const LOCAL_MS = 10;
/* During the pause, all processes become idle, as between messages that
 * people type. */
const PAUSE_MS = 20;

/* Sends each message back. */
const ECHO = `void demo.baton.on("message", ({ device, tab, data }) =>
  demo.baton.send({ device, tab }, data))`;

/** Returns half of each round trip in ms, which needs only one clock. */
const times = (page, to, number) =>
  page.evaluate(`(async () => {
    const { baton } = demo;
    const times = [];
    for (let message = 0; message < ${number}; message++) {
      const back = new Promise((done) => {
        const off = baton.on("message", ({ data }) => {
          if (data === message) {
            off();
            done(performance.now());
          }
        });
      });
      const from = performance.now();
      await Promise.all([baton.send(${JSON.stringify(to)}, message), back]);
      times.push(Math.round(((await back) - from) * 5) / 10);
      await new Promise((done) => setTimeout(done, ${PAUSE_MS}));
    }
    return times;
  })()`);

export default {
  title: "a message to another device, through two relays",
  bound: 100,
  run: async (stage, { full }) => {
    stage.use("awake");
    const open = async (device, tab, relay) => {
      const page = await stage.open({
        device,
        tab,
        context: contexts[device],
        relays: stage.lab.relayUrl(relay),
        options: { tab },
        every: 1e9,
      });
      await page.until(SETTLED);
      return page;
    };
    const contexts = {
      here: await stage.browser.newContext(),
      there: await stage.browser.newContext(),
    };
    const page = await open("here", "one", "r1");
    await (await open("here", "two", "r1")).evaluate(ECHO);
    await (await open("there", "one", "r2")).evaluate(ECHO);
    const number = full ? 1000 : 50;
    return {
      samples: await times(page, { device: "there" }, number),
      more: [
        {
          title: "a message to another tab of the device",
          samples: await times(page, { tab: "two" }, number),
          bound: LOCAL_MS,
        },
      ],
    };
  },
};
