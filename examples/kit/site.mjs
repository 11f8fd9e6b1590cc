// Everything around one example: a relay, a login, two devices and its backend.
// Its setup.mjs and each case of its test.mjs get a Site.
import { spawn } from "node:child_process";
import { createHmac } from "node:crypto";
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import path from "node:path";

import { Device } from "./device.mjs";
import { EXAMPLES } from "./files.mjs";
import { Overview } from "./overview.mjs";

export { eventually, pause, quantile } from "./wait.mjs";

const NAMESPACE = "examples";
const TOKEN_SECONDS = 24 * 3600;
const WINDOW = { width: 720, height: 720 };

export class Site {
  /** The exports of setup.mjs and backend.mjs. Each site loads them anew. */
  setup;
  backend;
  /** Two Devices. */
  laptop;
  phone;
  /** A Relay of cluster.mjs. */
  relay;
  /** For programs and the backend: BATON_URL, BATON_TOKEN and so on. */
  env;
  #shots;
  #ends = [];
  #devices = 0;

  /** `browser` is only there in tests. `full`: take the full time. */
  constructor(lab, name, { user, browser, full, shots }) {
    Object.assign(this, { lab, name, user, browser, full });
    this.folder = path.join(EXAMPLES, name);
    this.#shots = shots;
  }

  async start() {
    this.laptop = await this.device("laptop");
    this.phone = await this.device("phone");
    this.setup = (await this.#load("setup.mjs")) ?? {};
    this.relay = await this.lab.relay({
      origin: "http://127.0.0.1:*",
      ...(await this.setup.relay?.(this)),
    });
    this.atEnd(() => this.relay.kill("SIGKILL"));
    this.env = {
      BATON_URL: this.relay.url,
      BATON_HTTP: this.relay.url.replace("ws", "http"),
      BATON_USER: this.user,
      BATON_TOKEN: this.token(),
      BATON_BACKEND_TOKEN: this.token({ baton_scope: "baton:backend" }),
      APP_URL: this.laptop.url,
      ...(await this.setup.env?.(this)),
    };
    Object.assign(process.env, this.env);
    this.backend = await this.#load("backend.mjs");
    return this;
  }

  async stop() {
    for (const end of this.#ends.splice(0).reverse()) {
      await end();
    }
  }

  atEnd(end) {
    this.#ends.push(end);
  }

  /** Returns one more Device. */
  async device(name = `device-${++this.#devices}`) {
    const device = await new Device(this, name).start();
    this.atEnd(() => device.stop());
    return device;
  }

  /**
   * Starts the page that shows the example's devices side by side. Returns its
   * URL, or nothing if the example has no page.
   */
  async overview() {
    if (!this.setup.panes && !existsSync(`${this.folder}/index.html`)) {
      return undefined;
    }
    const panes = (await this.setup.panes?.(this)) ?? [
      { title: "Laptop", url: this.laptop.url, device: this.laptop },
      { title: "Phone", url: this.phone.url, device: this.phone },
    ];
    const overview = await new Overview(this, panes).start();
    this.atEnd(() => overview.stop());
    return overview.url;
  }

  /** Signs a token, as an app's login does. */
  token(claims = {}) {
    const file = path.join(this.lab.env.DEV_DATA, "secret");
    const exp = Math.floor(Date.now() / 1000) + TOKEN_SECONDS;
    const text = [
      { alg: "HS256", typ: "JWT" },
      { ns: NAMESPACE, sub: this.user, exp, ...claims },
    ]
      .map((part) => Buffer.from(JSON.stringify(part)).toString("base64url"))
      .join(".");
    const mac = createHmac("sha256", readFileSync(file, "ascii").trim());
    return `${text}.${mac.update(text).digest("base64url")}`;
  }

  /** Sets the policy of the examples' namespace, until the site stops. */
  policy(policy) {
    this.atEnd(() => this.lab.policy(NAMESPACE, {}));
    return this.lab.policy(NAMESPACE, policy);
  }

  /** Returns a file that the relay serves, if it has it. */
  async fromRelay(pathname) {
    const answer = await fetch(this.env.BATON_HTTP + pathname);
    return answer.ok ? answer.text() : undefined;
  }

  /** Starts a program of the example. Returns its ChildProcess. */
  spawn(file, args = [], { env, ...options } = {}) {
    const program = path.join(this.folder, file);
    const child = spawn(process.execPath, [program, ...args], {
      stdio: ["ignore", "inherit", "inherit"],
      env: { ...process.env, ...this.env, ...env },
      ...options,
    });
    this.atEnd(() => child.kill("SIGKILL"));
    return child;
  }

  /** Connects a device of the user in this process. */
  async connect(options = {}) {
    const { connect } = await import("@baton/client");
    const token = this.token();
    const baton = await connect(this.relay.url, { token, ...options });
    this.atEnd(() => baton.close());
    return baton;
  }

  /** Returns a loaded Page of tests/browser/driver.mjs, in its own window. */
  async open(url) {
    const page = await this.browser.open(url, WINDOW);
    this.atEnd(() => page.close().catch(() => {}));
    await page.until('location.host && document.readyState == "complete"');
    return page;
  }

  /** Saves a picture of the page, if --shots names a folder. */
  async shot(page, name) {
    if (this.#shots) {
      mkdirSync(this.#shots, { recursive: true });
      const file = path.join(this.#shots, `${this.name}-${name}.png`);
      writeFileSync(file, await page.screenshot());
    }
  }

  #load(name) {
    const file = path.join(this.folder, name);
    return existsSync(file) ? import(`${file}?${this.user}`) : undefined;
  }
}
