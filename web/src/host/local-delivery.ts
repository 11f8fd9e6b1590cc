/* Messages between the tabs of one host, which need no relay. If a message also
 * takes the relay, the tabs drop its second copy by its id. */
import { userOf } from "../rooms/names.js";
import {
  FEATURE_KEPT,
  TARGET_ALL,
  TARGET_DEVICE,
  TARGET_LEADER,
  TARGET_TAB,
  TARGET_USER,
} from "../wire/wire.js";
import { findRole, leaderSession } from "./group.js";
import type { Host } from "./host.js";
import { HELD_MAX } from "./limits.js";
import type { Envelope, HostTab, Received } from "./protocol.js";

interface Audience {
  tabs: HostTab[];
  /** The message has no other receiver. */
  isComplete: boolean;
}

export class LocalDelivery {
  readonly #host: Host;
  /**
   * For each tab, by id: the copies of its kept messages that the relay hasn't
   * answered. A tab that opens later needs them before the next ones.
   */
  readonly #unanswered = new WeakMap<HostTab, Map<number, Received>>();
  /** The ids of the last messages with `latest` that the tabs had a copy of. */
  readonly #latest = new Set<number>();

  constructor(host: Host) {
    this.#host = host;
  }

  /** Returns true if the message needn't go to the relay. */
  deliver(from: HostTab, send: Envelope): boolean {
    const audience = this.#audienceOf(from, send);
    if (!audience) {
      return false;
    }
    const delivery = {
      ...send,
      device: this.#host.device,
      tab: from.name,
      session: from.session,
      level: 0,
      epoch: 0,
      per_device: !!send.device,
      local: audience.isComplete ? "only" : "copy",
    } as Received;
    audience.tabs.forEach((tab) => tab.port.postMessage({ delivery }));
    const copies = this.#unanswered.get(from) ?? new Map();
    if (send.keep && !audience.isComplete && copies.size < HELD_MAX) {
      this.#unanswered.set(from, copies.set(send.id, delivery));
    }
    if (send.latest && this.#latest.add(send.id!).size > HELD_MAX) {
      this.#latest.delete(this.#latest.values().next().value!);
    }
    return audience.isComplete;
  }

  /** A tab that has just opened would get this copy after newer messages. */
  isOutdated({ device, id }: Received): boolean {
    return device == this.#host.device && this.#latest.has(id);
  }

  /** The relay has answered. Returns true if the host's tabs had a copy. */
  settle(from: HostTab, { id = 0 }: Envelope): boolean {
    return !!this.#unanswered.get(from)?.delete(id);
  }

  catchUp(to: HostTab): void {
    for (const from of this.#host.pages) {
      this.#unanswered
        .get(from)
        ?.forEach((delivery) => to.port.postMessage({ delivery }));
    }
  }

  /** undefined: only the relay may deliver the message. */
  #audienceOf(from: HostTab, send: Envelope): Audience | undefined {
    const { pages, device, group, connection } = this.#host;
    const { target, name, keep } = send;
    const own = target == TARGET_USER ? userOf(device) : device;
    // The relay checks the term of a leader's message.
    if ((send.device || own) != own || send.epoch || send.viaRelay) {
      return undefined;
    }
    const others = pages.filter((tab) => tab != from);
    const one = (tab?: HostTab) => tab && { tabs: [tab], isComplete: true };
    // An older relay drops a message's id, so tabs couldn't recognize its copy.
    const hasIds =
      (connection.welcome?.features ?? FEATURE_KEPT) & FEATURE_KEPT;
    const some = hasIds ? { tabs: others, isComplete: false } : undefined;
    // Offline, each attempt to connect has a roll call, which a request can't await.
    const isCall = !connection.isOpen && (send.request ?? send.answers);
    const named = (name?: string) =>
      one(
        pages.find((tab) => name && tab.name == name && (tab.open ?? isCall)),
      );
    if (send.role) {
      const holder = findRole(group.roles, send.role, send.device);
      return holder?.device == device ? named(holder.tab) : undefined;
    }
    switch (target) {
      case TARGET_TAB:
        return named(name);
      case TARGET_LEADER: {
        const leader = leaderSession(group, device, send.device);
        return one(pages.find(({ session }) => leader && session == leader));
      }
      case TARGET_DEVICE:
        if (this.#host.hasAllTabs) {
          return { tabs: others, isComplete: true };
        }
        return keep ? some : undefined;
      case TARGET_ALL:
      case TARGET_USER:
        return some;
    }
  }
}
