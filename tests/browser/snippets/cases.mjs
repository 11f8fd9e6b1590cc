// A test for each of the manual's snippets for pages, by the names of find.mjs.
// around.js has the variables that the code here can use.
import { BOB_JOINS, REFERENCE_CASES } from "./reference-cases.mjs";

/**
 * @typedef {object} Case
 * @property {string} [before] runs before the snippet
 * @property {string} [after] runs after it, with its variables
 * @property {string} [render] for React: an element, which can use `baton`
 * @property {string} holds must then become true, with its variables
 */

/**
 * The snippets that need more than a page, and the files that run them. A key
 * without a heading means that the file runs every snippet of that document.
 */
export const ELSEWHERE = {
  "docs/build/tutorial.md": "tests/apps/tutorial.mjs",
  "docs/build/tokens.md: An app with both users and jobs":
    "tests/cluster/sdk_testing_test.py",
  "docs/build/web.md: Your first leading tab": "tests/apps/frameworks.mjs",
  "docs/build/web.md: Sync in one tab, show in all":
    "tests/apps/frameworks.mjs",
  "docs/build/ring.md: Ring and answer":
    "tests/browser/scenarios/17d-ring-manual.mjs",
  "docs/build/encryption.md: Encrypt in the browser":
    "tests/browser/scenarios/17e-encryption-manual.mjs",
  "docs/build/frameworks.md: Vue": "tests/apps/frameworks.mjs",
  "docs/build/frameworks.md: Vue (2)": "tests/apps/frameworks.mjs",
  "docs/build/frameworks.md: Svelte": "tests/apps/frameworks.mjs",
  "docs/build/first-login.md: Keep a guest's state at the first login":
    "tests/apps/first-login.mjs",
  "docs/build/first-login.md: Keep a guest's state at the first login (2)":
    "tests/apps/first-login.mjs",
  "docs/build/extensions.md: Elect the service worker":
    "tests/apps/extension.mjs",
  "docs/build/token-refresh.md: Refresh the token in one tab":
    "tests/apps/token-refresh.mjs",
  "docs/build/rxdb.md: Replicate RxDB in one tab": "tests/apps/rxdb.mjs",
  "docs/build/sqlite.md: Own SQLite in one tab": "tests/apps/sqlite.mjs",
  "docs/build/sqlite.md: Own SQLite in one tab (2)": "tests/apps/sqlite.mjs",
  "docs/build/web.md: Across devices": "tests/browser/scenarios/17-readme.mjs",
  "docs/build/rooms.md: A room for several users":
    "tests/browser/scenarios/27c-rooms-manual.mjs",
  "docs/build/socket-io.md: A chat with one ringing tab":
    "examples/chat/test.mjs",
};

export const SECOND_TAB = `globalThis.second = await connect();
  second.on("message", ({ data }) => (globalThis.heard = data));`;
const PHONE_TYPES = `phone.devices.some(({ activity }) => activity == "typing")`;

/** @type {Record<string, Case>} */
export const CASES = {
  ...REFERENCE_CASES,
  "README.md: Elect a leader tab": {
    before: SECOND_TAB,
    holds: `!calls.sync[0].signal.aborted && heard.open == 42 &&
      second.state("prefs").get("theme") == "dark"`,
  },
  "web/README.md: Elect a tab in one browser": {
    holds: `calls.sync[0].right() > 0`,
  },
  "web/README.md: Elect a tab across devices": {
    before: `const { fetch } = globalThis;
      globalThis.fetch = (...all) => all[0] == "/sync" ? sync(all[1]) : fetch(...all);`,
    holds: `calls.sync[0].headers["X-Fence"] > 0`,
  },
  "docs/build/backend.md: Hear from pages": {
    holds: `['"kind":"buy"', '"item":7', '"role":"sync"'].every((part) => String(calls.log).includes(part))`,
  },
  "docs/build/rooms.md: In a room": {
    before: BOB_JOINS,
    holds: `bob.heard.some(({ moved }) => moved == 3) && bob.heard.some(({ x }) => x == 10) &&
      bob.state("aura").get("colour") == "red"`,
  },
  "docs/build/rooms.md: Permissions": {
    after: `await backend("remove", { room: "board-7", user: "alice" });`,
    holds: `calls.alert[0].length > 0`,
  },
  "docs/build/state.md: Shared state": {
    holds: `document.body.className == "dark" && phone.state("prefs").get("visits") == 1`,
  },
  "docs/build/state.md: Reading and writing": {
    holds: `phone.state("call").get("ringing") && phone.state("sync").get("cursor") == 42`,
  },
  "docs/build/state.md: Conflicts": {
    after: `const theirs = phone.state("prefs");
      await Promise.all([prefs.ready, theirs.ready]);
      await phone.late(() => theirs.set("theme", "light"), () => prefs.set("theme", "dark"));`,
    holds: `/theme to light. Keep dark/.test(calls.confirm) && theirs.get("theme") == "dark"`,
  },
  "docs/build/web.md: Using several roles": {
    before: `globalThis.search = (text) => [text];`,
    holds: `calls.sync[0].epoch >= 1 && rows[0] == "unread"`,
  },
  "docs/build/ring.md: Messages": {
    after: `await phone.send("all", "hi");`,
    holds: `calls.log.includes("New mail") && calls.log.includes("phone says hi") &&
      phone.heard[0].open == 42 && phone.heard[1] == "ring"`,
  },
  "docs/build/ring.md: Requests and replies": {
    before: `phone.respond((data) => data + " back");
      await new Promise((leads) => phone.lead("ring", leads));`,
    after: `const mine = await phone.request({ device: baton.device, tab: baton.tab }, "hi");`,
    holds: `answer == "hello back" && mine == "phone said hi"`,
  },
  "docs/build/ring.md: Presence and status": {
    after: `phone.lead("user", () => {});`,
    holds: `calls.log.includes("online") && /user phone\\S+ false/.test(calls.log) && ${PHONE_TYPES}`,
  },
  "docs/build/web.md: Logout": {
    holds: `dropped === false && baton.debug.snapshot().status.state == "closed"`,
  },
  "docs/build/frameworks.md: React": {
    before: SECOND_TAB,
    render: "<App />",
    after: `await until(() => text() == "light (leading)");
      document.querySelector("button").click();`,
    holds: `calls.sync && text() == "dark (leading)" && second.state("prefs").get("theme") == "dark"`,
  },
  "docs/build/tokens.md: Add a token endpoint": {
    after: `await baton.send("all", "signed in");`,
    holds: `phone.heard[0] == "signed in"`,
  },
  "docs/operate/relays.md: Start a relay": {
    holds: `/this tab leads, under epoch [1-9]/.test(calls.log)`,
  },
};
