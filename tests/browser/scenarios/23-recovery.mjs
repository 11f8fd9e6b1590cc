// Messages and requests between a laptop's tabs and a device in Node.js, while
// the laptop's pages close and its relay goes away.
import { ONLINE, startApp } from "../app.mjs";
import { eventually, pause } from "../lab.mjs";

const LARGE = 65536;
/* Long enough for the pauses between attempts to reach their maximum. */
const OUTAGE_MS = { short: 4000, full: 20000 };

const upTo = (n, from = 0) => Array.from({ length: n }, (_, at) => from + at);

async function requests({ same }, page, phone) {
  await page.evaluate(`void baton.lead("user", () => baton.respond((n, from) => {
    if (n < 0) throw new Error("negative");
    return n ? [n * 2, from.device] : new Promise(() => {});
  }))`);
  const ask = (to, data, options) =>
    phone.request(to, data, options).catch((e) => [e.status, e.maybeDone]);
  await eventually("an answer", async () => (await ask("leader", 1))[0] === 2);
  same("a device", await ask({ device: "laptop" }, 21), [42, "phone"]);
  same("a failure", await ask("leader", -1), ["FAILED", true]);
  same("silence", await ask("leader", 0, { timeout: 200 }), ["UNKNOWN", true]);
  same("nobody", await ask({ device: "tablet" }, 1), ["NOT_FOUND", false]);
  const back = `baton.request({ device: "phone", tab: "${phone.tab}" }, new Uint8Array(${LARGE}))
    .then(({ length }) => length, (e) => [e.status, e.maybeDone])`;
  same("no handler", await page.evaluate(back), ["UNSUPPORTED", false]);
  phone.respond((bytes) => bytes);
  same("bytes", await page.evaluate(back), LARGE);
}

/* A browser may report a page as closed while it still gets messages. */
async function closeAll(pages, phone) {
  await Promise.all(pages.map((page) => page.close()));
  await eventually("the end of the laptop's sessions", () =>
    phone.request({ device: "laptop" }, 1, { timeout: 200 }).then(
      () => false,
      ({ status }) => status == "NOT_FOUND",
    ),
  );
}

export default {
  title: "a device has the messages that it missed after its relay's return",
  bound: 2000,
  everywhere: true,
  run: async (stage, { full }) => {
    const app = await startApp(stage);
    const { relay, same } = app;
    const open = () => app.open({ device: "laptop" });
    const phone = await app.client("phone");
    const heard = [];
    phone.on("message", ({ data }) => heard.push(data));
    const sendAll = (list) =>
      Promise.all(list.map((n) => phone.send("all", n)));
    try {
      const first = await open();
      await requests(app, first, phone);
      await closeAll([first], phone);
      await sendAll(upTo(12));
      const one = await open();
      await one.until("heard.length >= 12");
      same("after a closed page", await one.evaluate("heard"), upTo(12));
      const two = await open();
      await one.evaluate("heard.length = 0");

      const samples = [];
      for (let round = 0; round < (full ? 10 : 1); round++) {
        await relay.restart(async () => {
          await one.until(`!(${ONLINE})`);
          await one.evaluate('void baton.send("all", "offline")');
          await two.until("heard.length");
          await sendAll(upTo(12, 100));
          await pause(OUTAGE_MS[full ? "full" : "short"]);
        });
        const back = performance.now();
        await two.until("heard.length >= 13");
        samples.push(Math.round(performance.now() - back));
        await eventually("the laptop's message", () => heard.length);
        await phone.send("all", "end");
        const all = [...upTo(12, 100), "end"];
        for (const [page, wanted] of [
          [one, all],
          [two, ["offline", ...all]],
        ]) {
          await page.until('heard.includes("end")');
          same(
            "once, in order",
            await page.evaluate("heard.splice(0)"),
            wanted,
          );
        }
        same("at the phone", heard.splice(0), ["offline"]);
      }

      // More bytes than the cluster keeps.
      await closeAll([one, two], phone);
      await sendAll(upTo(6).map(() => "x".repeat(LARGE - 2)));
      await phone.send("all", "end");
      const late = await open();
      await late.until('heard.includes("end") && heard.includes("gap")');
      return { samples };
    } finally {
      await phone.close();
    }
  },
};
