/* The messages that outlive their page, with `queue: "indexeddb"`. Any tab of the
 * user may send them. A Web Lock lets one tab do it at a time. That only saves
 * work: the cluster and receivers drop a second copy by its id. */
import { digest, hex } from "../bytes.js";
import { failure } from "../errors.js";
import type { Envelope } from "../host/protocol.js";
import { nextOrder } from "../storage/local.js";
import { releasedPrefix } from "../storage/released.js";
import type { Core } from "../tab/core.js";
import { NOT_ALLOWED } from "../wire/wire.js";

/* A tab that holds the lock for longer may be frozen. */
const LOCK_MS = 3_000;

interface MessageRecord {
  send: Envelope;
  order: number;
  /** Of its page's device key. Only a page with that key may send it. */
  jkt?: string;
}

export interface StoredMessage {
  /** Unique in storage. */
  name: string;
  envelope: Envelope;
  /** Its position among the device's messages. */
  order: number;
  /** It was stored after this tab had started. */
  isRecent?: boolean;
  remove(): void;
}

/* A message that stays in storage is sent again, and dropped as a copy. */
const ignore = () => undefined;

/**
 * Release 0.1.0 stored messages without ids. Every tab of the device derives the
 * same id, so that receivers drop a second copy.
 */
function derivedId(device: string, name: string, { data }: Envelope): number {
  const hash = parseInt(digest(`${device}/${name}/${hex(data)}`), 36);
  return Math.floor(hash / 2 ** 12) || 1;
}

export class StoredQueue {
  readonly #core: Core;
  readonly #startOrder = nextOrder(0);
  #order = 0;
  #locking?: Promise<unknown>;
  #unlock?: () => void;

  constructor(core: Core) {
    this.#core = core;
    core.events.add("leave", () => this.unlock());
  }

  remove({ id }: Envelope): void {
    this.#core.store.transact({ remove: [["message", id!]] }).catch(ignore);
  }

  /**
   * undefined: the browser refuses to store the message, or stalls and may still
   * commit. The record stays until the message ends, or another tab would send the
   * later ones first.
   */
  async put(envelope: Envelope): Promise<StoredMessage | undefined> {
    const { store, cipher, user, linkOptions } = this.#core;
    const order = (this.#order = nextOrder(this.#order));
    const key = ["message", envelope.id!];
    const remove = () => this.remove(envelope);
    try {
      const send = cipher ? await cipher.sealed(envelope) : envelope;
      const record: MessageRecord = {
        send,
        order,
        jkt: linkOptions.prover?.jkt,
      };
      await store.transact({ user, put: [[key, record]], strict: true });
    } catch {
      return undefined;
    }
    return store.isDurable
      ? { name: `${key}`, envelope, order, remove }
      : undefined;
  }

  /** Returns the user's messages by name; undefined: storage has failed. */
  async lockAndRead(): Promise<Map<string, StoredMessage> | undefined> {
    try {
      const found = await this.#read();
      return found.size ? await this.#lock().then(() => this.#read()) : found;
    } catch {
      return undefined;
    }
  }

  unlock(): void {
    if (this.#unlock) {
      this.#unlock();
      this.#locking = this.#unlock = undefined;
    }
  }

  /** Also resolves without the lock. Tabs of older releases use the same one. */
  #lock(): Promise<unknown> {
    const { store, user } = this.#core;
    const name = `${releasedPrefix(store.location)}/${user}/queue`;
    return (this.#locking ??= new Promise((granted, reject) => {
      const hold = () =>
        new Promise<void>((done) => granted((this.#unlock = done)));
      const signal = AbortSignal.timeout(LOCK_MS);
      navigator.locks.request(name, { signal }, hold).catch(reject);
    }).catch(() => (this.#locking = undefined)));
  }

  async #read(): Promise<Map<string, StoredMessage>> {
    const core = this.#core;
    const { store, user, linkOptions } = core;
    const found = new Map<string, StoredMessage>();
    for (const record of await store.read<MessageRecord>("message")) {
      const { send: envelope, order, jkt } = record.value;
      const name = `${record.key}`;
      if (record.user != user || !store.isOfCluster(record)) {
        continue;
      }
      if (jkt && jkt != linkOptions.prover?.jkt) {
        const text =
          "an offline message is dropped: it was made with another deviceKey";
        core.failed(failure(NOT_ALLOWED, text));
        await store.remove([record]).catch(ignore);
      } else {
        envelope.id ||= derivedId(core.device, name, envelope);
        const isRecent = order > this.#startOrder;
        const remove = () => {
          store.remove([record]).catch(ignore);
        };
        found.set(name, { name, envelope, order, isRecent, remove });
      }
    }
    return found;
  }
}
