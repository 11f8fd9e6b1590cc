// One role per open document: five tabs contend for 50 roles. Also, tabs of 0.5.0
// share their worker with today's tabs after an upgrade.
import { eventually, pause } from "../lab.mjs";
import { SESSION, startReleases, TODAY } from "../releases.mjs";

const ROLES = 50;
const TABS = 5;
/* Each round opens 50 sessions and closes 50. Without a rest, a benchmark would
 * measure the relay's rate limit. */
const REST_MS = 2000;

/** In a page: contends for the roles. Each term adds one to the role's state. */
const contend = (roles, priority) => `{
  globalThis.held = new Map();
  for (let role = 0; role < ${roles}; role++) {
    baton.lead("document-" + role, (term) => {
      term.state = (term.state ?? 0) + 1;
      held.set(role, { at: Date.now(), state: term.state });
      term.signal.onabort = () => held.delete(role);
    }, { priority: ${priority} });
  }
}`;

const standsAs = (roles, standing) =>
  `Object.entries(baton.debug.snapshot().roles).filter(([name, is]) =>
    name.startsWith("document-") && /${standing}/.test(is)).length == ${roles}`;

/** The oldest tab has the highest priority, so it holds all roles. */
class Tabs {
  pages = [];
  #priority = 100;
  #terms = 1;

  constructor(app, user, roles, options) {
    Object.assign(this, { app, user, roles, options });
  }

  async add(folder) {
    const page = await this.app.load(folder);
    // Visibility would outweigh the priorities.
    const options = { capabilities: { visible: true }, ...this.options };
    await page.evaluate(this.app.start(this.user, options));
    await page.until(SESSION);
    await page.evaluate(contend(this.roles, this.#priority));
    this.#priority -= 8;
    const standing = this.pages.length ? "backup|candidate" : "leader";
    await page.until(standsAs(this.roles, standing));
    this.pages.push(page);
  }

  /** Closes the holder. Returns the ms until the last role has a successor. */
  async failOver() {
    const holder = this.pages.shift();
    const from = Date.now();
    await holder.close();
    const terms = await eventually("all roles have a successor", async () => {
      const held = await Promise.all(
        this.pages.map((page) => page.evaluate("[...held.values()]")),
      );
      return held.flat().length == this.roles && held.flat();
    });
    const states = [...new Set(terms.map(({ state }) => state))];
    this.app.same(`${this.user}: the states`, states, [++this.#terms]);
    return Math.max(...terms.map(({ at }) => at)) - from;
  }

  async close() {
    for (const page of this.pages) {
      this.app.same("errors", await page.evaluate("errors"), []);
      await page.close();
    }
  }
}

export default {
  title: "a tab with 50 roles is closed: the four others hold them all",
  bound: 500,
  /** @param {import("../stage.mjs").Stage} stage */
  run: async (stage, { full }) => {
    const app = await startReleases(stage);
    const samples = [];
    const tabs = new Tabs(app, stage.user, ROLES);
    for (let time = 0; time < (full ? 20 : 1); time++) {
      while (tabs.pages.length < TABS) {
        await tabs.add(TODAY);
      }
      await pause(full ? REST_MS : 0);
      samples.push(await tabs.failOver());
    }
    await tabs.close();

    for (const host of ["0.5.0", TODAY]) {
      const options = { worker: `/${host}/client.js` };
      const mixed = new Tabs(app, `${stage.user}-${host}`, 3, options);
      for (const folder of ["0.5.0", TODAY, "0.5.0"]) {
        await mixed.add(folder);
      }
      await mixed.failOver();
      await mixed.failOver();
      await mixed.close();
    }
    return { samples };
  },
};
