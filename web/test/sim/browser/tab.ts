/* A page's life cycle, with the events that Chromium fires. */
import type { Task } from "../scheduler.js";
import type { Browser } from "./browser.js";
import { SimEventTarget } from "./events.js";
import { SimLockManager } from "./locks.js";
import { Realm } from "./realm.js";

class SimDocument extends SimEventTarget {
  hidden = false;
  readonly documentElement = { append: () => undefined };

  constructor(private readonly tab: Tab) {
    super();
  }

  /** Only for an empty frame, of which the library needs only the locks. */
  createElement(): object {
    const locks = new SimLockManager(this.tab.browser.locks, this.tab);
    const contentWindow = { navigator: { locks } };
    return { style: {}, contentWindow, remove: () => undefined };
  }

  get visibilityState(): DocumentVisibilityState {
    return this.hidden ? "hidden" : "visible";
  }
}

export class Tab extends Realm {
  readonly document: SimDocument = new SimDocument(this);
  /** Runs in the page's last task before a pause. */
  beforePause?: Task;
  /** True from the start of close() or freeze() to its last event. */
  leaving = false;
  /** When it last began a block, a freeze or its close. */
  leftAt = -Infinity;
  /** The times at which it blocked or crashed, which fires no event. */
  readonly haltedAt: number[] = [];
  visibilityAt = -Infinity;

  constructor(readonly browser: Browser) {
    super(browser.scheduler, `${browser.name}/tab${browser.tabs.length + 1}`);
    browser.tabs.push(this);
  }

  /** Call it in a task of this tab. */
  setHidden(hidden: boolean): void {
    if (this.document.hidden != hidden) {
      this.document.hidden = this.throttled = hidden;
      this.visibilityAt = this.scheduler.now;
      this.document.fire("visibilitychange");
    }
  }

  /** As in a dialog: the page stops without an event. `then` is its next statement. */
  block(ms: number, then: Task): void {
    this.haltedAt.push(this.scheduler.now);
    this.#leave([], () => {
      this.pause();
      this.#resumeAfter(ms, then);
    });
  }

  /** `cached`: the page enters the back-forward cache. `ms` may be Infinity. */
  freeze(ms: number, cached: boolean): void {
    const events = [
      () => cached && this.fire("pagehide", { persisted: true }),
      () => this.setHidden(true),
      () => this.document.fire("freeze"),
    ];
    this.#leave(events, () => {
      this.pause();
      this.#resumeAfter(ms, () => {
        this.document.fire("resume");
        this.setHidden(false);
        if (cached) {
          this.fire("pageshow", { persisted: true });
        }
      });
    });
  }

  /** The browser discards a paused page without an event. */
  close(): void {
    if (this.state != "running" || this.leaving) {
      return this.end();
    }
    const events = [
      () => this.fire("beforeunload"),
      () => this.fire("pagehide", { persisted: false }),
      () => this.setHidden(true),
    ];
    this.#leave(events, () => this.end());
  }

  /** The page is about to end without an event. */
  prepareHalt(): void {
    if (this.state == "running" && this.beforePause) {
      this.execute(this.beforePause);
    }
  }

  crash(): void {
    this.prepareHalt();
    this.haltedAt.push(this.scheduler.now);
    this.end();
    this.browser.workers
      .filter(({ tabs }) => tabs[0] == this)
      .forEach((worker) => worker.end());
  }

  #leave(events: Task[], stop: Task): void {
    this.leaving = true;
    this.leftAt = this.scheduler.now;
    events.forEach((event) => this.post(event));
    this.post(() => {
      this.leaving = false;
      this.beforePause?.();
      this.scheduler.atEndOfTask(stop);
    });
  }

  #resumeAfter(ms: number, first: Task): void {
    this.scheduler.after(ms, () => {
      if (this.state == "paused") {
        this.scheduler.log?.("fault", this.name, "resumes");
        this.resume();
        this.execute(first);
      }
    });
  }
}
