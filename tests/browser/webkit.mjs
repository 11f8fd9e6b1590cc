// Controls WebKitGTK through its own API, in webkit.py, on a display of Xvfb.
// WebKitWebDriver can't show a tab, and ends its session when any page crashes.
import { tmpdir } from "node:os";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";

import { Calls, Page, Processes, program } from "./driver.mjs";

/* Debian's, because another one on PATH doesn't find python3-gi. */
const PYTHON = "/usr/bin/python3";
const SCRIPT = fileURLToPath(new URL("webkit.py", import.meta.url));

/** Returns a function's body for a script. A page's policy may forbid eval(). */
function bodyOf(script) {
  const body = `return (async () => JSON.stringify(await (${script}\n)))()`;
  try {
    new Function(body);
    return body;
  } catch {
    return script; // statements
  }
}

class WebKitPage extends Page {
  #send;

  constructor(browser, page) {
    super();
    this.#send = (method, more) => browser.send(method, { page, ...more });
  }

  async evaluate(expression) {
    const text = await this.#send("call", { body: bodyOf(expression) });
    return text ? JSON.parse(text) : undefined;
  }

  activate() {
    return this.#send("activate");
  }

  kill() {
    return this.#send("kill");
  }

  navigate(url) {
    return this.#send("navigate", { url });
  }

  reload() {
    return this.#send("reload");
  }

  back() {
    return this.#send("back");
  }

  close() {
    return this.#send("close");
  }
}

export class WebKit {
  static modes = {
    awake: { windows: true },
    private: { ephemeral: true },
    noStorage: {
      settings: {
        enable_html5_local_storage: false,
        enable_html5_database: false,
      },
    },
  };
  static lacks = {
    freeze: "WebKitGTK doesn't freeze tabs",
    freezesSoon: "WebKitGTK doesn't freeze tabs",
    throttled: "WebKitGTK doesn't slow timers to one a minute",
    coarseClocks: "WebKitGTK has no setting for coarse clocks",
    extension: "WebKitGTK runs no extensions",
    picture: "the picture of the demo is Chromium's",
  };

  #how;
  #processes;
  #calls = new Calls();
  #input;
  #usual;

  /**
   * `windows`: each page has one, so all are visible; `ephemeral`: nothing is
   * stored on disk; `settings`: properties of WebKitSettings.
   */
  constructor(how = {}, parent = tmpdir()) {
    this.#how = { windows: false, ephemeral: false, settings: {}, ...how };
    this.#processes = new Processes(parent, "webkit", how.home);
    this.#input = this.#start();
    this.#usual = this.newContext();
    this.#usual.catch(() => {}); // the first command reports it
  }

  #startDisplay() {
    // Only the abstract socket, which leaves no file behind.
    const xvfb = this.#processes.start(
      program("XVFB", ["Xvfb"]),
      ["-displayfd", "1", "-nolisten", "tcp", "-nolisten", "unix"],
      { stdio: ["ignore", "pipe", "ignore"] },
    );
    return new Promise((resolve, reject) => {
      xvfb.stdout.once("data", (number) => resolve(`:${parseInt(number)}`));
      xvfb.once("exit", () => reject(new Error("Xvfb doesn't start")));
    });
  }

  async #start() {
    const browser = this.#processes.start(PYTHON, [SCRIPT], {
      stdio: ["pipe", "pipe", "ignore"],
      env: {
        DISPLAY: await this.#startDisplay(),
        DBUS_SESSION_BUS_ADDRESS: "disabled:",
        GSETTINGS_BACKEND: "memory",
        NO_AT_BRIDGE: "1",
        // OpenGL without a graphics card would take most of the time.
        WEBKIT_DISABLE_COMPOSITING_MODE: "1",
      },
    });
    browser.on("exit", () => this.#calls.end());
    createInterface(browser.stdout).on("line", (line) => {
      const { id, result, error } = JSON.parse(line);
      this.#calls.answer(id, result, error);
    });
    return browser.stdin.on("error", () => {});
  }

  async send(method, params = {}) {
    const input = await this.#input;
    return this.#calls.make({ method, params }, (json) =>
      input.write(`${json}\n`),
    );
  }

  async version() {
    return `WebKitGTK ${await this.send("version")}`;
  }

  async open(url, { context } = {}) {
    const page = await this.send("open", {
      url,
      context: context ?? (await this.#usual),
      window: this.#how.windows,
      settings: this.#how.settings,
    });
    return new WebKitPage(this, page);
  }

  newContext() {
    return this.send("context", { private: this.#how.ephemeral });
  }

  kill() {
    return this.#processes.kill();
  }

  asleep(ms) {
    return this.#processes.asleep(ms);
  }

  close() {
    return this.#processes.close();
  }
}
