/* The ordinary things that users and the app do. */
import type { Target } from "./api.js";
import type { Client } from "./client.js";
import type { LocalClient } from "./local-client.js";
import type { Page } from "./page.js";
import type { Random } from "./random.js";
import type { Role } from "./role.js";
import { REFUSED_KEY, VERSIONS_KEPT } from "./server/shared-data.js";
import type { Profile, World } from "./world.js";

const TABS_MAX = 4;
const KEYSTROKE_MS = 300;
const FRAME_MS = 7;
const BACKLOG_MAX = 800;
/* Stored messages leave one at a time, so more would outlast a run's last phases. */
const STORED_MAX = 40;

/** Where a step happens. */
export interface Place {
  world: World;
  random: Random;
  profile: Profile;
  /** One of the browser's running pages, if it has any. */
  page?: Page;
}
export type Action = (place: Place) => void;
type Use = (client: Client, random: Random) => void;

function write(client: Client, random: Random): void {
  const keys = [
    "title",
    `draft-${client.page.tab.browser.name}`,
    `item-${random.below(1000)}.`,
  ];
  for (let left = random.pick([1, 1, 1, 2, 4]); left > 0; left--) {
    client.write(
      random.chance(0.15) ? "update" : "set",
      random.chance(0.04) ? REFUSED_KEY : random.pick(keys),
    );
  }
  if (random.chance(0.7)) {
    client.saved();
  }
}

/** Saves a draft, and writes more a moment later. */
function edit(client: Client, random: Random): void {
  const { tab } = client.page;
  const draft = `draft-${tab.browser.name}`;
  client.write("set", draft);
  client.saved();
  tab.setTimer(
    () => client.open && write(client, random),
    random.scaled(1, 300),
  );
  if (random.chance(0.15)) {
    keepTyping(client, draft, 3 * VERSIONS_KEPT);
  }
}

/** Writes so often that the cluster forgets the ids of the first writes. */
function keepTyping(client: Client, key: string, left: number): void {
  client.page.tab.setTimer(() => {
    if (client.open && left) {
      client.write("set", key);
      keepTyping(client, key, left - 1);
    }
  }, KEYSTROKE_MS);
}

function send(client: Client, random: Random): void {
  const others = client.devices.filter(
    ({ device }) => device != client.handle.device,
  );
  const targets: Target[] = [
    "all",
    "all",
    ...others.slice(0, 1).map(({ device }) => ({ device })),
  ];
  if (client.inRoom) {
    targets.push({ user: "alice" }, { user: "bob" });
  }
  for (let left = random.pick([1, 1, 2, 5]); left > 0; left--) {
    client.send(random.pick(targets), true);
  }
}

function sendUnkept(client: Client, random: Random): void {
  client.send(
    random.pick(["all", "leader", client.inRoom ? "all" : "device"] as const),
    false,
  );
}

function useNow(page: Page, random: Random, use: Use): void {
  const clients = page.clients.filter(({ open }) => open);
  if (clients.length) {
    use(random.pick(clients), random);
  }
}

/** Perhaps writes or sends, in the page's current task. */
export function perhapsCall(page: Page, random: Random): void {
  if (random.chance(0.5)) {
    useNow(page, random, random.pick([write, write, send]));
  }
}

/** Replaces the page's last saved value, behind writes that keep storage busy. */
export async function writeLastEdit(page: Page): Promise<void> {
  const saved = page.world.history.writes.findLast(
    ({ client, savedAt }) =>
      client.page == page && client.open && savedAt < Infinity,
  );
  for (const key of saved ? ["scroll", "scroll", "scroll", saved.key] : []) {
    saved!.client.write("set", key);
    await Promise.resolve();
  }
}

/** Acts in a task of the page, if that is connected. */
export const inPage =
  (act: (page: Page, random: Random) => void): Action =>
  ({ page, random }) =>
    page?.tab.post(() => page.clients[0]?.open && act(page, random));

const withClient = (use: Use): Action =>
  inPage((page, random) => useNow(page, random, use));

export const open: Action = ({ world, profile, random }) => {
  if (world.pagesOf(profile).length < TABS_MAX) {
    world.open(profile, random);
  }
};

/** Each action with its weight. */
export const ACTIONS: Record<string, [number, Action]> = {
  open: [1, open],
  write: [4, withClient(write)],
  edit: [2, withClient(edit)],
  send: [6, withClient(send)],
  "send-unkept": [2, withClient(sendUnkept)],
  request: [1, withClient((client) => client.request())],
  activity: [2, withClient((client) => client.setActivity())],
  join: [1, inPage((page) => page.world.hasRoom && page.join())],
  upgrade: [
    1,
    ({ world, profile, random }) =>
      profile.releasedShare && world.upgrade(profile, random),
  ],
};

function writeMany(client: Client, random: Random): void {
  for (let left = random.pick([40, 40, 150]); left > 0; left--) {
    client.write(random.chance(0.1) ? "update" : "set", `cell-${left}.`);
  }
  client.saved();
}

/** Some calls share a task, and the others find the earlier ones in storage. */
function keepAppending(client: Client, random: Random, left: number): void {
  if (!client.open || !left) {
    return;
  }
  for (let n = random.pick([1, 1, 3]); n > 0; n--) {
    client.append(random.chance(0.05));
  }
  if (random.chance(0.3)) {
    client.saved();
  }
  client.page.tab.setTimer(
    () => keepAppending(client, random, left - 1),
    random.scaled(1, 100),
  );
}

const contend: Action = ({ world, random }) => {
  for (const client of world.liveClients()) {
    if (random.chance(0.7)) {
      client.page.tab.post(() => keepAppending(client, random, 3));
    }
  }
};

function moveCursors(client: Client, random: Random, left: number): void {
  if (client.open && left) {
    client.sendLatest("mouse");
    client.sendLatest(random.pick(["pen", "finger"]));
    client.page.tab.setTimer(
      () => moveCursors(client, random, left - 1),
      FRAME_MS,
    );
  }
}

/** Stays below the library's limit of waiting calls. */
const sendMany = (count: number, kept: boolean) =>
  withClient((client, random) => {
    const { page } = client;
    const waiting = page.world.history.calls.filter(
      (call) => call.page == page && call.outcome == "pending",
    );
    const most = page.profile.queue == "indexeddb" ? STORED_MAX : BACKLOG_MAX;
    for (let n = 0; n < count && waiting.length + n < most; n++) {
      client.send("all", kept);
    }
    moveCursors(client, random, random.below(4));
  });

/** A run with bursts draws these, too. */
export const BURST_ACTIONS: typeof ACTIONS = {
  "write-many": [2, withClient(writeMany)],
  contend: [8, contend],
  cursors: [
    6,
    withClient((client, random) =>
      moveCursors(client, random, random.pick([2, 20, 150])),
    ),
  ],
  "send-many": [1, sendMany(120, true)],
  "send-many-unkept": [1, sendMany(600, false)],
};

const withRole =
  (use: (role: Role, random: Random) => void): Action =>
  ({ world, page, random }) =>
    page?.tab.post(() => {
      const roles = world.history.roles.filter(
        ({ client }) => client.page == page && client.open,
      );
      if (roles.length) {
        use(random.pick(roles), random);
      }
    });

/** Most of the browser's clients without a URL act at once. */
const withLocalClients =
  (use: (client: LocalClient, random: Random) => void): Action =>
  ({ world, profile, random }) => {
    for (const { tab, local } of world.pagesOf(profile)) {
      if (local && random.chance(0.7)) {
        tab.post(() => local.open && use(local, random));
      }
    }
  };

/** A run with roles draws these, too. */
export const ROLE_ACTIONS: typeof ACTIONS = {
  open: [5, open],
  "ask-role": [
    12,
    withRole((role, random) => role.ask(random.pick(role.targets()))),
  ],
  "resign-role": [3, withRole((role) => role.resign())],
  "toggle-role": [
    4,
    withRole((role) => (role.contends ? role.stop() : role.contend())),
  ],
  "local-claim": [4, withLocalClients((client) => client.claim())],
  "local-write": [
    4,
    withLocalClients((client, random) =>
      random.chance(0.5) ? client.set() : client.count(),
    ),
  ],
  "local-close": [1, ({ page }) => page?.tab.post(() => page.local?.close())],
};
