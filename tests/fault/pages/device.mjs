// A device: a real browser whose tabs run app.js. It carries out the stage's
// orders one after another.
//
//   node device.mjs SETTINGS
//
// SETTINGS is JSON; cast.py makes it.
import { BROWSERS } from "../../browser/browsers.mjs";
import { history } from "../records.mjs";
import { about, obey, pause, show } from "../users/post.mjs";
import { App, Site } from "./site.mjs";

const { base, device, engine, libraries, relays, token, places, ...forApp } =
  JSON.parse(process.argv[2]);
const { user } = forApp;
const note = history(`${base}.jsonl`, { device });

const WORK_MS = 6000;
/* A browser that needs longer for an order is started again. */
const ORDER_MS = 180_000;
/* A fault waits so long for a call of the library, which may hang. */
const CALL_MS = 12_000;
/* So many of the places have a tab at first. */
const TABS = 2;

/** @type {Map<number, Tab>} by place */
const tabs = new Map();
const site = new Site({
  libraries,
  token,
  load: (place) => tabs.get(place).load(),
});
let browser;
let listed = relays;
let loads = 0;
let visits = 1;
let resting = true;

/** @type {<T>(ms: number, promise: Promise<T>) => Promise<T | undefined>} */
const within = (ms, promise) => Promise.race([promise, pause(ms)]);
/** @type {(act: (tab: Tab) => unknown) => Promise<unknown[]>} */
const eachTab = (act) => Promise.all([...tabs.values()].map(act));

class Tab {
  /** @type {App | undefined} */
  app;
  frozen = false;
  #place;
  #page;
  #blocked;

  /** @param {number} place */
  constructor(place) {
    this.#place = place;
    tabs.set(place, this);
  }

  async open() {
    this.#page = await browser.open(`${site.origin}/tab?place=${this.#place}`);
    await this.#loaded();
    this.#work();
  }

  /** The site calls this for each load of the page. */
  load() {
    const library = places[this.#place];
    const name = `${device}.${++loads}`;
    const names = { tab: name, storage: `${device}/${visits}`, library, user };
    const settings = { name, relays: listed, ...forApp };
    this.app = new App(
      {
        ...settings,
        library: `/${library}/client.js`,
        // The others fetch their token, so they have none while offline.
        token: loads % 3 ? token : undefined,
      },
      (what, fields) =>
        note(what, what == "page" ? { ...fields, ...names } : fields),
    );
    this.#note("loads", { relays: listed, fetchesToken: !(loads % 3) });
    return this.app;
  }

  #note(what, fields, app = this.app) {
    note(what, { tab: app?.settings.name, ...fields });
  }

  get #isOpen() {
    return tabs.get(this.#place) == this;
  }

  async #loaded(former) {
    while (this.#isOpen && (this.app == former || !this.app.isLinked)) {
      await pause(50);
    }
  }

  async #work() {
    for (await about(WORK_MS / 4); this.#isOpen; await about(WORK_MS)) {
      if (!resting && !this.frozen) {
        this.app.ask("work");
      }
    }
  }

  /** @param {string} order of app.js @param {...unknown} values */
  ask(order, ...values) {
    return this.frozen || !this.app.isLinked
      ? undefined
      : within(CALL_MS, this.app.ask(order, ...values));
  }

  /** @param {number} ms */
  block(ms) {
    this.#note("blocks", { ms });
    this.#blocked = this.ask("block", ms);
  }

  async freeze() {
    await this.wake();
    this.#note("freezes");
    this.frozen = true;
    await this.#page.freeze();
  }

  /** Ends a freeze, and waits for the end of a block. */
  async wake() {
    await this.#blocked;
    if (this.frozen) {
      await this.#page.resume();
      await within(CALL_MS, this.#loaded());
      this.frozen = false;
      this.#note("resumes");
    }
  }

  async show() {
    await this.wake();
    await this.#page.activate();
  }

  /** @param {boolean} busy while the storage is busy */
  async reload(busy) {
    await this.wake();
    await this.ask("save");
    const former = this.app;
    former.ask("reload", busy);
    await this.#loaded(former);
    this.#note("gone", { how: "reload" }, former);
  }

  /** @param {"close" | "kill"} how */
  async end(how) {
    await this.#blocked;
    if (how == "kill") {
      await this.#page.kill();
      await this.#unlinked();
    }
    // A browser may not answer for a tab that has crashed.
    this.#page.close().catch(() => {});
    await this.#unlinked();
    this.forget(how);
  }

  async #unlinked() {
    while (this.#isOpen && this.app.isLinked) {
      await pause(50);
    }
  }

  /** @param {string} how it has ended */
  forget(how) {
    this.#note("gone", { how });
    tabs.delete(this.#place);
  }
}

/** @param {string} [home] that of a killed browser */
function startBrowser(home) {
  const hosts = relays.map((url) => new URL(url).hostname);
  browser = new BROWSERS[engine]({ hosts, home });
}

/** Replaces a tab that has died with another tab's process. */
async function tabAt(place) {
  const tab = tabs.get(place);
  if (tab && !tab.frozen && !tab.app.isLinked) {
    await tab.end("close");
  }
  if (!tabs.has(place)) {
    await new Tab(place).open();
  }
  return tabs.get(place);
}

const orders = {
  /** Calls a method of the tab in this place, which it opens if need be. */
  tab: async (place, method, ...values) =>
    void (await (await tabAt(place))[method](...values)),
  tabs: (method, ...values) => eachTab((tab) => tab[method](...values)),
  async fill() {
    for (const place of places.keys()) {
      if (place < TABS || tabs.has(place)) {
        await tabAt(place);
      }
    }
  },
  async kill() {
    const home = await browser.kill();
    await eachTab((tab) => tab.forget("browser"));
    startBrowser(home);
  },
  sleep: (ms) => browser.asleep(ms),
  async forgetSite() {
    await eachTab((tab) => tab.end("close"));
    visits++;
    await site.listen();
  },
  changeRelays() {
    listed = listed == relays ? relays.slice(1).reverse() : relays;
  },
  offline: (value) => void (site.offline = value),
  rest: (value) => void (resting = value),
  /** Returns the pages of the tabs that run, and null for a silent tab. */
  async probe(round) {
    await orders.fill();
    const ask = (tab) => (tab.frozen ? [] : tab.ask("probe", round));
    return (await eachTab(ask)).flat();
  },
};

/** @param {string} name @param {unknown[]} values */
async function carryOut(name, values) {
  if (name != "probe") {
    note("order", { order: [name, ...values].join(" ") });
  }
  const late = pause(ORDER_MS).then(() => Promise.reject("no end"));
  try {
    return await Promise.race([late, orders[name](...values)]);
  } catch (error) {
    note("driver_failed", { order: name, message: `${error.stack ?? error}` });
    await orders.kill();
    return [null];
  }
}

await site.listen();
startBrowser();
process.on("SIGTERM", () => browser.kill().then(() => process.exit(0)));
let queue = Promise.resolve();
obey(base, {
  enqueue(number, name, ...values) {
    queue = queue.then(async () =>
      show(base, [{ number, result: await carryOut(name, values) }]),
    );
  },
});
