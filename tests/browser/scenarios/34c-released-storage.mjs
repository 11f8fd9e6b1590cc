// Real builds of earlier releases leave data in a browser during an outage.
// Today's library starts before that ends, and uses all of them.
import { ONLINE } from "../app.mjs";
import { eventually } from "../lab.mjs";
import { forAll, SESSION, startReleases, TODAY } from "../releases.mjs";

const KEY = Array(32).fill(7);
/* `place` is the client, or its room. */
const PREFS = 'place.state("prefs")';
const ALL = `${PREFS}.ready.then(() => ${PREFS}.all())`;
const IDENTITY = "[baton.device, jkt]";

/** @type {Record<string, (url: string) => string[]>} Today's list of relays. */
const LISTS = {
  same: (url) => [url],
  longer: (url) => [`${url}/second`, url],
  other: (url) => [`${url}/other`],
};

/**
 * @typedef {object} Case
 * @property {string} version
 * @property {string} list a name of LISTS
 * @property {object} [options] of connect()
 * @property {boolean} [inRoom]
 * @property {boolean} [inWorker]
 */

/** @type {Record<string, Case>} */
const CASES = {
  "0.1.0": { version: "0.1.0", list: "longer" },
  "0.3.0": { version: "0.3.0", list: "longer" },
  "0.3.0-moved": { version: "0.3.0", list: "other" },
  "0.4.0-moved": { version: "0.4.0", list: "other" },
  "room-moved": { version: "0.4.0", list: "other", inRoom: true },
  room: { version: "0.4.0", list: "longer", inRoom: true },
  keys: {
    version: "0.4.0",
    list: "longer",
    options: { encrypt: KEY, deviceKey: true },
  },
  worker: { version: "0.4.0", list: "same", inWorker: true },
  "0.5.0-moved": { version: "0.5.0", list: "other" },
  "0.5.0-room": { version: "0.5.0", list: "same", inRoom: true },
  "0.5.0-keys": {
    version: "0.5.0",
    list: "longer",
    options: { encrypt: KEY, deviceKey: true },
  },
};

/** A browser's profile on its way through the upgrade, and its user's phone. */
class Profile {
  #stage;
  #app;
  #case;
  #user;
  #context;
  #page;
  #identity;
  #phone;
  #phonePlace;
  #phoneHeard = [];

  /**
   * @param {import("../stage.mjs").Stage} stage
   * @param {Awaited<ReturnType<typeof startReleases>>} app
   * @param {string} name of CASES
   */
  constructor(stage, app, name) {
    this.name = name;
    this.#stage = stage;
    this.#app = app;
    this.#case = CASES[name];
    this.#user = `${stage.user}-${name}`;
  }

  /** Shared state and kept messages came after 0.1.0. */
  get #hasState() {
    return this.#case.version != "0.1.0";
  }

  /** @type {(expression: string, wanted: unknown) => Promise<void>} */
  async #expect(expression, wanted) {
    const got = await this.#page.evaluate(expression);
    this.#app.same(`${this.name}: ${expression}`, got, wanted);
  }

  /** @type {(folder: string, list: string) => Promise<void>} */
  async #open(folder, list) {
    const { options, inRoom, inWorker } = this.#case;
    const { load, start, relay } = this.#app;
    this.#context ??= await this.#stage.browser.newContext();
    this.#page = await load(folder, { context: this.#context, inWorker });
    await this.#page.evaluate(`(async () => {
      await ${start(this.#user, { queue: "indexeddb", ...options }, LISTS[list](relay.url))};
      listen(globalThis.place = ${inRoom ? `await baton.join("${this.#user}")` : "baton"});
    })()`);
  }

  async useRelease() {
    const { version, options, inRoom } = this.#case;
    const { lab } = this.#stage;
    this.#phone = await lab.client({
      device: "phone",
      route: () => lab.relayUrl("r2"),
      token: this.#app.tokenOf(this.#user),
      ...(options?.encrypt && { encrypt: Uint8Array.from(KEY) }),
    });
    this.#phonePlace = inRoom
      ? await this.#phone.join(this.#user)
      : this.#phone;
    this.#phonePlace.on("message", ({ data }) => this.#phoneHeard.push(data));
    await this.#open(version, "same");
    await this.#page.until(`${SESSION} && place.debug.snapshot().session`);
    this.#identity = await this.#page.evaluate(IDENTITY);
    if (this.#hasState) {
      await this.#page.evaluate(ALL);
      await this.#phonePlace.send("all", "seen");
      await this.#phonePlace.state("prefs").set("theme", "dark");
      await this.#page.until(`heard.length && ${PREFS}.get("theme")`);
    }
  }

  async upgradeOffline() {
    await this.#page.until('place.debug.snapshot().status.state != "online"');
    if (this.#hasState) {
      await this.#expect(
        `${PREFS}.set("draft", 1).catch(() => {}), ${PREFS}.saved()`,
        true,
      );
      await this.#phonePlace.send("all", "missed");
    }
    await this.#page.evaluate(
      'place.send("all", 1).then(() => place.send("all", 2))',
    );
    if (this.#case.inWorker) {
      // No event tells a worker of its end.
      await this.#page.evaluate("baton.close()");
    }
    await this.#page.close();
    // Only a relay can tell that an unknown address leads to the same cluster.
    if (this.#case.list == "other") {
      return;
    }
    await this.#open(TODAY, this.#case.list);
    if (this.#hasState) {
      await this.#expect(ALL, { theme: "dark", draft: 1 });
    }
  }

  async catchUp() {
    if (this.#case.list == "other") {
      await this.#open(TODAY, "other");
    }
    await this.#page.until(ONLINE);
    await this.#expect(IDENTITY, this.#identity);
    await eventually("queued messages arrive", () =>
      this.#phoneHeard.includes(2),
    );
    if (this.#hasState) {
      await this.#page.until(`${PREFS}.get("draft") && ${PREFS}.get("theme")`);
      const prefs = this.#phonePlace.state("prefs");
      await eventually("the unsent write arrives", () => prefs.get("draft"));
      await this.#phonePlace.send("all", "last");
      await this.#page.until('heard.includes("last")');
      // The numbers come from the former tab, so this one may hear them.
      await this.#expect("heard.filter(isNaN)", ["missed", "last"]);
    }
    await this.#page.evaluate('place.send("all", 3)');
    await eventually("a new message arrives", () =>
      this.#phoneHeard.includes(3),
    );
    this.#app.same(`${this.name}: at the phone`, this.#phoneHeard, [1, 2, 3]);
    await this.#expect("errors", []);
  }

  async close() {
    await this.#phone?.close();
  }
}

export default {
  waits: true,
  long: true,
  title: "today's library uses all that earlier releases have stored",
  /** @param {import("../stage.mjs").Stage} stage */
  run: async (stage) => {
    const app = await startReleases(stage);
    const profiles = Object.keys(CASES).map(
      (name) => new Profile(stage, app, name),
    );
    try {
      await forAll(profiles, (one) => one.useRelease());
      await app.relay.restart(() =>
        forAll(profiles, (one) => one.upgradeOffline()),
      );
      await forAll(profiles, (one) => one.catchUp());
    } finally {
      await forAll(profiles, (one) => one.close());
    }
    return {};
  },
};
