/* Encrypts the content of a tab's posts to its host, and keeps their order. */
import type { Ask, Envelope, ToHost } from "../host/protocol.js";
import type { Link } from "../tab/link.js";
import {
  INVALID,
  NOT_ALLOWED,
  FAILURE_ERROR,
  TARGET_BACKEND,
} from "../wire/wire.js";
import type { Cipher } from "./crypt.js";
import type { Incoming, Tagged } from "./incoming.js";
import { messageAt, termAt, valueAt } from "./contexts.js";

const NO_KEY =
  'the backend has no key, so nothing was sent: give connect() "plainBackend: true" to talk to it without encryption';

/** An answer that says only that no handler ran. */
const isEmpty = ({ failed = 0 }: Envelope): boolean => failed > FAILURE_ERROR;

const isForBackend = ({ target, answers, device }: Envelope): boolean =>
  target == TARGET_BACKEND || (!!answers && !device);

/**
 * Before a relay has named the user, a message is bound to none. Then the host
 * may give it only to its own tabs.
 */
const withData = (
  send: Envelope,
  group: string,
  data: Uint8Array,
): Envelope => ({
  ...send,
  data,
  sealed: true,
  route: group ? send.route : "local",
});

export async function sealSend(
  cipher: Cipher,
  send: Envelope,
): Promise<Envelope> {
  const group = cipher.groupOf();
  const data = await cipher.keyring.seal(send.data, messageAt(group, send));
  return withData(send, group, data);
}

export class Outgoing {
  readonly #cipher: Cipher;
  readonly #link: Link;
  readonly #incoming: Incoming;
  /** A message has found no keystream, so no later one may pass it. */
  #stuck = false;

  constructor(cipher: Cipher, link: Link, incoming: Incoming) {
    this.#cipher = cipher;
    this.#link = link;
    this.#incoming = incoming;
  }

  post(message: ToHost): boolean | void {
    const { ask, broadcast, echo, deposit, inner } = message;
    const { sequencer, keyring, away, tab } = this.#cipher;
    const link = this.#link;
    const send = ask?.send;
    if (send && isForBackend(send) && !isEmpty(send)) {
      if (!tab.options.plainBackend) {
        return this.#refuse(ask, NOT_ALLOWED, NO_KEY);
      }
    } else if (ask && this.#sealLater(ask)) {
      return;
    }
    const tagged =
      broadcast && ({ key_id: keyring.id, broadcast } satisfies Tagged);
    const post = () => link.post(tagged ? { broadcast: tagged } : message);
    // Echoes, tokens and proofs keep the tab's rights, so they wait for no data.
    // Other tabs must not hear of a write before storage does. Rooms have their
    // own order. A contender's term must end after its page's last messages.
    const isInOrder = message.contender && !(inner!.echo ?? inner!.deposit);
    if (
      away ||
      echo ||
      deposit ||
      message.token ||
      message.proof ||
      (inner && !isInOrder) ||
      (sequencer.isEmpty && !broadcast)
    ) {
      return post();
    }
    sequencer.add({ run: post, hurry: post });
  }

  #refuse({ id: re }: Ask, status: number, message: string): void {
    const frame = { re, status, message };
    queueMicrotask(() => this.#incoming.receive({ frame }));
  }

  /** False: the request has nothing to encrypt. */
  #sealLater(ask: Ask): boolean {
    const ready = this.#seal(ask)?.catch((error) =>
      this.#refuse(ask, INVALID, `it can't be encrypted: ${String(error)}`),
    );
    if (ready && this.#cipher.away) {
      this.#hurry(ask);
    } else if (ready) {
      this.#cipher.sequencer.add({
        ready,
        run: (sealed) => sealed && this.#link.post({ ask: sealed }),
        hurry: () => this.#hurry(ask),
      });
    }
    return !!ready;
  }

  /**
   * The page leaves. Only messages need a keystream, since storage has its writes, and
   * the goodbye its state. The tab treats the other answers as lost.
   */
  #hurry({ id, send }: Ask): void {
    if (send && !this.#stuck) {
      const group = this.#cipher.groupOf();
      const data = this.#cipher.keyring.sealNow(
        send.data,
        messageAt(group, send),
      );
      this.#stuck = !data;
      if (data) {
        this.#link.post({ ask: { id, send: withData(send, group, data) } });
      }
    }
  }

  #seal(ask: Ask): Promise<Ask> | undefined {
    const { id, send, put, resign, yielded } = ask;
    const cipher = this.#cipher;
    const { keyring, tab } = cipher;
    const group = cipher.groupOf();
    if (send && !send.sealed && !isEmpty(send)) {
      return sealSend(cipher, send).then((send) => ({ id, send }));
    }
    if (put && !put.deleted) {
      return keyring
        .seal(put.value!, valueAt(group, put.key!))
        .then((value) => ({ id, put: { ...put, value } }));
    }
    const plain = (resign ?? yielded)?.state;
    if (plain?.length) {
      return keyring
        .seal(plain, termAt(group, tab.linkOptions.slot))
        .then((state) =>
          resign
            ? { id, resign: { ...resign, state } }
            : { id, yielded: { ...yielded!, state } },
        );
    }
  }
}
