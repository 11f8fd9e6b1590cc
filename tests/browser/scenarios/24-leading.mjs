// Shapes of leading: scopes in different tabs, functions that throw, slots,
// features, and a device's own election while its relay is away.
import { startApp } from "../app.mjs";
import { eventually } from "../lab.mjs";

/** In a page: `terms` gets each term, and the result ends the function. */
const lead = (scope, options = {}) =>
  `void (globalThis.off = baton.lead("${scope}", (term) =>
    void (globalThis.terms ??= []).push(term), ${JSON.stringify(options)}))`;
const TERM = "(globalThis.terms ?? []).find((term) => !term.signal.aborted)";

async function scopesPart({ open, same }) {
  const old = await open({ device: "laptop" });
  await old.evaluate(lead("device"));
  await old.until(TERM);
  const fresh = await open({ device: "laptop" });
  const from = performance.now();
  await fresh.evaluate(lead("user"));
  await fresh.until(TERM);
  const ms = Math.round(performance.now() - from);
  same("the device's term", await old.evaluate(`!!${TERM} && terms.length`), 1);

  await fresh.evaluate(`void (${TERM}.state = "half done")`);
  await old.evaluate(lead("user"));
  await fresh.evaluate("off()");
  await old.until("terms.length == 2");
  same("the user's state", await old.evaluate("terms[1].state"), "half done");
  await Promise.all([old.close(), fresh.close()]);
  return ms;
}

async function failuresPassOn({ client, same }) {
  const [broken, sound] = [await client("broken"), await client("sound")];
  const runs = [];
  broken.on("error", () => undefined);
  const fail = (off) => () => {
    runs.push("broken");
    if (runs.length > off) {
      return;
    }
    throw new Error("no disk");
  };
  try {
    // Alone, it's tried again, also after it has rested.
    const off = broken.lead("user", fail(3));
    await eventually("the fourth run", () => runs.length === 4);
    sound.lead("user", () => void runs.push("sound"));
    broken.lead("user", fail(Infinity));
    off();
    await eventually("the other's turn", () => runs.includes("sound"));
    same("runs", runs.lastIndexOf("broken") < runs.indexOf("sound"), true);
  } finally {
    await Promise.all([broken.close(), sound.close()]);
  }
}

async function slotsAreShared({ open, client, same }) {
  const page = await open({ device: "desk", features: ["print"] });
  await page.evaluate(lead("scans", { slots: 2 }));
  await page.until(TERM);
  const terms = [];
  const running = () => terms.filter(({ signal }) => !signal.aborted);
  const workers = await Promise.all(["a", "b", "c"].map((n) => client(n)));
  try {
    const offs = workers.map((worker) =>
      worker.lead(
        "scans",
        (term) => {
          terms.push(Object.assign(term, { worker }));
          same("at most two", running().length <= 2, true);
        },
        { slots: 2 },
      ),
    );
    await eventually("the second slot", () => running().length === 1);
    const desk = () =>
      workers[0].debug.snapshot().devices.find((it) => it.device === "desk");
    await eventually("its features", () => desk()?.features[0] === "print");
    same("its tabs", desk().tabs, 1);
    const slot = await page.evaluate(`${TERM}.slot`);
    same("the slots", [slot, running()[0].slot].sort(), [0, 1]);

    await page.evaluate(`void (${TERM}.state = "page 7")`);
    await page.close();
    await eventually("the page's slot", () => running().length === 2);
    const [first, second] = running();
    same("its state", [second.slot, second.state], [slot, "page 7"]);
    offs[workers.indexOf(first.worker)]();
    await eventually("the third worker", () => running().length === 2);
    same("workers", new Set(terms.map(({ worker }) => worker)).size, 3);
  } finally {
    await Promise.all(workers.map((worker) => worker.close()));
  }
}

async function localElection({ open, relay, same }) {
  const pages = [];
  for (let n = 0; n < 3; n++) {
    pages.push(await open({ device: "alone" }));
    await pages[n].evaluate(lead("device", { local: true }));
  }
  /** Waits for the one tab that leads, and returns it. */
  const leader = (local) =>
    eventually(`a term with local ${local}`, async () => {
      const kinds = await Promise.all(
        pages.map((page) => page.evaluate(`${TERM}?.epoch ?? 0`)),
      );
      const leading = pages.filter((_, at) => kinds[at]);
      const fits = kinds.includes(-1) === local;
      return leading.length === 1 && fits && leading[0];
    });
  await leader(false);
  await relay.restart(async () => {
    const first = await leader(true);
    same("its mark", await first.evaluate(`${TERM}.local`), true);
    pages.splice(pages.indexOf(first), 1);
    await first.close();
    await leader(true);
  });
  await leader(false);
  for (const page of pages) {
    same("errors", await page.evaluate("errors"), []);
  }
}

export default {
  title: "a tab with work takes the user's baton from a tab without",
  bound: 1000,
  run: async (stage) => {
    const app = await startApp(stage);
    const ms = await scopesPart(app);
    await failuresPassOn(app);
    await slotsAreShared(app);
    await localElection(app);
    return { samples: [ms] };
  },
};
