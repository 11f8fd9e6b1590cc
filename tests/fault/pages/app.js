// The app in each tab. It writes, sends and listens for its user and in a room,
// and records all that it sees. records.py lists the records.
//
// Browsers slow the timers of hidden tabs, so device.mjs sets the pace.
import { block, Role } from "./roles.js";

const { name, library, relays, user, room, token } = globalThis.settings;
const { connect } = await import(library);
const hasRoles = library.startsWith("/current/");

/* Far below the library's limits, so that it has no reason to refuse a call. */
const WAITING_MAX = 100;
/* Enough writes at once to keep the storage busy. */
const BURST = 100;

// --- the link to site.mjs ---

const lines = [];
let socket;

/** @type {(what: string, fields?: object) => void} */
function note(what, fields) {
  const record = { what, ms: Date.now(), page: name, ...fields };
  lines.push(JSON.stringify(record));
  socket?.send(lines.at(-1));
}

/** A browser may close a frozen page's socket. No record is lost by that. */
function link() {
  const next = new WebSocket(`ws://${location.host}/${name}`);
  next.onclose = () => {
    socket = undefined;
    setTimeout(link, 200);
  };
  next.onmessage = async ({ data }) => {
    const { received, id, order, values } = JSON.parse(data);
    if (order) {
      note("answer", { id, result: await orders[order](...values) });
    } else {
      socket = next;
      lines.slice(received).forEach((line) => next.send(line));
    }
  };
}

/** @type {(error: any) => {status: string, code?: number, message: string}} */
const describe = (error) => ({
  status: error?.status ?? "",
  code: error?.code,
  message: error?.status ? error.message : `${error} ${error?.stack}`,
});

// --- the app ---

/** The client, or one membership of the room. */
class Page {
  client;
  status = { state: "opening" };
  /** @type {Role[]} */
  roles = [];
  #state;
  #calls = 0;
  #waiting = 0;
  #probes = new Set();

  /** @param {string} page its name @param {string} group a user, or the room */
  constructor(page, group) {
    this.names = { page, group };
    this.#note("page");
  }

  /** @param {string} call @param {() => Promise<object>} make */
  async open(call, make) {
    if (!(await this.#call(call, {}, async () => this.#listen(await make())))) {
      this.status = { state: "closed" };
    }
  }

  #note(what, fields) {
    note(what, { ...this.names, ...fields });
  }

  #listen(client) {
    this.client = client;
    client.on("message", ({ data, recovered, id }) =>
      this.#note("heard", { ...data, recovered, id }),
    );
    client.on("gap", () => this.#note("gap"));
    client.on("error", (error) => this.#note("error", describe(error)));
    client.on("status", ({ state, stale, relay, code, reason }) => {
      this.status = { state, stale, relay, code, reason };
      this.#note("status", {
        ...this.status,
        as: `${client.device}/${client.tab ?? ""}`,
      });
    });
    this.#state = client.state("app");
    this.#state.on("conflict", () => {});
    // Leaders keep locks and say goodbyes that other tabs don't.
    const scope = this.names.group == room ? [] : ["user"];
    client.lead(...scope, ({ epoch }) => this.#note("leads", { epoch }));
    if (hasRoles) {
      this.contend(client, "sync", "group");
      if (this.names.group != room) {
        this.contend(client, "database", "device");
      }
    }
  }

  /** See Role. */
  contend(client, role, among) {
    this.roles.push(new Role(client, role, among, this.#note.bind(this)));
  }

  /** @param {Role} role */
  #ask(role) {
    return this.#call("request", { among: role.among }, (n) =>
      role.ask(`${this.names.page}:${n}`),
    );
  }

  /** Records a call and its end. Resolves with true if it succeeded. */
  async #call(call, fields, make) {
    const names = { call, n: ++this.#calls };
    this.#note("asks", { ...names, ...fields });
    this.#waiting++;
    try {
      this.#note("done", { ...names, result: await make(names.n) });
      return true;
    } catch (error) {
      this.#note("failed", { ...names, ...describe(error) });
      return false;
    } finally {
      this.#waiting--;
    }
  }

  get works() {
    const isOpen = this.#state && this.status.state != "closed";
    return isOpen && this.#waiting < WAITING_MAX;
  }

  /** Each key has one writer, and the call's number as its value. */
  set(suffix = this.#calls + 1) {
    const key = `${this.names.page}:${suffix}`;
    return this.#call("set", { key }, (n) => this.#state.set(key, n));
  }

  /** @param {string} to a user of the room, or empty for all */
  send(to = "") {
    const writer = this.names.page;
    return this.#call("send", { to }, (n) =>
      this.client.send(to ? { user: to } : "all", { writer, n }),
    );
  }

  /** Resolves when saved() has ended. */
  work() {
    this.set();
    this.set("draft");
    if (this.names.group == room) {
      this.send(user);
    }
    this.send();
    this.roles.forEach((role) => this.#ask(role));
    return this.#call("saved", {}, () => this.#state.saved());
  }

  /** Replaces the draft while the storage is busy. */
  async burst() {
    for (let n = 0; n < BURST; n++) {
      await void this.#state.set("scroll", n).catch(() => {});
    }
    this.set("draft");
  }

  /** Repeats each kind of call until it has succeeded once in this round. */
  probe(round) {
    const calls = this.roles.map((role) => [role.among, () => this.#ask(role)]);
    if (this.works) {
      calls.push(["set", () => this.set()], ["send", () => this.send()]);
    }
    for (const [call, make] of calls) {
      const probe = `${call} ${round}`;
      if (!this.#probes.has(probe)) {
        this.#probes.add(probe);
        make().then((done) => done || this.#probes.delete(probe));
      }
    }
  }

  close() {
    return this.#call("close", {}, () => this.client.close());
  }
}

const home = new Page(name, user);
let member;
let joins = 0;

const pages = () => [home, member].filter(Boolean);
const working = () => pages().filter((page) => page.works);
const work = () => Promise.all(working().map((page) => page.work()));

/** Joins at first, and after a removal. The library of 0.3.0 has no rooms. */
function join() {
  const isOutside = !member || member.status.state == "closed";
  if (isOutside && home.works && home.client.join) {
    member = new Page(`${name}.${room}${++joins}`, room);
    return member.open("join", () => home.client.join(room));
  }
}

async function fetchToken() {
  return (await fetch("/token")).text();
}

const orders = {
  opened: () => opened,
  work() {
    join();
    work();
  },
  save: work,
  resign: () =>
    pages().forEach(({ roles }) => roles.forEach((role) => role.resign())),
  /** As confirm() does. The app goes on before any news can arrive. */
  block(ms) {
    work();
    block(ms);
    work();
  },
  async reload(busy) {
    await Promise.all(busy ? working().map((page) => page.burst()) : []);
    location.reload();
  },
  close() {
    work();
    return home.client && home.close();
  },
  probe(round) {
    join();
    pages().forEach((page) => page.probe(round));
    return pages().map(({ names, status }) => ({ ...names, ...status }));
  },
  snapshot() {
    for (const { names, client } of pages()) {
      note("snapshot", { ...names, snapshot: client?.debug.snapshot() });
    }
  },
};

addEventListener("error", ({ error }) => note("uncaught", describe(error)));
addEventListener("unhandledrejection", ({ reason }) =>
  note("uncaught", describe(reason)),
);
for (const level of ["warn", "error"]) {
  console[level] = (...words) => note("console", { text: words.join(" ") });
}
// Apps save their work at this event.
document.addEventListener("freeze", work);
link();
if (hasRoles) {
  connect().then((client) => home.contend(client, "sync", "local"));
}
const opened = home
  .open("connect", () => connect(relays, { token: token ?? fetchToken }))
  .then(join);
