// The context of one scenario: a separate user, which isolates scenarios from
// each other, its browsers, and the violations.
import { BROWSERS } from "./browsers.mjs";
import { Site } from "./site.mjs";

export class Stage {
  violations = [];
  #users = new Set();
  #options = {};
  #browser;
  #sites = [];

  /**
   * @param {import("./lab.mjs").Lab} lab
   * @param {string} user
   * @param {string} engine a name of BROWSERS
   */
  constructor(lab, user, engine) {
    this.engine = engine;
    this.lab = lab;
    this.user = user;
    this.#users.add(user);
  }

  /** Returns the same stage for another user. */
  as(user) {
    const other = new Stage(this.lab, user, this.engine);
    other.#browser = this.browser;
    other.#options = this.#options;
    other.#users = this.#users.add(user);
    other.violations = this.violations;
    return other;
  }

  /**
   * Runs `act` again on a new stage with a separate browser, and closes that.
   * @param {string} user
   * @param {object} options of connect(), for all pages
   * @param {(stage: Stage) => Promise<object>} act
   */
  async again(user, options, act) {
    const other = new Stage(this.lab, user, this.engine);
    other.#options = options;
    other.#users = this.#users.add(user);
    other.violations = this.violations;
    try {
      return await act(other);
    } finally {
      await other.close();
    }
  }

  get browser() {
    this.#browser ??= this.lab.browser(this.engine);
    return this.#browser;
  }

  /** Returns why the browser lacks an ability or a mode, or undefined. */
  lacks(ability) {
    return BROWSERS[this.engine].lacks[ability];
  }

  /** Selects one of the browser's modes. Call it before the first page. */
  use(mode) {
    this.#browser = this.lab.browser(this.engine, mode);
  }

  /** Starts an app's own web server; see Site. */
  async site(how) {
    const site = new Site(this.lab, how);
    this.#sites.push(site);
    await site.start();
    return site;
  }

  async close() {
    await this.#browser?.close();
    this.#sites.forEach((site) => site.stop());
  }

  /** @param {string} text the violation if `good` is false */
  expect = (good, text) => {
    if (!good) {
      this.violations.push(text);
    }
  };

  /**
   * Opens a demo tab. The counter knows it as `lane`. `more`: see
   * lab.pageUrl().
   */
  async open({ tab, device = "laptop", context, options, ...more }) {
    const user = more.user ?? this.user;
    this.#users.add(user);
    const all = { ...this.#options, ...options };
    const url = this.lab.pageUrl({ device, tab, user, options: all, ...more });
    const page = await this.browser.open(url, { context });
    page.lane = `${device}/${tab}`;
    return page;
  }

  nextTerm(epoch, more) {
    return this.lab.nextTerm(epoch, { user: this.user, ...more });
  }

  count() {
    return this.lab.count(this.user);
  }

  /** Returns how often the counter saw two leaders at once. */
  async overlaps() {
    const all = await Promise.all(
      [...this.#users].map((user) => this.lab.count(user)),
    );
    return all.reduce((sum, { overlaps }) => sum + overlaps, 0);
  }
}

/**
 * In a page: it has a session and knows the leader. It stays true without a
 * connection.
 */
export const SETTLED = "demo.baton?.debug.snapshot().session";
/** In a page: a relay answers a ping now. */
export const ANSWERED = `Promise.race([
  demo.baton.debug.ping().then(() => true),
  new Promise((done) => setTimeout(done, 10000, false)),
])`;
export const role = (scope) => `demo.baton.debug.snapshot().roles.${scope}`;
