import { pause } from "../lab.mjs";
import { SETTLED } from "../stage.mjs";

const TOKEN_S = 4;
const RENEWAL_MS = (TOKEN_S * 1000) / 2;
const ASLEEP_MS = 6000;
/* Keys rotate, so the library asks again after a refusal, with pauses. */
const REFUSED_MAX = 4;

export default {
  title: "the machine sleeps until its token has expired: it reconnects",
  bound: 6000,
  run: async (stage, { full }) => {
    const relay = await stage.lab.relay({ "leeway-s": 0 });
    const page = await stage.open({
      tab: "sleeper",
      relays: relay.url,
      token: `seconds=${TOKEN_S}`,
    });
    await page.until(SETTLED);
    const connects = () =>
      page.evaluate(
        `demo.seen.filter(({ state }) => state === "connecting").length`,
      );
    const samples = [];
    for (let time = 0; time < (full ? 10 : 1); time++) {
      const tokens = await page.evaluate("demo.count.tokens");
      const before = await connects();
      await stage.browser.asleep(ASLEEP_MS);
      const from = Date.now();
      await page.until(
        `demo.seen.findLast(({ what }) => what === "status").state === "online" && demo.seen.at(-1).at > ${from}`,
      );
      samples.push(Date.now() - from);
      await pause(500);
      const asked = (await page.evaluate("demo.count.tokens")) - tokens;
      const online_ms = await page.evaluate(
        `Date.now() - demo.seen.findLast(({ state }) => state === "online").at`,
      );
      // One token for the connection, and one more if the renewal was due
      // meanwhile. If this test is delayed, regular renewals follow.
      const most = 2 + Math.floor(online_ms / RENEWAL_MS);
      stage.expect(
        asked >= 1 && asked <= most,
        `it asked for ${asked} tokens, not for 1 to ${most}`,
      );
      const made = (await connects()) - before;
      stage.expect(made === 1, `it connected ${made} times, not once`);
    }
    const refused = await stage.open({
      tab: "refused",
      device: "refused",
      relays: relay.url,
      token: "seconds=-60",
    });
    const REFUSED = `demo.seen.filter(({ what }) => what === "refused")`;
    await refused.until(`${REFUSED}.length`);
    await pause(3000);
    const told = await refused.evaluate(`${REFUSED}.length`);
    const asked = await refused.evaluate("demo.count.tokens");
    stage.expect(told === 1, `it was refused ${told} times`);
    stage.expect(
      asked <= REFUSED_MAX,
      `it asked for ${asked} tokens that are refused`,
    );
    return { samples };
  },
};
