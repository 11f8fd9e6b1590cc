/* Presence without a relay: one device, made from the reports of its tabs. */
import { describe, readCapabilities } from "../tab/capabilities.js";
import type { Capabilities, Changes, Device, Options } from "../types.js";
import { decodeActivity, encodeActivity } from "../wire/activity.js";
import type { LocalTabs } from "./tabs.js";

/** A tab's last activity. The device has the one with the highest number. */
interface Activity {
  number: number;
  text: string;
}

interface Owner {
  readonly device: string;
  readonly options: Options;
}

export class Presence {
  readonly #owner: Owner;
  readonly #tabs: LocalTabs;
  readonly #capabilities: Capabilities;

  constructor(owner: Owner, tabs: LocalTabs) {
    this.#owner = owner;
    this.#tabs = tabs;
    this.#capabilities = { ...owner.options.capabilities };
  }

  change({ activity, ...others }: Changes<unknown>): void {
    Object.assign(this.#capabilities, others);
    this.#tabs.update(others);
    if (activity !== undefined) {
      const text = encodeActivity(this.#owner, activity);
      const number = (this.#activity?.number ?? 0) + 1;
      this.#tabs.update({ info: { number, text } satisfies Activity });
    }
  }

  get #activity(): Activity | undefined {
    return this.#tabs
      .tabs()
      .flatMap(({ info }) => (info as Activity | undefined) ?? [])
      .sort((a, b) => b.number - a.number || (a.text < b.text ? 1 : -1))[0];
  }

  get devices(): Device[] {
    const tabs = this.#tabs.tabs();
    const leaders = this.#tabs.leaders();
    const roles = leaders
      .filter(({ per, tab }) => per == "device" && tab)
      .map(({ scope }) => scope);
    const leader = leaders.find(({ scope }) => scope == "device");
    return [
      {
        device: this.#owner.device,
        presence: tabs.some(({ visible }) => visible) ? "active" : "away",
        tab: leader?.tab ?? "",
        epoch: leader?.tab ? leader.epoch : 0,
        tabs: tabs.length,
        activity: decodeActivity(this.#activity?.text) as string,
        capabilities: describe(readCapabilities(this.#capabilities)),
        features: [...new Set(tabs.flatMap(({ features }) => features))].sort(),
        ...(roles.length > 0 && { roles }),
      },
    ];
  }
}
