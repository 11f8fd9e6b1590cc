/* Reports to on("error") the stored writes that won't arrive. Their pages have
 * ended, so no promise can reject. */
import { failure } from "../errors.js";
import type { Core } from "../tab/core.js";
import { NOT_ALLOWED, UNAVAILABLE } from "../wire/wire.js";
import type { Saved } from "./store.js";
import type { Sync } from "./sync.js";
import { steady } from "./time.js";
import type { Write } from "./write.js";

/* A living page reports and removes its refused write within this time. */
const REPORT_MS = 5_000;

export class Losses {
  readonly #core: Core;
  readonly #sync: Sync;
  /** The ids of the dropped and stranded writes that the app knows of. */
  readonly #reported = new Set<number>();
  /** By id: when this tab first found another page's refusal in storage. */
  #refusedSince = new Map<number, number>();

  constructor(core: Core, sync: Sync) {
    this.#core = core;
    this.#sync = sync;
  }

  report({ dropped, stranded, refused }: Saved): void {
    this.#reportRefusals(refused);
    const report = (
      status: number,
      { id, key, outcome }: Write,
      rest: string,
    ) => {
      if (!outcome && !this.#reported.has(id)) {
        this.#reported.add(id);
        this.#core.failed(
          failure(status, `an offline write of "${key}" ${rest}`),
        );
      }
    };
    for (const write of dropped) {
      const why =
        write.jkt && write.jkt != this.#core.linkOptions.prover?.jkt
          ? "it was made with another deviceKey"
          : `it may be ${write.user}'s or ${this.#sync.replica.user}'s. Name the user in connect()'s option "scope"`;
      report(NOT_ALLOWED, write, `is dropped: ${why}`);
    }
    for (const write of stranded) {
      const rest =
        "waits for other relays, which may serve another cluster: list one of them";
      report(UNAVAILABLE, write, rest);
    }
  }

  /** Reports the refusals whose pages have ended before they could. */
  #reportRefusals(refused: Write[]): void {
    const before = this.#refusedSince;
    this.#refusedSince = new Map();
    for (const write of refused.filter(({ page }) => page != this.#sync.page)) {
      const since = before.get(write.id) ?? steady();
      if (steady() < since + REPORT_MS || this.#core.closed.aborted) {
        this.#refusedSince.set(write.id, since);
      } else {
        this.reportRefusal(write);
        this.#sync.journal.discard(write);
      }
    }
  }

  reportRefusal({ key, outcome }: Write): void {
    const text = `a stored write of "${key}" was refused: ${outcome!.message}`;
    this.#core.failed(failure(outcome!.status, text));
  }
}
