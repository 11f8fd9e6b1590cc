/* Encrypts the content of a tab's posts to its host, and keeps their order. */
import type { ToHost } from "../host/talk.js";
import { FIELDS, type Requests } from "../state/wire.js";
import type { Link } from "../tab/link.js";
import {
  INVALID,
  NOT_ALLOWED,
  THREW,
  TO_BACKEND,
  type TabFrame,
  type TabSend,
} from "../wire/wire.js";
import type { Cipher } from "./crypt.js";
import type { Incoming, Tagged } from "./incoming.js";
import { messageAt, termAt, valueAt } from "./places.js";

const NO_KEY =
  'the backend has no key, so nothing was sent: give connect() "plainBackend: true" to talk to it without encryption';

/** An answer that says only that no handler ran. */
const isEmpty = ({ failed = 0 }: TabSend): boolean => failed > THREW;

const isForBackend = ({ target, answers, device }: TabSend): boolean =>
  target == TO_BACKEND || (!!answers && !device);

/**
 * Before a relay has named the user, a message is bound to none. Without
 * `first`, the host gives it only to its own tabs (messages/line.ts).
 */
const withData = (send: TabSend, group: string, data: Uint8Array): TabSend => ({
  ...send,
  data,
  sealed: true,
  first: !!group && send.first,
});

export async function sealSend(
  cipher: Cipher,
  send: TabSend,
): Promise<TabSend> {
  const group = cipher.groupOf();
  const data = await cipher.ring.seal(send.data, messageAt(group, send));
  return withData(send, group, data);
}

export class Outgoing {
  readonly #cipher: Cipher;
  readonly #link: Link;
  readonly #incoming: Incoming;
  /** A message has found no pad, so no later one may pass it. */
  #stuck = false;

  constructor(cipher: Cipher, link: Link, incoming: Incoming) {
    this.#cipher = cipher;
    this.#link = link;
    this.#incoming = incoming;
  }

  post(message: ToHost): boolean | void {
    const { ask, told, echo, deposit, inner } = message;
    const { turns, ring, away, tab } = this.#cipher;
    const link = this.#link;
    const send = ask?.send;
    if (send && isForBackend(send) && !isEmpty(send)) {
      if (!tab.options.plainBackend) {
        return this.#refuse(ask, NOT_ALLOWED, NO_KEY);
      }
    } else if (ask && this.#sealLater(ask)) {
      return;
    }
    const tagged = told && ({ key_id: ring.id, told } satisfies Tagged);
    const post = () => link.post(tagged ? { told: tagged } : message);
    // Other tabs must not hear of a write before storage does. Rooms and
    // contenders have their own order.
    if (away || echo || deposit || inner || (turns.isEmpty && !told)) {
      return post();
    }
    turns.add({ run: post, hurry: post });
  }

  #refuse({ id: re }: TabFrame, status: number, message: string): void {
    const frame = { re, status, message };
    queueMicrotask(() => this.#incoming.hear({ frame }));
  }

  /** False: the request has nothing to encrypt. */
  #sealLater(ask: TabFrame): boolean {
    const ready = this.#seal(ask)?.catch((error) =>
      this.#refuse(ask, INVALID, `it can't be encrypted: ${String(error)}`),
    );
    if (ready && this.#cipher.away) {
      this.#hurry(ask);
    } else if (ready) {
      this.#cipher.turns.add({
        ready,
        run: (sealed) => sealed && this.#link.post({ ask: sealed }),
        hurry: () => this.#hurry(ask),
      });
    }
    return !!ready;
  }

  /**
   * The page leaves. Only messages need a pad, since storage has its writes, and
   * the goodbye its state. The tab treats the other answers as lost.
   */
  #hurry({ id, send }: TabFrame): void {
    if (send && !this.#stuck) {
      const group = this.#cipher.groupOf();
      const data = this.#cipher.ring.sealNow(send.data, messageAt(group, send));
      this.#stuck = !data;
      if (data) {
        this.#link.post({ ask: { id, send: withData(send, group, data) } });
      }
    }
  }

  #seal(ask: TabFrame): Promise<TabFrame> | undefined {
    const { id, send, part, resign, yielded } = ask;
    const cipher = this.#cipher;
    const { ring, tab, schema } = cipher;
    const { encode, decode } = tab.tools;
    const group = cipher.groupOf();
    if (send && !send.sealed && !isEmpty(send)) {
      return sealSend(cipher, send).then((send) => ({ id, send }));
    }
    if (part?.field == FIELDS.put) {
      const put = decode(schema, "put", part.data) as Requests["put"];
      return put.deleted
        ? undefined
        : ring.seal(put.value, valueAt(group, put.key)).then((value) => ({
            id,
            part: { ...part, data: encode(schema, "put", { ...put, value }) },
          }));
    }
    const plain = (resign ?? yielded)?.state;
    if (plain?.length) {
      return ring
        .seal(plain, termAt(group, tab.linkOptions.slot))
        .then((state) =>
          resign
            ? { id, resign: { ...resign, state } }
            : { id, yielded: { ...yielded!, state } },
        );
    }
  }
}
