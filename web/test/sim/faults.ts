/* Everything that may disturb the library, by the names that options use. */
import {
  inPage,
  perhapsCall,
  writeLastEdit,
  type Action,
  type Place,
} from "./actions.js";
import { seconds } from "./history.js";
import { ROOM_GROUP, type Page } from "./page.js";
import { DRAIN_MS, type Relay } from "./server/relay.js";
import { RELAY_LISTS } from "./world.js";

/* Without Web Locks, tabs notice a crashed SharedWorker after 10 s. The quiet
 * time after all faults covers the rest of them. */
const WORKER_UNNOTICED_MS = 4000;

function note({ world }: Place, victim: { name: string }, text: string): void {
  world.scheduler.log?.("fault", victim.name, text);
}

/** Draws a fault's duration. Half of them outlast a session. */
function lasting(
  place: Place,
  victim: { name: string },
  text: string,
  heal?: () => void,
): number {
  const { random, world } = place;
  const ms = random.chance(0.5)
    ? random.scaled(50, 5000)
    : random.scaled(5000, 20_000);
  note(place, victim, `${text} for ${seconds(ms)}`);
  world.healAfter(ms, heal);
  return ms;
}

// --- tabs ---

const ofPage =
  (act: (page: Page, place: Place) => void): Action =>
  (place) =>
    place.page && act(place.page, place);

function reopen({ profile, settings }: Page, { world, random }: Place): void {
  world.healAfter(random.scaled(10, 3000), () =>
    world.open(profile, random, settings),
  );
}

function close(page: Page, place: Place): void {
  note(place, page.tab, "closes");
  page.tab.post(() => perhapsCall(page, place.random));
  page.tab.post(() => {
    if (place.random.chance(0.5)) {
      void writeLastEdit(page); // an unhandled rejection fails the run
    }
  });
  page.tab.close();
}

function freeze(page: Page, { random }: Place, ms: number): void {
  page.tab.document.addEventListener(
    "freeze",
    () => perhapsCall(page, random),
    { once: true },
  );
  page.tab.freeze(ms, random.chance(0.2));
}

const TAB_FAULTS: Record<string, Action> = {
  close: ofPage(close),
  reload: ofPage((page, place) => {
    close(page, place);
    reopen(page, place);
  }),
  crash: ofPage((page, place) => {
    note(place, page.tab, "crashes");
    page.tab.crash();
    if (place.world.traits.lacksLocks) {
      place.world.healAfter(WORKER_UNNOTICED_MS);
    }
    reopen(page, place);
  }),
  block: ofPage((page, place) =>
    page.tab.block(lasting(place, page.tab, "blocks"), () =>
      perhapsCall(page, place.random),
    ),
  ),
  freeze: ofPage((page, place) =>
    freeze(page, place, lasting(place, page.tab, "freezes")),
  ),
  "freeze-for-good": ofPage((page, place) => {
    note(place, page.tab, "freezes for good");
    freeze(page, place, Infinity);
  }),
  hide: ofPage(({ tab }, place) => {
    const hidden = !tab.document.hidden;
    note(place, tab, hidden ? "is hidden" : "is visible");
    tab.post(() => tab.setHidden(hidden));
  }),
};

// --- the app ---

function changeUrls(place: Place, urls: string | string[]): void {
  note(place, { name: "app" }, `lists ${urls}`);
  place.world.urls = urls;
  TAB_FAULTS.reload(place);
}

const APP_FAULTS: Record<string, Action> = {
  "sign-out": ofPage((page, place) => {
    inPage(() => page.signOut())(place);
    reopen(page, place);
  }),
  "close-client": inPage((page) => page.close()),
  leave: inPage((page) => page.leave()),
  resign: inPage((page, random) => {
    const scope = random.pick(["device", "user"] as const);
    page.call("resign", scope, () => page.baton!.resign(scope));
  }),
  "relay-list": (place) => changeUrls(place, place.random.pick(RELAY_LISTS)),
  // The new list has no URL in common with the old one.
  "relay-name": (place) => changeUrls(place, "wss://r1.renamed.example/baton"),
};

// --- browsers and their networks ---

const endBrowser =
  (how: "kill" | "losePower"): Action =>
  (place) => {
    const { world, profile } = place;
    note(place, profile.browser, how == "kill" ? "is killed" : "loses power");
    world
      .pagesOf(profile)
      .slice(0, 2)
      .forEach((page) => reopen(page, place));
    profile.browser[how]();
  };

const loseNetwork =
  (state: "offline" | "silent"): Action =>
  (place) => {
    const { browser } = place.profile;
    if (browser.network.state == "online") {
      lasting(place, browser, "has no network", () =>
        browser.setNetwork("online"),
      );
      browser.setNetwork(state);
    }
  };

const BROWSER_FAULTS: Record<string, Action> = {
  kill: endBrowser("kill"),
  power: endBrowser("losePower"),
  "busy-disk": (place) => {
    const { world, random, profile } = place;
    // The library goes on without storage after 5 s.
    const ms =
      random.scaled(100, 2500) +
      (random.chance(0.5) ? random.scaled(4000, 20_000) : 0);
    note(place, profile.browser, `commits nothing for ${seconds(ms)}`);
    profile.browser.disk.busyUntil = world.scheduler.now + ms;
    world.healAfter(ms);
  },
  clock: (place) => {
    const ms =
      place.random.pick([-1, 1]) * place.random.scaled(1000, 86_400_000);
    note(place, place.profile.browser, `moves its clock by ${seconds(ms)}`);
    place.profile.browser.clockErrorMs += ms;
    place.profile.browser.clockSetAt.push(place.world.scheduler.now);
  },
  offline: loseNetwork("offline"),
  silence: loseNetwork("silent"),
  "offline-start": (place) => {
    const { world, profile, random } = place;
    world.pagesOf(profile).forEach((page) => close(page, place));
    loseNetwork("offline")(place);
    for (const ms of [200, random.scaled(200, 2000)]) {
      world.healAfter(ms, () =>
        world.open(profile, random, { greets: random.chance(0.7) }),
      );
    }
  },
  reset: (place) => {
    const { browser } = place.profile;
    note(place, browser, "has its connections reset");
    browser.network.sockets.forEach((socket) =>
      socket.cut({ tellPage: true, tellRelay: place.random.chance(0.7) }),
    );
  },
  stall: (place) => {
    const { browser } = place.profile;
    const direction = place.random.pick(["up", "down"] as const);
    const until =
      place.world.scheduler.now +
      lasting(place, browser, `has frames held on their way ${direction}`);
    browser.network.sockets.forEach((socket) =>
      socket[direction].stallUntil(until),
    );
  },
};

// --- relays and the cluster ---

const ofRelay =
  (act: (relay: Relay, place: Place) => void): Action =>
  (place) => {
    const relay = place.random.pick(place.world.relays);
    if (relay.state == "up" && relay.hasCluster) {
      act(relay, place);
    }
  };

/** The page may lose its session while many of its messages wait at the relay. */
function sendAroundDialog(
  { tab, clients }: Page,
  place: Place,
  ms: number,
): void {
  const send = () => clients[0]?.open && clients[0].send("all", true);
  for (let i = 0; i < 12; i++) {
    tab.post(send);
  }
  note(place, tab, `blocks for ${seconds(ms)}`);
  place.world.healAfter(ms);
  tab.block(ms, send);
}

const SERVER_FAULTS: Record<string, Action> = {
  "relay-restart": ofRelay((relay, place) => {
    lasting(place, relay, "is down", () => relay.start());
    relay.stop();
  }),
  "relay-drain": ofRelay((relay, place) => {
    note(place, relay, "sends its clients away, and restarts");
    relay.drain();
    place.world.healAfter(DRAIN_MS + 500, () => relay.start());
  }),
  "relay-gone": ofRelay((relay, place) => {
    if (relay.name == "r2") {
      note(place, relay, "is down for good");
      relay.stop();
    }
  }),
  "relay-cut-off": ofRelay((relay, place) =>
    relay.loseCluster(lasting(place, relay, "has no cluster")),
  ),
  "cluster-away": (place) => {
    const { relays, cluster, scheduler } = place.world;
    if (relays.every(({ hasCluster }) => hasCluster)) {
      const ms = lasting(place, { name: "cluster" }, "has no majority");
      relays.forEach((relay) => relay.loseCluster(ms));
      cluster.decisions.stallUntil(scheduler.now + ms);
      if (place.page && place.random.chance(0.3)) {
        sendAroundDialog(
          place.page,
          place,
          ms * place.random.between(0.7, 1.1),
        );
      }
    }
  },
  demote: ofPage(({ settings }, place) => {
    const { cluster, relays } = place.world;
    const group = cluster.group(settings.user);
    if (relays.every(({ hasCluster }) => hasCluster)) {
      note(place, group, "has its leader demoted");
      group.election.release(group.election.baton("LEVEL_GROUP"), false);
    }
  }),
  remove: ofPage((page, place) => {
    const { world, random } = place;
    const { user } = page.settings;
    const room = world.cluster.group(ROOM_GROUP);
    const member = page.clients.find((client) => client.inRoom && client.open);
    // A write is under way, and its answer may be lost.
    page.tab.post(() => member?.write("set", "title"));
    const losesAnswer = member && random.chance(0.5);
    if (losesAnswer) {
      BROWSER_FAULTS.stall(place);
    }
    world.healAfter(random.scaled(5, 500), () => {
      note(place, { name: user }, "is removed from the room");
      room.removed.add(user);
      room.commit();
      if (losesAnswer) {
        BROWSER_FAULTS.reset(place);
      }
    });
  }),
};

export const FAULTS = {
  ...TAB_FAULTS,
  ...APP_FAULTS,
  ...BROWSER_FAULTS,
  ...SERVER_FAULTS,
};
