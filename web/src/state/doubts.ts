/* Finds out from a key's history whether a write has already taken effect.
 *
 * The cluster recognizes a repeat by its id, but only while it keeps that version.
 * Where neither storage nor the history can tell, the write fails with UNKNOWN. */
import type { Core } from "../tab/core.js";
import {
  isTemporary,
  OK,
  UNKNOWN,
  type KeyState,
  type RelayFrame,
} from "../wire/wire.js";
import type { Journal } from "./journal.js";
import { entryOf, type Entry } from "./map.js";
import { wasNotApplied, type Replica } from "./replica.js";
import { markConfirmed, markRefused, type Write } from "./write.js";

/* The length of a key's history, unless a policy shortens it. */
const VERSIONS_KEPT = 10;

/** `final`: the write isn't tried again, although its status is temporary. */
export type Answer = RelayFrame & { final?: boolean };

export interface DoubtsOwner {
  readonly page: number;
  readonly replica: Replica;
  readonly journal: Journal;
  /** Resolves when the replica has what the other tabs have stored. */
  readStorage(): Promise<void>;
  /** Learns what other tabs did with this page's write. False: storage failed. */
  refresh(write: Write): Promise<boolean>;
  /** The write's state has changed. The owner's next step passes that on. */
  changed(write: Write): void;
}

const versionsIn = ({ versions }: RelayFrame): Entry[] =>
  versions?.versions.map((one) => entryOf(one, 0)) ?? [];

export class Doubts {
  readonly #core: Core;
  readonly #owner: DoubtsOwner;

  constructor(core: Core, owner: DoubtsOwner) {
    this.#core = core;
    this.#owner = owner;
  }

  /**
   * For this page's update, whose key may have changed because another tab has
   * applied it. Storage knows that, and the history stands in if storage fails.
   * Returns the relay's answer if the search must be repeated.
   */
  async searchAttempts(write: Write): Promise<Answer | undefined> {
    const { key, id } = write;
    if (await this.#owner.refresh(write)) {
      return undefined;
    }
    const history = await this.#core.attempt({ history: { key } });
    if (isTemporary(history.status)) {
      return history;
    }
    if (write.state == "unsent") {
      const versions = versionsIn(history);
      const applied = versions.find((one) => one.id == id);
      if (applied) {
        write.text = applied.text;
        markConfirmed(write, applied.revision);
      } else if (history.status || !wasNotApplied(write, versions)) {
        const message = `another tab may have sent update("${key}"), and the key has changed too often to tell if it was applied`;
        markRefused(write, { status: UNKNOWN, message });
      }
      this.#owner.changed(write);
    }
    return undefined;
  }

  /**
   * Storage loses its last changes in a stall or a loss of power. It may then hold
   * a write that was confirmed long ago. A conditional one can do no harm.
   */
  mayBeOutdated(write: Write): boolean {
    const { replica, page } = this.#owner;
    return (
      write.kind == "set" &&
      write.page != page &&
      replica.map.revisionOf(write.key) > replica.revisionBefore(write)
    );
  }

  /** The cluster has forgotten such a write's id, and would apply it again. */
  async refuseIfOutdated(write: Write): Promise<Answer | undefined> {
    const { replica, journal } = this.#owner;
    const { key, id, order, madeAt = order } = write;
    const history = await this.#core.attempt({ history: { key } });
    if (isTemporary(history.status)) {
      return { ...history, status: UNKNOWN };
    }
    const versions = history.versions?.versions ?? [];
    const before = replica.revisionBefore(write);
    // An offline page's map may have lacked earlier versions, so the time counts too.
    const isRecent = (one: KeyState) =>
      one.revision > before && journal.expiry.toLocal(one.wall_ms) > madeAt;
    const own = versions.filter(
      (one) => one.writer == this.#core.device && isRecent(one),
    );
    // Its page had seen a version that is newer than this write.
    const isPassed = own.some(({ based_on }) =>
      versions.some((one) => one.revision == based_on && isRecent(one)),
    );
    // A shorter history may begin with the key's first version.
    const mayBeForgotten =
      versions.length >= VERSIONS_KEPT &&
      versions.every((one) => one.revision > before) &&
      // The oldest one may have been under way when the page made this write.
      own.some((one) => one != versions.at(-1));
    const isOutdated =
      (isPassed || mayBeForgotten) && versions.every((one) => one.id != id);
    if (isOutdated || own.length) {
      await this.#owner.readStorage();
    }
    // Storage may show that a later write has replaced this one. With the history,
    // that is proof enough even if the write's page had no map.
    if (own.length && replica.hasLaterConfirmed(write, Date.now())) {
      return { status: OK };
    }
    const message = `this device has since changed "${key}" too often to tell if the write was applied`;
    return isOutdated ? { status: UNKNOWN, message, final: true } : undefined;
  }

  /**
   * The cluster knows a write's id only while it keeps that version. So after a
   * lost answer, CONFLICT may also mean that the update was applied long ago.
   */
  async verify(write: Write, conflict: RelayFrame): Promise<Answer> {
    const history = await this.#core.attempt({ history: { key: write.key } });
    const versions = versionsIn(history);
    if (
      isTemporary(history.status) ||
      versions.some(({ id }) => id == write.id)
    ) {
      return { ...conflict, status: UNKNOWN, retry_ms: history.retry_ms };
    }
    if (!history.status && wasNotApplied(write, versions)) {
      return conflict;
    }
    const message = `the answer to update("${write.key}") was lost, and the key has changed too often to tell if it was applied`;
    return { ...conflict, status: UNKNOWN, message, final: true };
  }
}
