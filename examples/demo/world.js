// The demo's devices and servers, and the ways to break them. Each tab is a
// hidden frame with its own client. The page shows only what the tabs and
// `baton dev` report.

const PATIENCE_MS = 30000;
const RETRY_MS = 1000;
const GOODBYES = ["pagehide", "freeze", "visibilitychange", "beforeunload"];

export const FULL = { battery: 100, charging: true };
export const DRAINED = { battery: 5, charging: false };

/* By the default weights, the charged laptop beats the desktop by more than the
 * margin. The drained laptop loses to the desktop, and still beats the phone. */
const DEVICES = {
  laptop: {
    tabs: ["Inbox", "Editor", "Chat"],
    capabilities: { kind: "laptop", ...FULL },
  },
  desktop: {
    tabs: ["Inbox", "Editor", "Chat"],
    capabilities: { kind: "desktop", battery: null, charging: null },
  },
  phone: {
    tabs: ["Chat"],
    capabilities: { kind: "phone", battery: 70, charging: false },
  },
};
const GUEST = { tabs: ["Chat"], capabilities: DEVICES.phone.capabilities };

class Tab {
  /** Absent while the tab is closed. */
  frame;
  /** Its last report: `state` and `count` of tab.js. */
  state = {};
  /** How often it has stopped leading. */
  stops = 0;
  #joined;

  constructor(world, device, name) {
    Object.assign(this, { world, device, name });
    this.title = `${name} on the ${device.name}`;
  }

  get #demo() {
    return this.frame.contentWindow.demo;
  }

  /** The actions of tab.js and share.js. */
  get acts() {
    return this.#demo.acts;
  }

  get isReady() {
    const { status, online, live } = this.state;
    return status === "ready" && online && live;
  }

  open() {
    const frame = (this.frame = document.createElement("iframe"));
    const load = () => (frame.src = this.world.urlOf(this));
    frame.hidden = true;
    frame.addEventListener("report", () => this.#report(frame));
    frame.addEventListener("load", () => {
      // The relay that serves these pages may have been killed just now.
      if (!frame.contentDocument && frame.isConnected) {
        setTimeout(load, RETRY_MS);
      }
    });
    load();
    document.body.append(frame);
  }

  close() {
    const { frame } = this;
    this.frame = this.#joined = undefined;
    this.state = {};
    frame.remove();
    this.world.changed();
  }

  /** Closes the tab without its goodbye, as if its process had died. */
  crash() {
    const deaf = (event) => event.stopImmediatePropagation();
    for (const kind of GOODBYES) {
      this.frame.contentWindow.addEventListener(kind, deaf, true);
      this.frame.contentDocument.addEventListener(kind, deaf, true);
    }
    this.close();
  }

  update(capabilities) {
    return this.#demo.baton.update(capabilities);
  }

  async join(room) {
    this.#joined ??= this.acts.join(room);
    await this.#joined.catch((error) => {
      this.#joined = undefined;
      throw error;
    });
  }

  #report(frame) {
    if (frame === this.frame) {
      const { state, count } = this.#demo;
      if (state.message !== this.state.message) {
        this.device.message = state.message;
      }
      this.stops += this.state.user && !state.user ? 1 : 0;
      this.state = { ...state, ...count };
      this.world.changed();
    }
  }
}

class Device {
  /** "online", "cut" or "offline"; see cli/dev/dev_links.h. */
  network = "online";
  /** The last one that any of its tabs has got or sent. */
  message;

  constructor(world, user, name, { tabs, capabilities }) {
    Object.assign(this, { world, user, name });
    this.link = `${user}.${name}`;
    this.capabilities = { ...capabilities, network: "wifi", visible: true };
    this.tabs = tabs.map((tab) => new Tab(world, this, tab));
  }

  get openTabs() {
    return this.tabs.filter((tab) => tab.frame);
  }

  /** The tab that its screen shows, if any is open. */
  get front() {
    const { openTabs } = this;
    return (
      openTabs.find(({ state }) => state.user) ??
      openTabs.find(({ state }) => state.own) ??
      openTabs.find(({ isReady }) => isReady) ??
      openTabs[0]
    );
  }

  async setNetwork(network) {
    if (network === this.network) {
      return;
    }
    await this.world.ask("network", { device: this.link, network });
    this.network = network;
    if (network === "online") {
      // A browser tells its pages when the network returns.
      this.openTabs.forEach(({ frame }) =>
        frame.contentWindow.dispatchEvent(new Event("online")),
      );
    }
    this.world.changed();
  }

  /**
   * The device's leader tab reports last if the battery drains, and first if it
   * charges. Otherwise another tab of the device would seem better for a moment.
   */
  async setBattery(battery) {
    const { front, openTabs } = this;
    const turns = [openTabs.filter((tab) => tab !== front), [front]];
    Object.assign(this.capabilities, battery);
    this.world.changed();
    for (const tabs of battery.charging ? turns.reverse() : turns) {
      await Promise.all(tabs.map((tab) => tab.update(battery)));
    }
  }

  /** Opens closed tabs, wakes frozen ones, and reconnects the network. */
  async repair() {
    for (const tab of this.tabs) {
      if (!tab.frame) {
        tab.open();
      } else if (tab.state.status === "frozen") {
        tab.acts.resume();
      }
    }
    await this.setNetwork("online");
  }
}

/** Dispatches "change" after each report. */
export class World extends EventTarget {
  /** See cli/dev/dev_counter.h and dev_probes.h. */
  counter = { accepted: 0, fenced: 0, overlaps: 0 };
  machines = [];
  /** True from the moment at which Bob is invited. */
  hasGuest = false;
  #server;
  #relays;

  constructor() {
    super();
    // Each visit has users of its own, so that windows don't disturb each other.
    const visit = Math.random().toString(36).slice(2, 7);
    this.user = `alice-${visit}`;
    this.room = `board-${visit}`;
    this.devices = Object.entries(DEVICES).map(
      ([name, how]) => (this[name] = new Device(this, this.user, name, how)),
    );
    this.guest = new Device(this, `bob-${visit}`, "phone", GUEST);
  }

  /**
   * Finds `baton dev`, 200 ports above the first relay. This page may
   * come from the second one.
   */
  async start() {
    for (const port of [200, 199].map((more) => Number(location.port) + more)) {
      const server = `http://127.0.0.1:${port}`;
      const answer = await fetch(`${server}/machines`).catch(() => {});
      if (answer?.ok) {
        this.#server = server;
        this.machines = await answer.json();
        this.#relays = this.relays
          .map(({ name }) => `ws://127.0.0.1:${port + 1}/${name}`)
          .join();
        const source = new EventSource(`${server}/events?user=${this.user}`);
        source.onmessage = ({ data }) => {
          Object.assign(this, JSON.parse(data));
          this.changed();
        };
        return;
      }
    }
    throw new Error("This page needs baton dev, which isn't running.");
  }

  urlOf({ device, name }) {
    const { capabilities } = device;
    return `/demo/tab.html?${new URLSearchParams({
      user: device.user,
      role: "sync",
      device: device.name,
      link: device.link,
      tab: name,
      // baton dev gives this namespace shorter times.
      token: `ns=playground&room=${this.room}`,
      options: JSON.stringify({ capabilities }),
      server: this.#server,
      relays: this.#relays,
    })}`;
  }

  /** The tab that believes that it leads Alice, if any. */
  get leader() {
    return this.devices
      .flatMap(({ tabs }) => tabs)
      .find(({ state }) => state.user);
  }

  get nodes() {
    return this.machines.filter(({ name }) => name.startsWith("n"));
  }

  get relays() {
    return this.machines.filter(({ name }) => name.startsWith("r"));
  }

  /** The Raft leader. */
  get leadingNode() {
    const leading = this.nodes.filter(({ leads }) => leads);
    return leading.sort((one, other) => other.term - one.term)[0];
  }

  changed() {
    this.dispatchEvent(new Event("change"));
  }

  /** Sends a command to `baton dev`. */
  async ask(target, body) {
    const answer = await fetch(`${this.#server}/${target}`, {
      method: "POST",
      body: JSON.stringify(body),
    }).catch(() => {});
    if (!answer?.ok) {
      throw new Error("baton dev doesn't answer. Is it still running?");
    }
  }

  /**
   * Resolves with the time of the report that made `isTrue` true, as
   * performance.now(). `what` names the condition for the error.
   */
  until(what, isTrue) {
    return new Promise((resolve, reject) => {
      const end = (settle, value) => {
        clearTimeout(timer);
        this.removeEventListener("change", check);
        settle(value);
      };
      const check = () => isTrue() && end(resolve, performance.now());
      const late = `Waited ${PATIENCE_MS / 1000} s for ${what}. Is baton dev still running?`;
      const timer = setTimeout(() => end(reject, new Error(late)), PATIENCE_MS);
      this.addEventListener("change", check);
      check();
    });
  }

  /** Undoes all faults but a drained battery, and waits for the best leader. */
  async settle() {
    const devices = [...this.devices, ...(this.hasGuest ? [this.guest] : [])];
    const tabs = devices.flatMap((device) => device.tabs);
    await this.until("the relays", () => isUp(this.relays));
    await Promise.all(devices.map((device) => device.repair()));
    await this.until("all tabs", () => tabs.every((tab) => tab.isReady));
    if (this.hasGuest) {
      // Only the room's step needs this, and reports a failure.
      this.meet().catch(() => {});
    }
    const best = this.laptop.capabilities.charging ? this.laptop : this.desktop;
    await this.until("a leader", () => this.leader?.device === best);
  }

  /** All open tabs join the room. */
  meet() {
    const tabs = [...this.devices, this.guest].flatMap((one) => one.openTabs);
    return Promise.all(tabs.map((tab) => tab.join(this.room)));
  }

  /** The cluster survives the loss of one node only. */
  allNodes() {
    return this.until("all nodes", () => isUp(this.nodes) && this.leadingNode);
  }
}

const isUp = (machines) =>
  machines.length > 0 && machines.every(({ state }) => state === "up");

/** "n2" is "node 2", "r1" is "relay 1". */
export const machineName = (name) =>
  `${name.startsWith("n") ? "node" : "relay"} ${name.slice(1)}`;

/** "alice-x7k2p" is "Alice". */
export const userName = (user) =>
  user[0].toUpperCase() + user.slice(1).split("-")[0];
