/* The wills that a tab keeps for its next host (host/dead-tabs.ts). */
import type { ToTab, Will } from "../host/protocol.js";

export class Wills {
  /** By the tabs' secrets. */
  readonly #known = new Map<string, Will[]>();

  get all(): Will[] | undefined {
    return this.#known.size ? [...this.#known.values()].flat() : undefined;
  }

  /** Replaces one tab's will, or else all of them. */
  take({ wills, willOf }: ToTab): void {
    const known = this.#known;
    if (willOf) {
      known.delete(`${willOf}`);
    } else if (wills) {
      known.clear();
    }
    for (const will of wills ?? []) {
      const key = `${will.open.secret}`;
      known.set(key, [...(known.get(key) ?? []), will]);
    }
  }
}
