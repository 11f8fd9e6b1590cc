/* A tab's report about itself. Changes during a pending report are sent
 * together in the next one. */
import type { Owner } from "../lead/lead.js";
import { LAST_RESORT } from "../host/limits.js";
import { describe, readCapabilities } from "./capabilities.js";
import type { Capabilities, Changes, Options } from "../types.js";
import type { TabFrame, TabOpen } from "../wire/wire.js";

const LOW_PERCENT = 20;

type Whole = Required<
  Pick<
    TabOpen,
    | "capabilities"
    | "idle"
    | "late"
    | "idle_device"
    | "idle_group"
    | "features"
    | "failing"
  >
>;
interface ReportOwner extends Pick<
  Owner,
  "hasWork" | "holds" | "hasLateTimers" | "ask"
> {
  reportIdle(): boolean[];
  readonly isFailing: boolean;
}

export class Report {
  readonly #set: Capabilities;
  readonly #eligible: NonNullable<Options["eligible"]>;
  readonly #owner: ReportOwner;
  #activity?: string;
  #features: string[];
  #reported = {} as Whole;
  #asked: NonNullable<TabFrame["update"]> = {};
  #last: Promise<unknown> = Promise.resolve();
  #next?: Promise<void>;

  constructor(
    { capabilities, eligible = {}, features = [] }: Options,
    owner: ReportOwner,
  ) {
    this.#set = { ...capabilities };
    this.#features = [features].flat();
    this.#eligible = eligible;
    this.#owner = owner;
  }

  /** The app's values, from connect() and update(). */
  get given(): { capabilities: Capabilities; features: string[] } {
    return { capabilities: this.#set, features: this.#features };
  }

  get idle(): boolean {
    return this.#reported.idle;
  }

  /** Returns the complete report, for a new session. */
  whole(): Whole {
    const [idle_device, idle_group] = this.#owner.reportIdle();
    const { hasWork, holds, hasLateTimers } = this.#owner;
    const { tab = true, device = true } = this.#eligible;
    const { battery = 100, charging } = describe(readCapabilities(this.#set));
    const able =
      device == "unless-battery-low"
        ? charging || Number(battery) > LOW_PERCENT
        : device;
    // Without a function in lead(), `idle` excludes the tab. The low priority
    // is for relays that don't know `idle`.
    const priority = able && hasWork ? (this.#set.priority ?? 0) : LAST_RESORT;
    // A grant that crosses our report must not revoke it: each would cause the
    // next, because the cluster grants a baton whenever it has a contender.
    const contends = hasWork || (holds && !this.#reported.idle);
    // The new session gets this report, so drop older changes that waited.
    Object.assign(this.#asked, {
      capabilities: [],
      set_observer: false,
      set_late: false,
      set_idle: false,
      set_features: false,
      set_failing: false,
    });
    return (this.#reported = {
      capabilities: readCapabilities({ ...this.#set, priority }),
      idle: !tab || !contends,
      late: hasLateTimers,
      idle_device,
      idle_group,
      features: this.#features,
      failing: this.#owner.isFailing,
    });
  }

  change({ activity, features, ...capabilities }: Changes): Promise<void> {
    this.#features = features ? [features].flat() : this.#features;
    Object.assign(this.#set, capabilities);
    this.#activity = activity ?? this.#activity;
    this.#next ??= this.#last.then(() => {
      this.#next = undefined;
      const sent = this.#send();
      this.#last = sent.catch(() => undefined);
      return sent;
    });
    return this.#next;
  }

  async #send(): Promise<void> {
    const before = this.#reported;
    const now = this.whole();
    const activity = this.#activity;
    const capabilities = now.capabilities.filter(
      ({ key, value }) =>
        !before.capabilities?.some(
          (old) => old.key == key && old.value == value,
        ),
    );
    const sets = {
      set_activity: activity != undefined,
      set_observer: now.idle != before.idle,
      set_late: now.late != before.late,
      set_idle:
        now.idle_device != before.idle_device ||
        now.idle_group != before.idle_group,
      set_features: now.features != before.features,
      set_failing: now.failing != before.failing,
    };
    if (capabilities.length || Object.values(sets).includes(true)) {
      this.#activity = undefined;
      const observer = now.idle;
      this.#asked = { ...now, ...sets, capabilities, activity, observer };
      await this.#owner.ask({ update: this.#asked }).catch((error) => {
        // The next session would be refused for them.
        if (this.#features == now.features) {
          this.#features = before.features;
        }
        throw error;
      });
    }
  }
}
