/* Decrypts the content of a host's messages, and gives them to the tab in their
 * order. Content that doesn't decrypt is removed. */
import type { Decrypted, Received, ToTab } from "../host/protocol.js";
import type { Receive } from "../tab/link.js";
import { nextTask } from "../tab/task.js";
import {
  REFUSAL_BYTES,
  FAILURE_ERROR,
  type KeyState,
  type Grant,
  type RelayFrame,
} from "../wire/wire.js";
import type { Cipher } from "./crypt.js";
import { messageAt, termAt, valueAt } from "./contexts.js";
import { EXTRA_BYTES, type Keyring } from "./keyring.js";
import { unreadable } from "./unreadable.js";

const NOTHING = new Uint8Array();

/** A tab's broadcast to the other tabs, for those that have its key. */
export interface Tagged {
  key_id: string;
  broadcast: object;
}

/** The fields that replace a value of the cluster. */
export async function openValue(
  keyring: Keyring,
  group: string,
  key: string,
  sealed: Uint8Array,
): Promise<{ value: Uint8Array } & Decrypted> {
  const { bytes = NOTHING, why } = await keyring.open(
    sealed,
    valueAt(group, key),
  );
  return { value: bytes, sealed, unreadable: why };
}

/** A relay's limits count the encrypted bytes, which the app doesn't know. */
function explain(answer: RelayFrame): void {
  if (answer.refusal == REFUSAL_BYTES) {
    answer.message += ` (encryption adds ${EXTRA_BYTES} bytes to a value or message)`;
  }
}

export class Incoming {
  readonly #cipher: Cipher;
  readonly #deliver: Receive;
  /** The first one stays here until the tab has handled it. */
  readonly #waiting: (ToTab | Promise<ToTab>)[] = [];
  /** The tab's own knowledge may still wait in the queue. */
  #user: string;
  #closed = false;

  constructor(cipher: Cipher, receive: Receive) {
    this.#cipher = cipher;
    this.#deliver = receive;
    this.#user = cipher.tab.user;
  }

  close(): void {
    this.#closed = true;
  }

  receive(message: ToTab): void {
    this.#user ||= message.status?.user ?? "";
    const opened = this.#open(message);
    if (opened instanceof Promise || this.#waiting.length) {
      if (this.#waiting.push(opened) == 1) {
        void this.#work();
      }
    } else if (!this.#closed) {
      this.#deliver(opened);
    }
  }

  async #work(): Promise<void> {
    while (this.#waiting.length && !this.#closed) {
      try {
        const message = await this.#waiting[0];
        if (!this.#closed) {
          this.#deliver(message);
        }
      } catch (error) {
        this.#cipher.tab.failed(error);
      }
      // The tab relies on a task for each message, as from a port.
      if (this.#waiting.length > 1) {
        await nextTask();
      }
      void this.#waiting.shift();
    }
  }

  #open(message: ToTab): ToTab | Promise<ToTab> {
    const { frame, delivery } = message;
    const { grant, shared, versions } = frame ?? {};
    const tagged = message.broadcast as Tagged | undefined;
    if (tagged) {
      const known = this.#cipher.keyring.has(tagged.key_id);
      return { ...message, broadcast: known ? tagged.broadcast : undefined };
    }
    // A host gives the updates of shared state to all its tabs.
    if (shared && !this.#cipher.tab.states.sync) {
      return {};
    }
    if (frame?.re) {
      explain(frame);
    }
    // All at once: a relay could put them into one frame.
    const jobs = [
      delivery && this.#openDelivery(delivery),
      grant?.state.length && this.#openGrant(grant),
      ...this.#openValues([
        ...(shared?.keys ?? []),
        ...(versions?.versions ?? []),
      ]),
    ].filter((job) => job instanceof Promise);
    return jobs.length ? Promise.all(jobs).then(() => message) : message;
  }

  get #group(): string {
    return this.#cipher.groupOf(this.#user);
  }

  async #openDelivery(delivery: Received): Promise<void> {
    const { keyring, tab } = this.#cipher;
    const { data, device, answers, failed = 0 } = delivery;
    if (answers && failed > FAILURE_ERROR) {
      delivery.data = NOTHING;
    } else if (device || answers || !tab.options.plainBackend) {
      // Offline, a tab of the same host may not know the user.
      const groups = delivery.local ? [this.#group, ""] : [this.#group];
      const contexts = groups.map((group) => messageAt(group, delivery));
      const { bytes = NOTHING, why } = await keyring.open(data, ...contexts);
      delivery.data = bytes;
      delivery.unreadable = why;
    }
  }

  async #openGrant(grant: Grant): Promise<void> {
    const { keyring, tab } = this.#cipher;
    const context = termAt(this.#group, tab.linkOptions.slot);
    const { bytes = NOTHING, why } = await keyring.open(grant.state, context);
    grant.state = bytes;
    if (why) {
      tab.failed(unreadable("the last leader's term.state", why));
    }
  }

  #openValues(values: KeyState[]): Promise<unknown>[] {
    const { keyring } = this.#cipher;
    return values
      .filter(({ deleted }) => !deleted)
      .map(async (one) =>
        Object.assign(
          one,
          await openValue(keyring, this.#group, one.key, one.value),
        ),
      );
  }
}
