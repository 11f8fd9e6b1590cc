// A site with the real builds of earlier releases in /VERSION/, and today's in
// /baton/. upgrade() replaces the former by today's, as a relay's upgrade does.
import { readdirSync, readFileSync } from "node:fs";

import { libraries } from "../../web/released/archive.mjs";
import { Page } from "./driver.mjs";
import { startRooms } from "./rooms.mjs";

export const TODAY = "baton";
export const SESSION = "baton.debug.snapshot().session";
export const PREFS = 'baton.state("prefs")';

/* Defines load(folder) and start(urls, user, options), in a page or a worker. */
const APP = `
Object.assign(globalThis, { heard: [], errors: [] });
const failed = (error) => errors.push(String(error));
addEventListener("error", ({ message }) => failed(message));
addEventListener("unhandledrejection", ({ reason }) => failed(reason));
let library;
globalThis.load = async (folder) => void (library = await import("/" + folder + "/client.js"));
globalThis.start = async (urls, user, options) => {
  const token = async ({ jkt = "" } = {}) => {
    globalThis.jkt = jkt;
    return (await fetch("/token?" + new URLSearchParams({ user, jkt }))).text();
  };
  if (options.encrypt) options.encrypt = Uint8Array.from(options.encrypt);
  globalThis.baton = await library.connect(urls, { token, ...options });
  baton.on("error", failed);
};
globalThis.listen = (where = baton) => {
  where.on("message", ({ data }) => heard.push(data));
  where.on("gap", () => heard.push("gap"));
};`;

const WORKER = `${APP}
onmessage = ({ data, ports: [port] }) => (async () => (0, eval)(data))().then(
  (value) => port.postMessage({ value }),
  (error) => port.postMessage({ error }),
);`;

/** A dedicated worker of a page, which has no localStorage. */
class WorkerPage extends Page {
  #page;

  /** @param {Page} page */
  constructor(page) {
    super();
    this.#page = page;
  }

  /** @param {string} expression */
  evaluate(expression) {
    return this.#page.evaluate(`new Promise((done, fail) => {
      const { port1, port2 } = new MessageChannel();
      port1.onmessage = ({ data }) => (data.error ? fail(data.error) : done(data.value));
      globalThis.worker ??= new Worker("/worker.js", { type: "module" });
      worker.postMessage(${JSON.stringify(expression)}, [port2]);
    })`);
  }

  close() {
    return this.#page.close();
  }
}

/** @param {import("./stage.mjs").Stage} stage */
export async function startReleases(stage) {
  let upgraded = false;
  const files = {
    "/page.html": `<!doctype html><body><script type="module">${APP}</script>`,
    "/worker.js": WORKER,
    "/token": (query) => {
      const jkt = query.get("jkt");
      return app.tokenOf(query.get("user"), undefined, jkt && { cnf: { jkt } });
    },
  };
  for (const [version, old] of Object.entries(libraries())) {
    for (const name of [...Object.keys(old), ...readdirSync("build/web")]) {
      files[`/${version}/${name}`] = () =>
        upgraded ? readFileSync(`build/web/${name}`) : old[name];
    }
  }
  const app = await startRooms(stage, files);
  return {
    ...app,
    upgrade: () => void (upgraded = true),
    /**
     * Opens a page that has imported client.js.
     * @param {string} folder a version, or TODAY
     * @param {{context?: string, inWorker?: boolean}} how
     */
    async load(folder, { context, inWorker } = {}) {
      const tab = await stage.browser.open(`${app.origin}/page.html`, {
        context,
      });
      await tab.until("globalThis.load");
      const page = inWorker ? new WorkerPage(tab) : tab;
      await page.evaluate(`load("${folder}")`);
      return page;
    },
    /**
     * Returns the expression that connects a page.
     * @type {(user: string, options?: object, urls?: string[]) => string}
     */
    start: (user, options = {}, urls = [app.relay.url]) =>
      `start(...${JSON.stringify([urls, user, options])})`,
  };
}

/**
 * Runs `act` for all cases at once. A failure names its case.
 * @template {{name: string}} Case
 * @param {Case[]} cases
 * @param {(one: Case) => Promise<unknown>} act
 */
export async function forAll(cases, act) {
  const results = await Promise.allSettled(cases.map(act));
  const failures = results.flatMap(({ reason }, at) =>
    reason ? `${cases[at].name}: ${reason.message}` : [],
  );
  if (failures.length > 0) {
    throw new Error(failures.join("\n"));
  }
}
