// A test for each of the manual's snippets for pages, by the names of find.mjs.
// around.js has the variables that the code here can use.

/**
 * @typedef {object} Case
 * @property {string} [before] runs before the snippet
 * @property {string} [after] runs after it, with its variables
 * @property {string} [render] for React: an element, which can use `baton`
 * @property {string} holds must then become true, with its variables
 */

/** The snippets that need more than a page, and the files that run them. */
export const ELSEWHERE = {
  "docs/build/tokens.md: An app with both users and jobs":
    "tests/cluster/sdk_testing_test.py",
  "docs/build/web.md: Your first leading tab": "tests/apps/frameworks.mjs",
  "docs/build/web.md: Sync in one tab, show in all":
    "tests/apps/frameworks.mjs",
  "docs/build/ring.md: Ring and answer":
    "tests/browser/scenarios/17d-ring-manual.mjs",
  "docs/build/encryption.md: The page":
    "tests/browser/scenarios/17e-encryption-manual.mjs",
  "docs/build/frameworks.md: Vue": "tests/apps/frameworks.mjs",
  "docs/build/frameworks.md: Vue (2)": "tests/apps/frameworks.mjs",
  "docs/build/frameworks.md: Svelte": "tests/apps/frameworks.mjs",
  "docs/build/first-login.md: Keep a guest's state at the first login":
    "tests/apps/first-login.mjs",
  "docs/build/first-login.md: Keep a guest's state at the first login (2)":
    "tests/apps/first-login.mjs",
  "docs/build/extensions.md: A browser extension": "tests/apps/extension.mjs",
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

const BOB_JOINS = `globalThis.bob = await listen(await (await device("bob", "bob")).join("board-7"));`;
export const SECOND_TAB = `globalThis.second = await connect();
  second.on("message", ({ data }) => (globalThis.heard = data));`;
const PHONE_TYPES = `phone.devices.some(({ activity }) => activity == "typing")`;

/** @type {Record<string, Case>} */
export const CASES = {
  "README.md: Elect a leader tab": {
    before: SECOND_TAB,
    holds: `!calls.sync[0].signal.aborted && heard.open == 42 &&
      second.state("prefs").get("theme") == "dark"`,
  },
  "web/README.md: @baton/client": {
    holds: `calls.sync[0].right() > 0`,
  },
  "web/README.md: @baton/client (2)": {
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
  "docs/build/rooms.md: Rights": {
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
  "docs/build/web.md: Leading": {
    before: `globalThis.search = (text) => [text];`,
    holds: `calls.sync[0].epoch >= 1 && rows[0] == "unread"`,
  },
  "docs/build/ring.md: Messages": {
    after: `await phone.send("all", "hi");`,
    holds: `calls.log.includes("New mail") && calls.log.includes("phone says hi") &&
      phone.heard[0].open == 42 && phone.heard[1] == "ring"`,
  },
  "docs/build/ring.md: Messages (2)": {
    before: `phone.respond((data) => data + " back");
      await new Promise((leads) => phone.lead("ring", leads));`,
    after: `const mine = await phone.request({ device: baton.device, tab: baton.tab }, "hi");`,
    holds: `answer == "hello back" && mine == "phone said hi"`,
  },
  "docs/build/ring.md: Presence and status": {
    after: `phone.lead("user", () => {});`,
    holds: `calls.log.includes("online") && /user phone\\S+ false/.test(calls.log) && ${PHONE_TYPES}`,
  },
  "docs/build/web.md: Signing out": {
    holds: `dropped === false && baton.debug.snapshot().status.state == "closed"`,
  },
  "docs/build/frameworks.md: React": {
    before: SECOND_TAB,
    render: "<App />",
    after: `await until(() => text() == "light (leading)");
      document.querySelector("button").click();`,
    holds: `calls.sync && text() == "dark (leading)" && second.state("prefs").get("theme") == "dark"`,
  },
  "docs/operate/relays.md: Start a relay": {
    holds: `/this tab leads, under epoch [1-9]/.test(calls.log)`,
  },
  "docs/reference/device-keys.md: Trusted devices": {
    after: `await baton.send("all", "proven");`,
    holds: `phone.heard[0] == "proven"`,
  },
  "docs/reference/encryption.md: Encryption from end to end": {
    after: `const tablet = await device("tablet", "alice", { encrypt: key });
      const { value } = await backend("state", { op: "get", user: "alice", key: "notes/door" });`,
    holds: `tablet.state("notes").get("door") == "4711" && value != "4711"`,
  },
  "docs/reference/encryption.md: Keys": {
    before: `globalThis.boardKey = new Uint8Array(32).fill(7);`,
    after: `await room.state("notes").set("door", "4711");
      const theirs = await phone.join("board-7", { encrypt: boardKey });`,
    holds: `theirs.state("notes").get("door") == "4711"`,
  },
  "docs/reference/encryption.md: Changing the key": {
    before: `const [old, next] = [1, 2].map((n) => new Uint8Array(32).fill(n));
      await (await device("old", "alice", { encrypt: old })).state("notes").set("door", 1);
      globalThis.baton = await device("next", "alice", { encrypt: [next, old] });`,
    holds: `written.join() == "door" && left.length == 0`,
  },
  "docs/reference/room-api.md: React": {
    before: `${BOB_JOINS}
      await bob.state("aura").set("colour", "red");
      globalThis.Canvas = ({ members, leads, colour }) => [members.length, leads, colour].join();`,
    render: `<Board baton={baton} name="board-7" />`,
    after: `await until(() => text() == "2,true,red");
      await bob.send("all", "hi");`,
    holds: `calls.save && calls.toast[0] == "bob: hi"`,
  },
  "docs/reference/state-api.md: Conflicts": {
    before: `globalThis.baton = await device("laptop");`,
    after: `await tags.ready;
      await baton.late(() => tags.set("all", ["a"]), () => phone.state("tags").set("all", ["b"]));`,
    holds: `phone.state("tags").get("all").join() == "a,b"`,
  },
  "docs/reference/web-api.md: Leading": {
    before: `globalThis.loadCache = async () => "cache";`,
    holds: `calls.sync[0] == "cache"`,
  },
  "docs/reference/web-api.md: Leading (2)": {
    holds: `Number.isInteger(calls.sync[0].slot)`,
  },
  "docs/reference/web-api.md: Only the newest": {
    holds: `phone.heard[0].y == 20`,
  },
  "docs/reference/web-api.md: Claims": {
    after: `globalThis.wins = await phone.claim("mail:42");`,
    holds: `wins === false`,
  },
  "docs/reference/web-api.md: Networks": {
    before: `globalThis.previews = {};`,
    holds: `typeof previews.enabled == "boolean"`,
  },
  "docs/reference/web-api.md: React": {
    render: `<Devices baton={baton} />`,
    after: `await until(() => text().includes("phone is "));
      await phone.send("all", "hi");`,
    holds: `calls.toast[0] == "phone: hi"`,
  },
  "docs/reference/web-api.md: Looking inside": {
    after: `phone.lead("ring", () => {});
      baton.lead("database", () => {}, { per: "device" });
      panel.shadowRoot.querySelector("summary").click();`,
    holds: `/database · per device♛ this tablocal epoch.*ringphone.*Devices.*phone/.test(panel.shadowRoot.textContent)`,
  },
};
