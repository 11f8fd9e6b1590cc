// A user's device: tabs with the real library, which follow the stage's orders.
//
//   node device.mjs SETTINGS
//
// SETTINGS is JSON; cast.py makes it.
import { history } from "../records.mjs";
import { Page, told } from "./page.mjs";
import { obey, show, SLOWDOWN } from "./post.mjs";
import { enter, knock } from "./room.mjs";

const { library, base, device, relays, tokens, devices, home, room, tabs_n } =
  JSON.parse(process.argv[2]);
const { connect } = await import(library);
const note = history(`${base}.jsonl`, { device, pid: process.pid });
const SHOW_MS = 500 * SLOWDOWN;

let signedIn = home;
let resting = false;

/** A client, and a Page for each user that the client reports, and one in the room. */
class Tab {
  page;
  member;
  #baton;
  #user; // for whom it was opened
  #works;

  constructor(works) {
    this.#works = works;
  }

  async open() {
    this.#user = signedIn;
    const baton = await connect(relays, {
      device,
      token: () => tokens[signedIn],
    });
    this.#baton = baton;
    baton.on("status", (status) => baton == this.#baton && this.#moved(status));
    if (this.#user != signedIn) {
      await this.reopen("close");
    }
  }

  /** Does nothing while the tab is opening: open() checks the user at its end. */
  async reopen(how) {
    const baton = this.#baton;
    if (baton) {
      this.#baton = undefined;
      this.#leave();
      // Older libraries have no signOut().
      await (baton[how] ?? baton.close).call(baton);
      await this.open();
    }
  }

  #leave() {
    this.page?.end();
    this.member?.end();
    this.page = this.member = undefined;
  }

  async #enter() {
    const { page } = this;
    const visit = device in room.names ? enter : knock;
    const member = await visit(this.#baton, page, room, note);
    if (page != this.page) {
      member?.end();
    } else if ((this.member = member) && resting) {
      member.rest();
    }
  }

  /** After a change of the user, a client may close or go on as the new one. */
  #moved({ state, user, reason }) {
    if (state == "closed") {
      const leaving = this.#user != signedIn;
      note("failed", {
        call: "status",
        status: state,
        message: reason,
        leaving,
      });
      this.reopen("close");
    } else if (user && user != this.page?.user) {
      this.#leave();
      this.#user = user;
      this.page = new Page(this.#baton, user, {
        note,
        others: devices[user].filter((name) => name != device),
        works: this.#works,
      });
      if (resting) {
        this.page.rest();
      }
      if (user == home) {
        this.#enter();
      }
    }
  }
}

const tabs = Array.from({ length: tabs_n }, (_, at) => new Tab(at == 0));
const pages = () =>
  tabs.flatMap(({ page, member }) => [page, member]).filter(Boolean);
const wall = Date.now;

process.on("uncaughtException", (error) =>
  note("failed", { call: "uncaught", ...told(error), status: "" }),
);
process.on("SIGTERM", () => process.exit(0));

obey(base, {
  /** As confirm() does. The app goes on before any news can arrive. */
  block(ms) {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
    pages().forEach((page) => page.work());
  },
  clock(ahead_ms) {
    pages().forEach((page) => page.work());
    Date.now = () => wall() + ahead_ms;
  },
  priority(value) {
    pages().forEach((page) => page.prioritize(value));
  },
  /** The clients stay, and get this user's token when they ask for one. */
  token(user) {
    signedIn = user;
    for (const page of pages()) {
      page.work();
      page.leaving = true;
    }
  },
  reopen(how, user) {
    signedIn = user;
    tabs.forEach((tab) => tab.reopen(how));
  },
  rest() {
    resting = true;
    pages().forEach((page) => page.rest());
  },
});
setInterval(
  () =>
    show(
      base,
      pages().map((page) => page.view()),
    ),
  SHOW_MS,
);
await Promise.all(tabs.map((tab) => tab.open()));
