/* SharedWorker. A worker runs in the process of the tab that has started it, and
 * ends soon after its last tab. */
import type { Task } from "../scheduler.js";
import type { Browser } from "./browser.js";
import { SimMessagePort } from "./channels.js";
import { SimEventTarget } from "./events.js";
import { globalsOf } from "./globals.js";
import { Realm } from "./realm.js";

const START_MS = 20;

export class WorkerRealm extends Realm {
  readonly tabs: Realm[] = [];
  readonly #post: (task: Task) => void = this.taskSource(START_MS);

  constructor(
    browser: Browser,
    readonly url: string,
    readonly givenName: string,
  ) {
    super(
      browser.scheduler,
      `${browser.name}/worker${browser.workers.length + 1}`,
    );
    const library = browser.libraries.find((served) => served.url == url)!;
    browser.workers.push(this);
    this.global.name = givenName;
    this.global.onconnect = null;
    this.#post(() => library.evaluate(this, globalsOf(browser, this)));
  }

  connect(tab: Realm): SimMessagePort {
    const { scheduler, tabs } = this;
    const [near, far] = SimMessagePort.pair(tab, this);
    tabs.push(tab);
    this.#post(() => this.fire("connect", { ports: [far] }));
    tab.onEnd(() =>
      scheduler.after(scheduler.random.scaled(0.5, 100), () => {
        if (tabs.every(({ state }) => state == "ended")) {
          scheduler.log?.("app", this.name, "ends with its last tab");
          this.end();
        }
      }),
    );
    return near;
  }
}

export class SimSharedWorker extends SimEventTarget {
  readonly port: SimMessagePort;

  constructor(
    browser: Browser,
    tab: Realm,
    script: string | URL,
    options: string | WorkerOptions = "",
  ) {
    super();
    const url = String(script).replace(/[?#].*/, "");
    const name = typeof options == "string" ? options : (options.name ?? "");
    const running = browser.workers.find(
      (worker) =>
        worker.state != "ended" &&
        worker.url == url &&
        worker.givenName == name,
    );
    this.port = (running ?? new WorkerRealm(browser, url, name)).connect(tab);
  }
}
