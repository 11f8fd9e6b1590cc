// Controls Chromium by its DevTools protocol over a pipe, because Playwright
// keeps pages from being hidden, frozen, cached or crashed.
import { mkdirSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { setTimeout } from "node:timers/promises";

import { Calls, eventually, Page, Processes, program } from "./driver.mjs";

/**
 * Keeps Chromium from reaching any host but loopback and `hosts`. `aliases` are
 * further names for loopback.
 */
function confinedTo({ hosts = [], aliases = [] }) {
  const rules = [
    ...aliases.map((name) => `MAP ${name} 127.0.0.1`),
    "MAP * ~NOTFOUND",
    ...["127.0.0.1", "localhost", ...hosts].map((host) => `EXCLUDE ${host}`),
  ];
  return [`--host-resolver-rules=${rules.join(", ")}`, "--no-proxy-server"];
}

const CLOSE_MS = 3000;
const FLAGS = [
  "--headless=new",
  "--disable-gpu",
  "--disable-quic",
  "--no-first-run",
  "--disable-background-networking",
  "--disable-component-update",
  "--disable-sync",
  "--remote-debugging-pipe",
];
// Chromium draws parts of its own window as web pages, even when it's headless.
// That takes two thirds of the CPU time of a start.
const WINDOW_FEATURES = [
  "InitialWebUI",
  "PreloadTopChromeWebUI",
  "WebUIOmniboxAimPopup",
  "WebUIOmniboxPopup",
  "WebUIReloadButton",
];

/** Returns the path of the browser: $CHROMIUM, or one on PATH. */
export const chromiumPath = () =>
  program("CHROMIUM", ["chromium", "chromium-browser", "google-chrome"]);

/** A tab, or an extension's service worker. */
class ChromiumPage extends Page {
  #session;

  constructor(browser, target, session) {
    super();
    this.browser = browser;
    this.target = target;
    this.#session = session;
  }

  send(method, params = {}) {
    return this.browser.send(method, params, this.#session);
  }

  /**
   * Returns the value of an expression. Awaits promises and throws exceptions.
   */
  async evaluate(expression) {
    const { result, exceptionDetails } = await this.send("Runtime.evaluate", {
      expression,
      returnByValue: true,
      awaitPromise: true,
    });
    if (exceptionDetails) {
      const { exception, text } = exceptionDetails;
      throw new Error(exception?.description ?? text);
    }
    return result.value;
  }

  /** Brings the page to the front, which hides the others in its window. */
  activate() {
    return this.browser.send("Target.activateTarget", {
      targetId: this.target,
    });
  }

  /**
   * Freezes the page as Chromium does with hidden ones: timers and messages
   * stop.
   */
  freeze() {
    return this.send("Page.setWebLifecycleState", { state: "frozen" });
  }

  resume() {
    return this.send("Page.setWebLifecycleState", { state: "active" });
  }

  /**
   * Kills the page's process, as the system does when memory runs out.
   * Page.crash would be slower and leave a report in the user's home. There is
   * no answer.
   */
  kill() {
    void this.navigate("chrome://kill").catch(() => {});
  }

  navigate(url) {
    return this.send("Page.navigate", { url });
  }

  reload() {
    return this.send("Page.reload");
  }

  /** Goes back in the history, as the browser's button does. */
  async back() {
    const { entries, currentIndex } = await this.send(
      "Page.getNavigationHistory",
    );
    await this.send("Page.navigateToHistoryEntry", {
      entryId: entries[currentIndex - 1].id,
    });
  }

  close() {
    this.browser.tabs.delete(this.target);
    return this.browser.send("Target.closeTarget", { targetId: this.target });
  }

  async screenshot() {
    const { data } = await this.send("Page.captureScreenshot", {
      format: "png",
    });
    return Buffer.from(data, "base64");
  }
}

export class Chromium {
  static modes = {
    // Every page is visible and has the focus. open() waits until it has loaded.
    awake: { awake: true },
    // After ten seconds instead of a minute or more.
    throttled: {
      flags: [
        "--enable-features=IntensiveWakeUpThrottling:grace_period_seconds/10/grace_period_seconds_loaded/10",
      ],
    },
    // Its policy freezes all hidden tabs that it may, as Energy Saver does with
    // busy ones after five minutes.
    freezesSoon: {
      flags: ["--enable-features=InfiniteTabsFreezing:num_protected_tabs/1"],
    },
    private: { incognito: true },
    noStorage: {
      preferences: {
        profile: { default_content_setting_values: { cookies: 2 } },
      },
    },
    extension: { flags: ["--enable-unsafe-extension-debugging"] },
  };
  static lacks = { coarseClocks: "Chromium has no setting for coarse clocks" };

  /** The targets that open() has made, until they are closed. */
  tabs = new Set();
  #processes;
  #pipe;
  #calls = new Calls();
  #rest = "";
  #usual;
  #awake;
  #ended;

  /** `flags` and `disabled` features add to the usual ones. See confinedTo(). */
  constructor(settings = {}, parent = tmpdir()) {
    const { flags = [], disabled = [], preferences, incognito } = settings;
    this.#awake = settings.awake;
    this.#processes = new Processes(parent, "chromium", settings.home);
    const profile = path.join(this.#processes.home, "profile");
    if (preferences) {
      mkdirSync(path.join(profile, "Default"), { recursive: true });
      const file = path.join(profile, "Default/Preferences");
      writeFileSync(file, JSON.stringify(preferences));
    }
    const root = process.getuid?.() === 0 ? ["--no-sandbox"] : [];
    const started = this.#processes.start(
      chromiumPath(),
      [
        ...FLAGS,
        `--disable-features=${[...WINDOW_FEATURES, ...disabled].join()}`,
        ...confinedTo(settings),
        ...root,
        ...flags,
        `--user-data-dir=${profile}`,
      ],
      { stdio: ["ignore", "ignore", "ignore", "pipe", "pipe"] },
    );
    this.#ended = new Promise((done) => started.on("exit", done));
    void this.#ended.then(() => this.#calls.end());
    this.#pipe = started.stdio[3].on("error", () => {});
    started.stdio[4].setEncoding("utf8").on("error", () => {});
    started.stdio[4].on("data", (text) => this.#read(text));
    this.#usual = incognito ? this.newContext() : undefined;
  }

  #read(text) {
    const parts = (this.#rest + text).split("\0");
    this.#rest = parts.pop();
    for (const part of parts) {
      const { id, result, error, method, sessionId } = JSON.parse(part);
      this.#calls.answer(id, result, error?.message);
      if (method == "Inspector.targetCrashed") {
        // Chromium never answers these.
        this.#calls.fail(
          "the page has crashed",
          (command) => command.sessionId == sessionId,
        );
      }
    }
  }

  send(method, params = {}, sessionId = undefined) {
    return this.#calls.make({ method, params, sessionId }, (json) =>
      this.#pipe.write(`${json}\0`),
    );
  }

  async version() {
    const { product } = await this.send("Browser.getVersion");
    return `Chromium ${product.split("/")[1]}`;
  }

  /**
   * @param {string} url
   * @param {{context?: string, width?: number, height?: number}} how
   *   `context`: a profile from newContext()
   */
  async open(url, { context, width, height } = {}) {
    if (this.tabs.size == 0) {
      await this.#sharedWorkersEnded();
    }
    const { targetId } = await this.send("Target.createTarget", {
      url: this.#awake ? "about:blank" : url,
      browserContextId: context ?? (await this.#usual),
      width,
      height,
      newWindow: width ? true : undefined,
    });
    this.tabs.add(targetId);
    const page = await this.#attach(targetId);
    if (this.#awake) {
      await page.send("Emulation.setFocusEmulationEnabled", { enabled: true });
      await page.navigate(url);
      await page.until("location.host && performance.timing.loadEventEnd");
    }
    return page;
  }

  /**
   * Chromium may crash a busy SharedWorker's process as the last tabs close (see
   * docs/reference/browsers.md). A new tab must not be placed in that process.
   */
  #sharedWorkersEnded() {
    return eventually("the closed tabs' workers have ended", async () => {
      const { targetInfos } = await this.send("Target.getTargets");
      return !targetInfos.some(
        ({ type, url }) => type == "shared_worker" && url.startsWith("http"),
      );
    });
  }

  async #attach(targetId) {
    const { sessionId } = await this.send("Target.attachToTarget", {
      targetId,
      flatten: true,
    });
    return new ChromiumPage(this, targetId, sessionId);
  }

  /** Installs the extension in a folder, and returns its origin. */
  async install(folder) {
    const { id } = await this.send("Extensions.loadUnpacked", { path: folder });
    return `chrome-extension://${id}`;
  }

  /** Waits until the origin's service worker runs. close() stops it. */
  async serviceWorker(origin) {
    const { targetId } = await eventually("a service worker runs", async () => {
      const { targetInfos } = await this.send("Target.getTargets");
      return targetInfos.find(
        ({ type, url }) => type === "service_worker" && url.startsWith(origin),
      );
    });
    return this.#attach(targetId);
  }

  kill() {
    return this.#processes.kill();
  }

  asleep(ms) {
    return this.#processes.asleep(ms);
  }

  /** A separate profile: cookies, storage and workers. */
  async newContext() {
    const made = await this.send("Target.createBrowserContext");
    return made.browserContextId;
  }

  async close() {
    // So it removes its files in the system's temporary folder.
    void this.send("Browser.close").catch(() => {});
    await Promise.race([this.#ended, setTimeout(CLOSE_MS, 0, { ref: false })]);
    await this.#processes.close();
  }
}
