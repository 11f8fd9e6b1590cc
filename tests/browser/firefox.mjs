// Controls Firefox by WebDriver BiDi, which it has built in.
import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";

import WebSocket from "ws";

import { Calls, eventually, Page, Processes, program } from "./driver.mjs";

const START_MS = 120000;

/* Firefox turns off most of its services for a driver, but only after it has
 * started. Without DNS it reaches only addresses and localhost. */
const QUIET = {
  "network.dns.disabled": true,
  "network.trr.mode": 5,
  "network.proxy.type": 0,
  "network.captive-portal-service.enabled": false,
  "network.connectivity-service.enabled": false,
  "app.normandy.enabled": false,
  "app.update.disabledForTesting": true,
  "browser.aboutwelcome.enabled": false,
  "browser.newtab.preload": false,
  "browser.newtabpage.enabled": false,
  "browser.region.network.url": "",
  "browser.startup.page": 0,
  "datareporting.policy.dataSubmissionEnabled": false,
  "datareporting.usage.uploadEnabled": false,
  "dom.push.connection.enabled": false,
  "extensions.systemAddon.update.enabled": false,
  "extensions.update.enabled": false,
  "media.gmp-manager.updateEnabled": false,
  "services.settings.server": "data:,#remote-settings-dummy/v1",
  "toolkit.telemetry.server": "",
};
const PREFERENCES = {
  ...QUIET,
  // By default, the tabs of a site share four processes, so kill() would end
  // several.
  "dom.ipc.processCount.webIsolated": 16,
  // After kill(), it starts without its former tabs, and not in safe mode.
  "browser.sessionstore.resume_from_crash": false,
  "toolkit.startup.max_resumed_crashes": -1,
};

/** In Firefox's own window: the browsing context of a page. */
const inside = (context) => `ChromeUtils.importESModule(
  "chrome://remote/content/shared/NavigableManager.sys.mjs",
).NavigableManager.getBrowsingContextById("${context}")`;

/** Converts a value of BiDi. */
function plain({ type, value }) {
  if (type === "array") {
    return value.map(plain);
  }
  if (type === "object") {
    return Object.fromEntries(value.map(([key, one]) => [key, plain(one)]));
  }
  return type === "number" ? Number(value) : type === "null" ? null : value;
}

class FirefoxPage extends Page {
  #browser;
  #context;
  #pid;

  constructor(browser, context) {
    super();
    this.#browser = browser;
    this.#context = context;
  }

  #send(command, params) {
    return this.#browser.send(`browsingContext.${command}`, {
      context: this.#context,
      ...params,
    });
  }

  /** Loads the first page. */
  async load(url, awake) {
    await this.#send("navigate", { url, wait: "interactive" });
    this.#pid = await this.#browser.privileged(`(() => {
      const page = ${inside(this.#context)};
      page.isActive ||= ${awake};
      return page.currentWindowGlobal.osPid;
    })()`);
  }

  evaluate(expression) {
    return this.#browser.evaluate(this.#context, expression);
  }

  activate() {
    return this.#send("activate");
  }

  kill() {
    process.kill(this.#pid, "SIGKILL");
  }

  navigate(url) {
    return this.#send("navigate", { url, wait: "none" });
  }

  reload() {
    return this.#send("reload", { wait: "none" });
  }

  back() {
    return this.#send("traverseHistory", { delta: -1 });
  }

  /** With `beforeunload`, as when the user closes it. */
  close() {
    return this.#send("close", { promptUnload: true });
  }
}

export class Firefox {
  static modes = {
    awake: { awake: true },
    coarseClocks: {
      preferences: {
        "privacy.resistFingerprinting": true,
        // The steps of Tor Browser, and of Firefox before version 102.
        "privacy.resistFingerprinting.reduceTimerPrecision.microseconds": 100000,
      },
    },
    private: { preferences: { "browser.privatebrowsing.autostart": true } },
    noStorage: { preferences: { "network.cookie.cookieBehavior": 2 } },
  };
  static lacks = {
    cache: "Firefox doesn't cache a page that uses Web Locks",
    freeze: "Firefox doesn't freeze tabs",
    freezesSoon: "Firefox doesn't freeze tabs",
    throttled: "Firefox doesn't slow timers to one a minute",
    extension: "Firefox's extensions have no service worker",
    picture: "the picture of the demo is Chromium's",
  };

  #processes;
  #calls = new Calls();
  #socket;
  #ready;
  #awake;
  #window;

  /** `awake`: all pages are visible. */
  constructor({ preferences, awake = false, home } = {}, parent = tmpdir()) {
    this.#awake = awake;
    this.#processes = new Processes(parent, "firefox", home);
    this.#ready = this.#start({ ...PREFERENCES, ...preferences });
    this.#ready.catch(() => {}); // the first command reports it
  }

  async #start(preferences) {
    const profile = path.join(this.#processes.home, "profile");
    mkdirSync(profile, { recursive: true });
    // A killed Firefox leaves its port there.
    const file = path.join(profile, "WebDriverBiDiServer.json");
    rmSync(file, { force: true });
    const lines = Object.entries(preferences).map(
      ([name, value]) => `user_pref("${name}", ${JSON.stringify(value)});\n`,
    );
    writeFileSync(path.join(profile, "user.js"), lines.join(""));
    this.#processes.start(
      program("FIREFOX", ["firefox-esr", "firefox"]),
      [
        ...["--headless", "--no-remote", "--profile", profile],
        ...["--remote-debugging-port", "0"],
        "--remote-allow-system-access", // for privileged()
        "about:blank",
      ],
      {
        env: {
          MOZ_CRASHREPORTER_DISABLE: "1",
          // Otherwise a release ignores services.settings.server.
          MOZ_REMOTE_SETTINGS_DEVTOOLS: "1",
        },
      },
    );
    const listens = () => {
      try {
        return JSON.parse(readFileSync(file, "utf8"));
      } catch {
        return undefined;
      }
    };
    const { ws_port } = await eventually("Firefox starts", listens, START_MS);
    this.#socket = new WebSocket(`ws://127.0.0.1:${ws_port}/session`);
    this.#socket.on("close", () => this.#calls.end());
    this.#socket.on("message", (text) => {
      const { id, result, error, message } = JSON.parse(text);
      this.#calls.answer(id, result, error && `${error}: ${message}`);
    });
    await new Promise((resolve, reject) =>
      this.#socket.on("open", resolve).on("error", reject),
    );
    const session = await this.#call("session.new", { capabilities: {} });
    const { contexts } = await this.#call("browsingContext.getTree", {
      "moz:scope": "chrome",
    });
    this.#window = contexts[0].context;
    return session.capabilities;
  }

  #call(method, params) {
    return this.#calls.make({ method, params }, (json) =>
      this.#socket.send(json),
    );
  }

  async send(method, params = {}) {
    await this.#ready;
    return this.#call(method, params);
  }

  async evaluate(context, expression) {
    const { result, exceptionDetails } = await this.send("script.evaluate", {
      expression,
      target: { context },
      awaitPromise: true,
    });
    if (exceptionDetails) {
      throw new Error(exceptionDetails.text);
    }
    return plain(result);
  }

  /** Evaluates in Firefox's own window, for what BiDi has no command. */
  privileged(expression) {
    return this.evaluate(this.#window, expression);
  }

  async version() {
    return `Firefox ${(await this.#ready).browserVersion}`;
  }

  async open(url, { context: userContext } = {}) {
    const { context } = await this.send("browsingContext.create", {
      type: "tab",
      background: this.#awake,
      userContext,
    });
    const page = new FirefoxPage(this, context);
    await page.load(url, this.#awake);
    return page;
  }

  async newContext() {
    return (await this.send("browser.createUserContext")).userContext;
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
