/* Decrypts the content of a host's messages, and gives them to the tab in their
 * order. Content that doesn't decrypt is removed.
 *
 * All decryptions run at once. The tab relies on a task for each message, as from
 * a port. So each ready message asks for its task at once, and a busy app delays
 * a backlog only once. A ping keeps the tab's rights, so it passes waiting data. */
import type { Decrypted, Received, ToTab } from "../host/protocol.js";
import type { Receive } from "../tab/link.js";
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

/** Unwraps a message for a room's tab or a contender. */
const innermost = (message: ToTab): ToTab =>
  message.inner ? innermost(message.inner) : message;

/**
 * A ping must not renew a right that an earlier message ends. Its echo also tells
 * the relay that the tab has read the earlier refusals of messages.
 */
function precedesPings(message: ToTab): boolean {
  const { rollCall, status, wills, frame = {} } = innermost(message);
  const { ping, state, grant, revoke } = frame;
  const isRefusal = frame.status && !frame.written;
  return !!(
    rollCall ||
    status ||
    wills ||
    ping ||
    state ||
    grant ||
    revoke ||
    isRefusal
  );
}

export class Incoming {
  readonly #cipher: Cipher;
  readonly #deliver: Receive;
  readonly #waiting: { message: ToTab; isReady: boolean }[] = [];
  /** So many of the first ones have asked for their tasks. */
  #due = 0;
  #tasks?: MessageChannel;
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
    this.#waiting.length = 0;
    this.#tasks?.port1.close();
  }

  receive(message: ToTab): void {
    if (this.#closed) {
      return;
    }
    this.#user ||= message.status?.user ?? "";
    const waiting = this.#waiting;
    const opened = this.#open(message);
    const at = innermost(message).frame?.ping
      ? waiting.findLastIndex((one) => precedesPings(one.message)) + 1
      : waiting.length;
    if (opened instanceof Promise) {
      const entry = { message, isReady: false };
      waiting.push(entry);
      void opened
        .catch((error) => {
          entry.message = {};
          this.#cipher.tab.failed(error);
        })
        .then(() => {
          entry.isReady = true;
          this.#askForTasks();
        });
    } else if (at) {
      waiting.splice(at, 0, { message: opened, isReady: true });
      this.#askForTasks();
    } else {
      this.#deliver(opened);
    }
  }

  #askForTasks(): void {
    for (; this.#waiting[this.#due]?.isReady; this.#due++) {
      const { port1, port2 } = (this.#tasks ??= new MessageChannel());
      port1.onmessage ??= () => this.#deliverFirst();
      port2.postMessage(0);
    }
  }

  #deliverFirst(): void {
    this.#due--;
    try {
      if (!this.#closed) {
        this.#deliver(this.#waiting.shift()!.message);
      }
    } catch (error) {
      this.#cipher.tab.failed(error);
    }
  }

  /** A promise resolves when the message itself has its plaintext. */
  #open(message: ToTab): ToTab | Promise<unknown> {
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
    return jobs.length ? Promise.all(jobs) : message;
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
