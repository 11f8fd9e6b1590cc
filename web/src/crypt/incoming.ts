/* Decrypts the content of a host's messages, and gives them to the tab in their
 * order. Content that doesn't decrypt is removed. */
import type { ToTab } from "../host/talk.js";
import type { KeyState, StateFrame } from "../state/wire.js";
import type { Receive } from "../tab/link.js";
import { nextTask } from "../tab/task.js";
import {
  INVALID,
  LIMIT,
  THREW,
  type Delivery,
  type Grant,
  type RelayFrame,
} from "../wire/wire.js";
import type { Cipher } from "./crypt.js";
import { messageAt, termAt, valueAt } from "./places.js";
import { EXTRA_BYTES, type Ring } from "./ring.js";
import { unreadable } from "./unreadable.js";

const NOTHING = new Uint8Array();

/** A tab's word to the other tabs, for those that have its key. */
export interface Tagged {
  key_id: string;
  told: unknown;
}

/** The fields that replace a value of the cluster. */
export async function openValue(
  ring: Ring,
  group: string,
  key: string,
  sealed: Uint8Array,
): Promise<Pick<KeyState, "value" | "sealed" | "unreadable">> {
  const { bytes = NOTHING, why } = await ring.open(sealed, valueAt(group, key));
  return { value: bytes, sealed, unreadable: why };
}

/** A relay's limits count the encrypted bytes, which the app doesn't know. */
function explain(answer: Pick<RelayFrame, "status" | "message">): void {
  const { status, message = "" } = answer;
  if ((status == LIMIT || status == INVALID) && /bytes/.test(message)) {
    answer.message += ` (encryption adds ${EXTRA_BYTES} bytes to a value or message)`;
  }
}

export class Incoming {
  readonly #cipher: Cipher;
  readonly #receive: Receive;
  /** The first one stays here until the tab has handled it. */
  readonly #waiting: (ToTab | Promise<ToTab>)[] = [];
  /** The tab's own knowledge may still wait in the queue. */
  #user: string;
  #closed = false;

  constructor(cipher: Cipher, receive: Receive) {
    this.#cipher = cipher;
    this.#receive = receive;
    this.#user = cipher.tab.user;
  }

  close(): void {
    this.#closed = true;
  }

  hear(message: ToTab): void {
    this.#user ||= message.status?.user ?? "";
    const opened = this.#open(message);
    if (opened instanceof Promise || this.#waiting.length) {
      if (this.#waiting.push(opened) == 1) {
        void this.#work();
      }
    } else if (!this.#closed) {
      this.#receive(opened);
    }
  }

  async #work(): Promise<void> {
    while (this.#waiting.length && !this.#closed) {
      try {
        const message = await this.#waiting[0];
        if (!this.#closed) {
          this.#receive(message);
        }
      } catch (error) {
        this.#cipher.tab.failed(error);
      }
      // Parts rely on a task for each message, as from a port.
      if (this.#waiting.length > 1) {
        await nextTask();
      }
      void this.#waiting.shift();
    }
  }

  #open(message: ToTab): ToTab | Promise<ToTab> {
    const { frame, raw = frame?.raw } = message;
    const { delivery, grant } = frame ?? {};
    const tagged = message.told as Tagged | undefined;
    if (tagged) {
      const known = this.#cipher.ring.has(tagged.key_id);
      return { ...message, told: known ? tagged.told : undefined };
    }
    if (frame?.re) {
      explain(frame);
    }
    // All at once: a relay could put them into one frame.
    const jobs = [
      delivery && this.#openDelivery(delivery),
      grant?.state.length && this.#openGrant(grant),
      ...(raw ? this.#openValues(raw) : []),
    ].filter((job) => job instanceof Promise);
    return jobs.length ? Promise.all(jobs).then(() => message) : message;
  }

  get #group(): string {
    return this.#cipher.groupOf(this.#user);
  }

  async #openDelivery(delivery: Delivery): Promise<void> {
    const { ring, tab } = this.#cipher;
    const { data, device, answers, failed = 0 } = delivery;
    if (answers && failed > THREW) {
      delivery.data = NOTHING;
    } else if (device || answers || !tab.options.plainBackend) {
      // Only the host's own copies have a `target`. Offline, their senders may
      // not know the user.
      const groups = "target" in delivery ? [this.#group, ""] : [this.#group];
      const places = groups.map((group) => messageAt(group, delivery));
      const { bytes = NOTHING, why } = await ring.open(data, ...places);
      delivery.data = bytes;
      delivery.unreadable = why;
    }
  }

  async #openGrant(grant: Grant): Promise<void> {
    const { ring, tab } = this.#cipher;
    const place = termAt(this.#group, tab.linkOptions.slot);
    const { bytes = NOTHING, why } = await ring.open(grant.state, place);
    grant.state = bytes;
    if (why) {
      tab.failed(unreadable("the last leader's term.state", why));
    }
  }

  /** A host gives the updates of shared state to all its tabs. */
  #openValues(raw: Uint8Array): Promise<unknown>[] {
    const { ring, tab, schema, opened } = this.#cipher;
    if (!tab.fronts.size) {
      return [];
    }
    let frame: unknown;
    try {
      frame = tab.tools.decode(schema, "RelayFrame", raw);
    } catch (error) {
      tab.failed(error);
      return [];
    }
    const { shared, versions } = frame as StateFrame;
    explain(frame as StateFrame);
    opened.set(raw, frame as StateFrame);
    return [...(shared?.keys ?? []), ...(versions?.versions ?? [])]
      .filter(({ deleted }) => !deleted)
      .map(async (one) =>
        Object.assign(
          one,
          await openValue(ring, this.#group, one.key, one.value),
        ),
      );
  }
}
