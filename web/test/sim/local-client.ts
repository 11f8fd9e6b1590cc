/* A page's client without a URL. It claims and writes, and records that. */
import type { Baton, SharedState } from "./api.js";
import { reportError } from "./browser/events.js";
import { isBug } from "./browser/globals.js";
import { STATE_NAME } from "./client.js";
import type { Call } from "./history.js";
import type { Page } from "./page.js";
import { checkHandler } from "./rules/requests.js";

export const CLAIM_MS = 4000;
/** No client with a URL writes these keys. */
export const LOCAL_KEYS = { text: "local-text", count: "local-count" };

export class LocalClient {
  readonly name: string;
  open = true;
  readonly claims: Call[] = [];
  readonly sets: { call: Call; value: string }[] = [];
  readonly counts: Call[] = [];
  readonly reports: { text: string; at: number }[] = [];
  readonly #state: SharedState;

  constructor(
    readonly page: Page,
    readonly handle: Baton,
  ) {
    this.name = `${page.tab.name} without a URL`;
    page.world.history.localClients.push(this);
    handle.on("error", (error) => {
      page.log("local.on error", error);
      this.reports.push({ text: String(error), at: page.world.scheduler.now });
      if (isBug(error)) {
        reportError(error);
      }
    });
    handle.respond((data) => checkHandler(page, data));
    this.#state = handle.state(STATE_NAME);
    page.call("local.ready", "", () => this.#state.ready);
  }

  get live(): boolean {
    return this.open && this.page.tab.state == "running";
  }

  claim(): void {
    this.claims.push(
      this.page.call("local.claim", "", () =>
        this.handle.claim("ring", { ttl: CLAIM_MS }),
      ),
    );
  }

  set(): void {
    const value = `<${++this.page.world.history.operations}>`;
    const call = this.page.call("local.set", value, () =>
      this.#state.set(LOCAL_KEYS.text, value),
    );
    this.sets.push({ call, value });
  }

  count(): void {
    this.counts.push(
      this.page.call("local.update", "", () =>
        this.#state.update(LOCAL_KEYS.count, (count) => Number(count ?? 0) + 1),
      ),
    );
  }

  close(): void {
    this.open = false;
    this.page.call("local.close", "", () => this.handle.close());
  }

  shownState(): Record<string, unknown> {
    this.page.tab.enter();
    return { ...this.#state.all() };
  }
}
