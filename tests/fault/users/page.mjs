// An app's page: one client of @baton/client, for as long as it has one user.
// It leads, writes, counts, sends and listens, and records all that it sees.
//
// Each piece of data names its user, its writer and a rising number, so that
// the rules can tell foreign, old and missing data. records.py lists the records.
import { now } from "../records.mjs";
import { about, oneOf } from "./post.mjs";

const LOOK_MS = 200;
/* The share of terms that never call right(), because that call would abort a
 * signal whose own timer is late. */
const BY_SIGNAL = 0.25;
/* Far below the library's limits, so that it has no reason to refuse a call. */
const WAITING_MAX = 40;
/* Longer than any outage, and shorter than a jump of the wall clock. */
const COUNT_TTL_MS = 20 * 60_000;

let pages = 0;

export class Page {
  /** The user is changing or the client closing, so calls may be refused. */
  leaving = false;
  resting = false;
  #over = false;
  #baton;
  #state;
  #note;
  #offs = [];
  #numbers = { set: 0, count: 0, send: 0, activity: 0, priority: 0 };
  #waiting = { set: 0, count: 0, send: 0, activity: 0, priority: 0 };
  #said = {}; // the last activity and priority, if they were acknowledged
  #activities = new Map();
  #owners = "";
  #seen = new Map(); // each writer's last write in the state
  #rested = new Set(); // senders whose messages arrived up to their rest
  #terms = 0;
  #links = 0; // rises with each change of the connection

  /** `others`: the user's other devices. A page that `works` also writes. */
  constructor(baton, user, { note, others, works }) {
    this.name = `${baton.device}.${process.pid}.${++pages}`;
    this.user = user;
    this.others = others;
    this.works = works;
    this.#baton = baton;
    this.#state = baton.state("app");
    this.#note = (what, fields) =>
      note(what, { page: this.name, user, ...fields });
    this.#note("page", { tab: baton.tab });
    this.#listen();
    if (works) {
      this.#repeat(1000, () => this.resting || this.#set());
      this.#repeat(2000, () => this.resting || this.#count());
      this.#repeat(2000, () => this.resting || this.#activity());
      this.#repeat(1000, () => this.#send());
    }
  }

  /** Its calls under way go on, and their ends are recorded. */
  end() {
    this.leaving = this.#over = true;
    this.#offs.splice(0).forEach((off) => off());
  }

  /** Makes each kind of call now. */
  work() {
    if (this.works && !this.resting) {
      this.#send();
      this.#activity();
      this.#set();
      this.#count();
    }
  }

  /** The rules compare the last activity, so that one must be acknowledged. */
  rest() {
    this.resting = true;
    if (this.works && !this.#said.activity && !this.#waiting.activity) {
      this.#activity();
    }
  }

  prioritize(priority) {
    this.#tell("priority", () => priority);
  }

  view() {
    const { status, leaders, devices, session, right } =
      this.#baton.debug.snapshot();
    return {
      page: this.name,
      user: this.user,
      device: this.#baton.device,
      tab: this.#baton.tab,
      session,
      relay: status.state == "online" ? status.relay : "",
      stale: status.stale,
      leads: right.user > 0,
      holder: leaders.find(({ scope }) => scope == "user").holder,
      sends: this.works,
      resting: this.resting,
      rested: [...this.#rested],
      // A resting page still sends.
      waiting: Object.keys(this.#waiting).filter(
        (call) => call != "send" && this.#waiting[call],
      ),
      said: this.#said,
      state: this.#state.all(),
      devices: Object.fromEntries(
        devices
          .filter(({ presence }) => presence != "offline")
          .map(({ device, presence, activity, capabilities }) => [
            device,
            { presence, activity, priority: capabilities.priority ?? 0 },
          ]),
      ),
    };
  }

  // --- what it sees ---

  #listen() {
    const baton = this.#baton;
    this.#offs.push(
      baton.lead("user", (term) => this.#lead(term, this.user)),
      baton.lead("device", (term) =>
        this.#lead(term, `${this.user}/${baton.device}`),
      ),
      baton.on("message", ({ data }) => this.#hear(data)),
      baton.on("gap", () => this.#note("gap")),
      baton.on("presence", ({ devices }) => this.#see(devices)),
      baton.on("error", (error) => this.#failed({ call: "on" }, error)),
      // All devices change the counter, so their writes replace each other.
      baton.on("conflict", () => undefined),
      baton.on("status", ({ state, relay, stale, reason }) => {
        this.#links++;
        this.#note("status", { state, relay, stale, reason });
      }),
      this.#state.subscribe((values) => this.#read(values)),
    );
  }

  #lead(term, scope) {
    const names = { scope, epoch: term.epoch, term: ++this.#terms };
    const look = (Math.random() < BY_SIGNAL ? bySignal : byRight)(
      term,
      (span) => this.#note("right", { ...names, ...span }),
    );
    const timer = setInterval(look, LOOK_MS);
    term.signal.addEventListener("abort", () => {
      this.#note("right_ends", names);
      clearInterval(timer);
    });
    look();
  }

  #hear({ user, writer, n, resting }) {
    this.#note("heard", { of: user, writer, n });
    if (resting) {
      this.#rested.add(writer);
    }
  }

  #see(devices) {
    for (const { device, activity } of devices) {
      if (activity && activity != this.#activities.get(device)) {
        const [of, writer, n] = activity.split(" ");
        this.#activities.set(device, activity);
        this.#note("activity", { of, writer, n: +n, link: this.#links });
      }
    }
  }

  #read(values) {
    for (const { writer, n } of Object.values(values)) {
      if (writer && n != this.#seen.get(writer)) {
        this.#seen.set(writer, n);
        this.#note("sees", { writer, n });
      }
    }
    const owners = [...new Set(Object.values(values).map(({ user }) => user))];
    if (`${owners.sort()}` != this.#owners) {
      this.#owners = `${owners}`;
      owners.forEach((of) => this.#note("shows", { of }));
    }
  }

  // --- what it does ---

  async #repeat(ms, step) {
    for (await about(ms); !this.#over; await about(ms)) {
      step();
    }
  }

  /** Records a call and its end. `make` may resolve with more fields. */
  async #call(call, fields, make) {
    if (this.#waiting[call] >= WAITING_MAX) {
      return;
    }
    const names = { call, n: ++this.#numbers[call] };
    this.#note("asks", { ...names, ...fields });
    const asked_us = now();
    this.#waiting[call]++;
    try {
      this.#note("done", { ...names, ...(await make(names.n)) });
    } catch (error) {
      this.#failed({ ...names, asked_us }, error);
    }
    this.#waiting[call]--;
  }

  #failed(names, error) {
    this.#note("failed", { ...names, ...told(error), leaving: this.leaving });
  }

  #data(n) {
    return { user: this.user, writer: this.name, n };
  }

  #set() {
    const key = this.#baton.device;
    this.#call("set", { key }, (n) => this.#state.set(key, this.#data(n)));
  }

  /** All devices count in one key, each under its name, one call at a time. */
  #count() {
    const { device } = this.#baton;
    const raise = ({ user = this.user, by = {} } = {}) => ({
      user,
      by: { ...by, [device]: (by[device] ?? 0) + 1 },
    });
    if (!this.#waiting.count) {
      this.#call("count", {}, async (n) => {
        const ttl = COUNT_TTL_MS;
        const attempt = (value) => {
          this.#note("attempts", { call: "count", n });
          return raise(value);
        };
        const { by } = await this.#state.update("count", attempt, { ttl });
        return { by };
      });
    }
  }

  #send() {
    const { resting } = this;
    const device = resting || Math.random() < 0.7 ? "" : oneOf(this.others);
    this.#call("send", { to: device }, (n) =>
      this.#baton.send(device ? { device } : "all", {
        ...this.#data(n),
        resting,
      }),
    );
  }

  #activity() {
    this.#tell("activity", (n) => `${this.user} ${this.name} ${n}`);
  }

  #tell(field, valueOf) {
    this.#call(field, {}, async (n) => {
      delete this.#said[field];
      await this.#baton.update({ [field]: valueOf(n) });
      if (n == this.#numbers[field]) {
        this.#said[field] = valueOf(n);
      }
    });
  }
}

/** The fields of a record about an error. */
export const told = (error) => ({
  status: error?.status ?? "",
  message: String(error?.status ? error.message : (error?.stack ?? error)),
});

/**
 * The right begins after the call and is counted from before it, so a delay of
 * this process only shortens the record.
 */
function byRight(term, note) {
  let known = 0;
  return () => {
    const before = now();
    const right = term.right();
    const until_us = before + Math.floor(right * 1000);
    // Clocks that are read one after the other differ a little each time.
    if (right > 0 && until_us > known + 20_000) {
      known = until_us;
      note({ from_us: now(), until_us, by: "right()" });
    }
  };
}

/**
 * After a delay, code may run before the signal aborts. So a moment counts only
 * if the signal survives until the next look: all due timers have run by then.
 */
function bySignal(term, note) {
  let from_us, until_us;
  return () => {
    if (until_us && !term.signal.aborted) {
      note({ from_us, until_us, by: "signal" });
    }
    until_us = now();
    from_us ??= until_us;
  };
}
