// A page with nothing but the library, for scenarios that call its API.
import { isDeepStrictEqual } from "node:util";

const PAGE = `<!doctype html><script type="module">
import { connect } from "/baton/client.js";
const { relay, user, ...options } = JSON.parse(decodeURIComponent(location.search.slice(1)));
const token = async () => (await fetch("/server/token?user=" + user)).text();
const baton = await connect(relay, { token, ...options });
globalThis.heard = [];
globalThis.errors = [];
baton.on("message", ({ data }) => heard.push(data));
baton.on("gap", () => heard.push("gap"));
baton.on("error", (error) => errors.push(String(error)));
globalThis.baton = baton;
</script>`;

export const ONLINE = 'baton.debug.snapshot().status.state == "online"';

/**
 * In a page: the names of its databases. WebKit also lists one that was only
 * looked for, with version 0.
 */
export const BASES = `indexedDB.databases().then((bases) =>
  bases.filter(({ version }) => version).map(({ name }) => name))`;

/** In a page: all that the origin has stored, as one text. */
export const STORED = `(async () => {
  const all = [{ ...localStorage }, { ...sessionStorage }];
  const result = (request) => new Promise((done, fail) => {
    request.onsuccess = () => done(request.result);
    request.onerror = () => fail(request.error);
  });
  for (const { name } of await indexedDB.databases()) {
    all.push(name);
    // If it has just been deleted, opening must not create it again.
    const opening = indexedDB.open(name);
    opening.onupgradeneeded = () => opening.transaction.abort();
    const base = await result(opening).catch((error) => {
      if (error.name != "AbortError") throw error;
    });
    for (const store of base?.objectStoreNames ?? []) {
      all.push(await result(base.transaction(store).objectStore(store).getAll()));
    }
    base?.close();
  }
  return JSON.stringify(all);
})()`;

/** In a page: the keys in the library's database, which must exist. */
export const KEYS = `new Promise((done) => {
  indexedDB.open("baton-store").onsuccess = ({ target: { result: base } }) => {
    const keys = base.transaction("records").objectStore("records").getAllKeys();
    keys.onsuccess = () => done(keys.result);
    base.close();
  };
})`;

/** In a page: creates a database. The code in `fill` gets it as `base`. */
export const createBase = (name, fill = "") => `new Promise((done) => {
  const opening = indexedDB.open(${JSON.stringify(name)});
  opening.onupgradeneeded = ({ target: { result: base } }) => { ${fill} };
  opening.onsuccess = () => done(opening.result.close());
})`;

/**
 * Starts a site with its own relay. `open` gets options of connect(), and
 * what to wait for. `same` notes a violation unless two values are equal.
 */
export async function startApp(stage, files = {}) {
  const site = await stage.site({ files: { "/app.html": PAGE, ...files } });
  const open = async (
    options,
    ready = "globalThis.baton?.debug.snapshot().session",
  ) => {
    const all = { relay: site.relay.url, user: stage.user, ...options };
    const query = encodeURIComponent(JSON.stringify(all));
    const page = await stage.browser.open(`${site.origin}/app.html?${query}`);
    await page.until(ready);
    return page;
  };
  const same = (what, got, wanted) =>
    stage.expect(
      isDeepStrictEqual(got, wanted),
      `${what}: ${JSON.stringify(got)} isn't ${JSON.stringify(wanted)}`,
    );
  const client = (device, options) =>
    stage.lab.client({
      user: stage.user,
      device,
      route: () => stage.lab.relayUrl("r2"),
      ...options,
    });
  return { site, origin: site.origin, relay: site.relay, open, same, client };
}
