/* Pages with local elections in the simulated browser. At the start of each term,
 * it checks that no other has a right, and that the epoch rises. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { createRequire } from "node:module";
import { resolve } from "node:path";
import { compileFunction } from "node:vm";

import type { Run } from "../../src/lead/job.js";
import type { Options, RoleOptions, RoleTerm } from "../../src/types.js";
import { Browser } from "../sim/browser/browser.js";
import { globalsOf } from "../sim/browser/globals.js";
import { Tab } from "../sim/browser/tab.js";
import { Random } from "../sim/random.js";
import { Scheduler } from "../sim/scheduler.js";
import type { elector } from "./elector.js";

const esbuild = createRequire(resolve("web/package.json"))(
  "esbuild",
) as typeof import("esbuild");

/** A script that defines `library.elector`. */
export const SCRIPT = esbuild.buildSync({
  entryPoints: ["web/test/local/elector.ts"],
  bundle: true,
  write: false,
  globalName: "library",
  target: "es2022",
}).outputFiles[0].text;

export type Page = ReturnType<typeof elector> & { tab: Tab };

interface Setting extends Options {
  hidden?: boolean;
  globals?: object;
}

export class Stage {
  readonly browser: Browser;
  readonly terms: { page: Page; term: RoleTerm; at: number; state: unknown }[] =
    [];
  readonly violations: string[] = [];
  /** The channel's messages take up to so long. */
  channelMs = 0;
  hasStorage = true;
  /** False: the pages have no HTTPS. */
  hasLocks = true;
  posts = 0;

  constructor(readonly scheduler: Scheduler) {
    const settings = {
      name: "b",
      hasSharedWorker: false,
      latencyMs: 1,
      commitMs: 5,
    };
    this.browser = new Browser(scheduler, settings, [], []);
    scheduler.log = (topic) => void (topic == "channel" && this.posts++);
  }

  get last() {
    return this.terms.at(-1)!;
  }

  pass(ms: number): Promise<void> {
    return this.scheduler.sleep(ms);
  }

  open({ hidden = false, globals, ...options }: Setting = {}): Page {
    const tab = new Tab(this.browser);
    tab.setHidden(hidden);
    const all: Record<string, unknown> = {
      ...globalsOf(this.browser, tab, tab.document),
      Worker: undefined,
      ...globals,
    };
    if (!this.hasStorage) {
      all.localStorage = undefined;
    }
    if (!this.hasLocks) {
      all.navigator = {};
    }
    // The locks have their source of tasks already, so this slows only channels.
    const source = tab.taskSource.bind(tab);
    tab.taskSource = () => source(this.channelMs / 10 || undefined);
    Object.assign(tab.global, all);
    const load = compileFunction(
      `${SCRIPT}; return library.elector`,
      Object.keys(all),
    );
    const make = load(...Object.values(all)) as typeof elector;
    return { ...make(tab.name, options), tab };
  }

  lead(page: Page, name = "sync", options: RoleOptions = {}, run?: Run) {
    const checked: Run = async (term) => {
      await term.ready();
      for (const old of this.terms.filter((old) => old.term.scope == name)) {
        if (
          old.page.tab.state != "ended" &&
          old.page != page &&
          old.page.tabs.rights()[name]
        ) {
          this.violations.push(
            `${page.tab.name} overlaps ${old.page.tab.name}`,
          );
        }
        if (
          old.term.epoch > term.epoch ||
          (old.term.epoch == term.epoch && old.page != page)
        ) {
          this.violations.push(`${term.epoch} follows ${old.term.epoch}`);
        }
      }
      this.terms.push({
        page,
        term,
        at: this.scheduler.now,
        state: term.state,
      });
      return run?.(term);
    };
    return page.tabs.lead(name, checked, options);
  }

  /** Opens candidates for "sync", one after the other. */
  async candidates(...settings: Setting[]): Promise<Page[]> {
    const pages = [];
    for (const setting of settings) {
      pages.push(this.open(setting));
      this.lead(pages.at(-1)!);
      await this.pass(100 + this.channelMs);
    }
    return pages;
  }
}

/** SEEDS in the environment asks for more runs. */
export function staged(
  name: string,
  script: (stage: Stage) => Promise<void>,
  seeds = 2,
): void {
  test(name, async () => {
    for (let seed = 1; seed <= Number(process.env.SEEDS ?? seeds); seed++) {
      const stage = new Stage(new Scheduler(new Random(seed)));
      try {
        assert.ok(await stage.scheduler.run(script(stage)), "it never ends");
        assert.deepEqual(stage.violations, []);
      } catch (error) {
        console.log(`seed ${seed}`);
        throw error;
      }
    }
  });
}
