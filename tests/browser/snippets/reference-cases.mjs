// The tests for the snippets in docs/reference/. cases.mjs describes a case, and
// around.js has the variables that the code here can use.

/** @typedef {Record<string, import("./cases.mjs").Case>} Cases by heading */

export const BOB_JOINS = `globalThis.bob = await listen(await (await device("bob", "bob")).join("board-7"));`;
const BOTH_JOIN = `${BOB_JOINS}
  globalThis.room = await baton.join("board-7");
  await until(() => room.debug.snapshot().session);`;
const SETS_THEME = `await phone.state("prefs").set("theme", "dark");`;
const PHONE_SEES_IT_GO = `await until(() => phone.devices.some(({ device, tabs }) => device == baton.device && !tabs) ||
  phone.devices.every(({ device }) => device != baton.device));`;
const PHONE_SEES_IT = `await until(() => phone.devices.some(({ device, tabs }) => device == baton.device && tabs));`;

/** @type {Cases} */
const BROWSER_API = {
  "Browser API": {
    holds: `calls.sync[0].fence >= 1 && phone.heard[0].open == 42`,
  },
  "connect()": {
    holds: `baton.debug.snapshot().status.user.endsWith("/alice")`,
  },
  "close()": {
    before: PHONE_SEES_IT,
    after: `${PHONE_SEES_IT_GO}
      const refusal = await baton.send("all", 1).catch((error) => error);`,
    holds: `refusal.status == "UNAVAILABLE"`,
  },
  "signOut()": {
    holds: `dropped === false && writes + messages == 0 && baton.debug.snapshot().status.state == "closed"`,
  },
  "lead()": {
    after: `await until(() => calls.sync[0].fence >= 1 && !calls.sync[0].signal.aborted);
      withdraw();`,
    holds: `calls.sync[0].signal.aborted`,
  },
  "The term object": {
    after: `await until(() => calls.notify);
      phone.lead("digest", (term) => sync(term.state));
      await baton.resign("digest");`,
    holds: `calls.sync[0] == 1`,
  },
  "Per-device roles": {
    before: `globalThis.search = (text) => [text];`,
    holds: `rows[0] == "unread"`,
  },
  "Warm standby": {
    before: `globalThis.loadCache = async () => "cache";`,
    holds: `calls.sync[0] == "cache"`,
  },
  "Limiting concurrency": {
    holds: `Number.isInteger(calls.sync[0].slot)`,
  },
  "resign()": {
    before: `await new Promise((leads) => baton.lead("player", leads));
      phone.lead("player", sync);
      await until(() => phone.debug.snapshot().roles.player == "backup");`,
    holds: `calls.sync[0].right() > 0`,
  },
  "claim()": {
    after: `const wins = await phone.claim("mail:42");`,
    holds: `calls.log[0] == "New mail" && wins === false`,
  },
  "send()": {
    after: `await phone.send("all", "hi");`,
    holds: `calls.log.includes("phone says hi") && phone.heard[0].open == 42 && phone.heard[1] == "ring"`,
  },
  "Sending only the latest value": {
    holds: `phone.heard[0].y == 20`,
  },
  "request()": {
    before: `await new Promise((leads) => phone.lead("player", (term) => leads(term.respond((data) => data + "d"))));`,
    holds: `answer == "paused"`,
  },
  "respond()": {
    after: `const answer = await phone.request({ device: baton.device, tab: baton.tab }, "hi");`,
    holds: `answer == "phone said hi"`,
  },
  "on()": {
    after: `phone.lead("ring", () => {});`,
    holds: `calls.log.includes("online") && calls.log.includes("2 devices") && /ring is led by phone/.test(calls.log)`,
  },
  "update()": {
    holds: `phone.devices.some(({ activity }) => activity == "typing")`,
  },
  "Slow networks": {
    before: `globalThis.previews = {};`,
    holds: `typeof previews.enabled == "boolean"`,
  },
  Stores: {
    after: `await until(() => document.title == "Standing by");
      baton.lead("sync", () => {});`,
    holds: `document.title == "Syncing"`,
  },
  "useBaton()": {
    render: `<Connection userId="alice" />`,
    holds: `text() == "online"`,
  },
  "useLeader()": {
    render: `<SyncBadge baton={baton} />`,
    holds: `calls.sync && text() == "Syncing in this tab"`,
  },
  "useSharedState()": {
    render: `<Likes baton={baton} />`,
    after: `await until(() => text() == "0");
      document.querySelector("button").click();`,
    holds: `text() == "1" && phone.state("post").get("likes") == 1`,
  },
  "usePresence()": {
    render: `<Devices baton={baton} />`,
    holds: `text().includes("phone is ")`,
  },
  "useMessages()": {
    render: `<Toasts baton={baton} />`,
    after: `await until(() => phone.devices.length == 2);
      await phone.send("all", "hi");`,
    holds: `calls.toast[0] == "phone: hi"`,
  },
  "useLeader() for Vue": {
    holds: `calls.sync && text() == "Syncing in this tab"`,
  },
  "useStore()": {
    after: `await until(() => text() == "Theme: light");
      ${SETS_THEME}`,
    holds: `text() == "Theme: dark"`,
  },
  Errors: {
    holds: `calls.log[0] == "Nothing is playing"`,
  },
  "debug.snapshot()": {
    holds: `status.state == "online" && leaders.length > 0 && messages.sent === 0`,
  },
  "debug.ping()": {
    holds: `/^Round trip: [0-9.]+ ms$/.test(calls.log)`,
  },
  "Debug panel": {
    after: `phone.lead("ring", () => {});
      baton.lead("database", () => {}, { per: "device" });
      panel.shadowRoot.querySelector("summary").click();`,
    holds: `/database · per device♛ this tablocal epoch.*ringphone.*Devices.*phone/.test(panel.shadowRoot.textContent)`,
  },
};

/** @type {Cases} */
const STATE_API = {
  "Shared state API": {
    holds: `calls.log.includes("The theme is dark") && phone.state("prefs").get("theme") == "dark"`,
  },
  "state()": {
    before: SETS_THEME,
    holds: `prefs.all().theme == "dark"`,
  },
  "get() and all()": {
    before: SETS_THEME,
    holds: `calls.log[0] == "dark theme"`,
  },
  "subscribe()": {
    after: SETS_THEME,
    holds: `calls.log.includes("theme is now dark")`,
  },
  "on()": {
    after: `await baton.state("prefs").ready;
      await baton.state("prefs").set("theme", "dark");`,
    holds: `calls.log.includes("Saving... live") && calls.log.at(-1) == "Saved live"`,
  },
  "set()": {
    after: `const [version] = await phone.state("call").history("ringing");`,
    holds: `version.value === true && version.expires > version.time`,
  },
  "delete()": {
    before: `await baton.state("call").set("ringing", true);
      await until(() => phone.state("call").get("ringing"));`,
    holds: `phone.state("call").get("ringing") === undefined`,
  },
  "update()": {
    before: `await phone.state("stats").set("visits", 4);`,
    holds: `visits == 5 && phone.state("stats").get("visits") == 5`,
  },
  "history()": {
    before: SETS_THEME,
    holds: `/^[0-9]+ dark phone$/.test(calls.log)`,
  },
  "restore()": {
    before: `await phone.state("prefs").set("theme", "light");
      ${SETS_THEME}`,
    holds: `phone.state("prefs").get("theme") == "light"`,
  },
  Conflicts: {
    after: `const [mine, theirs] = [baton.state("prefs"), phone.state("prefs")];
      await Promise.all([mine.ready, theirs.ready]);
      await phone.late(() => theirs.set("theme", "light"), () => mine.set("theme", "dark"));`,
    holds: `calls.log[0] == "phone changed theme from dark to light"`,
  },
  "Merging conflicting writes": {
    before: `globalThis.baton = await device("laptop");`,
    after: `await tags.ready;
      await baton.late(() => tags.set("all", ["a"]), () => phone.state("tags").set("all", ["b"]));`,
    holds: `phone.state("tags").get("all").join() == "a,b"`,
  },
  "saved()": {
    holds: `calls.log[0] == "You can close this tab" && phone.state("drafts").get("reply")`,
  },
};

/** @type {Cases} */
const ROOM_API = {
  "Room API": {
    before: BOB_JOINS,
    after: `await bob.send("all", "hi");`,
    holds: `bob.heard[0] == "hello" && calls.log.includes("bob says hi")`,
  },
  "join()": {
    holds: `calls.log[0] == "Joined board-7 as alice"`,
  },
  "leave()": {
    before: `${BOTH_JOIN}
      bob.on("presence", ({ members }) => (bob.members = members));
      await until(() => bob.members.length == 2);`,
    holds: `bob.members.length == 1`,
  },
  "lead()": {
    before: BOTH_JOIN,
    holds: `calls.save[0].fence >= 1`,
  },
  "resign()": {
    before: `${BOTH_JOIN}
      await new Promise((leads) => room.lead("autosave", leads));
      bob.lead("autosave", save);`,
    holds: `calls.save[0].right() > 0`,
  },
  "send()": {
    before: BOTH_JOIN,
    holds: `bob.heard.includes("Your turn") && bob.heard.some(({ y }) => y == 20)`,
  },
  "request() and respond()": {
    before: `${BOTH_JOIN}
      bob.lead("host", (term) => term.respond(() => "yes"));`,
    after: `const greeting = await bob.request({ device: room.device }, "hi");`,
    holds: `answer == "yes" && greeting == "Hello, bob"`,
  },
  "on()": {
    before: BOTH_JOIN,
    holds: `calls.log.includes("alice, bob")`,
  },
  "update()": {
    before: `${BOTH_JOIN}
      bob.on("presence", ({ members }) => (bob.members = members));`,
    holds: `bob.members[0].devices[0].activity == "drawing"`,
  },
  "state()": {
    before: BOTH_JOIN,
    holds: `bob.state("board").get("title") == "Roadmap"`,
  },
  "useRoom()": {
    before: `${BOB_JOINS}
      await bob.state("aura").set("colour", "red");
      globalThis.Canvas = ({ members, leads, colour }) => [members.length, leads, colour].join();`,
    render: `<Board baton={baton} name="board-7" />`,
    after: `await until(() => text() == "2,true,red");
      await bob.send("all", "hi");`,
    holds: `calls.save && calls.toast[0] == "bob: hi"`,
  },
};

/** @type {Cases} */
const ENCRYPTION = {
  "End-to-end encryption reference": {
    after: `const tablet = await device("tablet", "alice", { encrypt: key });
      const { value } = await backend("state", { op: "get", user: "alice", key: "notes/door" });`,
    holds: `tablet.state("notes").get("door") == "4711" && value != "4711"`,
  },
  Rooms: {
    before: `globalThis.boardKey = new Uint8Array(32).fill(7);`,
    after: `await room.state("notes").set("door", "4711");
      const theirs = await phone.join("board-7", { encrypt: boardKey });`,
    holds: `theirs.state("notes").get("door") == "4711"`,
  },
  "reencrypt()": {
    before: `const [old, next] = [1, 2].map((n) => new Uint8Array(32).fill(n));
      await (await device("old", "alice", { encrypt: old })).state("notes").set("door", 1);
      globalThis.baton = await device("next", "alice", { encrypt: [next, old] });`,
    holds: `written.join() == "door" && left.length == 0`,
  },
};

/** @type {Cases} */
const DEVICE_KEYS = {
  "Device keys": {
    after: `await baton.send("all", "proven");`,
    holds: `phone.heard[0] == "proven"`,
  },
  "Limiting offline access": {
    after: SETS_THEME,
    holds: `baton.state("prefs").get("theme") == "dark"`,
  },
};

/** @type {Cases} by the names of find.mjs */
export const REFERENCE_CASES = Object.fromEntries(
  Object.entries({
    "web-api.md": BROWSER_API,
    "state-api.md": STATE_API,
    "room-api.md": ROOM_API,
    "encryption.md": ENCRYPTION,
    "device-keys.md": DEVICE_KEYS,
  }).flatMap(([page, cases]) =>
    Object.entries(cases).map(([heading, test]) => [
      `docs/reference/${page}: ${heading}`,
      test,
    ]),
  ),
);
