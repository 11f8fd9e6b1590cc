/* The option `encrypt`. It sits between a tab and its host, so the rest of the
 * tab has only plaintext, and the host only ciphertext:
 *
 *    tab --outgoing.ts--> host        state --stored.ts--> IndexedDB
 *    tab <--incoming.ts-- host        term.state --handoff.ts--> goodbye
 *
 * The tab gets its way to the host only after the keys are ready, so nothing can
 * leave before. */
import type { StateStore } from "../state/store.js";
import type { connectHost } from "../tab/link.js";
import type { Tab } from "../tab/tab.js";
import type { Key } from "../types.js";
import type { Envelope } from "../host/protocol.js";
import { fromUtf8 } from "../bytes.js";
import { Handoff } from "./handoff.js";
import { Incoming } from "./incoming.js";
import { Outgoing, sealSend } from "./outgoing.js";
import { isEncrypted, keyringOf, type Keyring } from "./keyring.js";
import { sealedStore } from "./stored.js";
import { Sequencer } from "./sequencer.js";

type Connect = typeof connectHost;

export class Cipher {
  readonly tab: Tab;
  readonly keyring: Keyring;
  readonly sequencer = new Sequencer();
  /** The page closes or freezes, so Web Crypto may never answer. */
  away = false;
  readonly #handoff: Handoff;

  constructor(tab: Tab, keyring: Keyring) {
    this.tab = tab;
    this.keyring = keyring;
    this.#handoff = new Handoff(this);
    tab.events.add("leave", () => {
      this.away = true;
      this.sequencer.hurry();
    });
  }

  /**
   * A room has the name that the app has asked for, whatever a relay says. Nor
   * can a relay name a user who looks like a room, or like several fields.
   */
  groupOf(named = this.tab.user): string {
    const { room } = this.tab.linkOptions;
    const user = named.replace(/\0|\/baton-room:/g, "/?");
    return room && user ? `${user.split("/")[0]}/baton-room:${room}` : user;
  }

  /** Returns a way to the host that encrypts and decrypts. */
  around(connect: Connect): Connect {
    return (options, receive) => {
      const incoming = new Incoming(this, (message) => {
        receive(message);
        if (message.frame?.grant ?? message.frame?.ping) {
          this.prepare();
        }
      });
      const link = connect(options, (message) => incoming.receive(message));
      const outgoing = new Outgoing(this, link, incoming);
      this.away = false;
      return {
        get transport() {
          return link.transport;
        },
        post: (message) => outgoing.post(message),
        close: () => {
          incoming.close();
          link.close();
        },
      };
    };
  }

  /** term.state may have changed. */
  prepare(): void {
    void this.#handoff.prepare();
  }

  /** Ends the terms, and resolves when a goodbye would lose nothing. */
  async finish(): Promise<void> {
    for (const lead of this.tab.leads) {
      lead.hold();
      lead.end("closed");
    }
    await this.#handoff.prepare();
    await this.sequencer.after();
  }

  // --- for storage ---

  /** Encrypts a message for storage. Calls resolve in their order. */
  sealed(send: Envelope): Promise<Envelope> {
    return this.sequencer.after(sealSend(this, send));
  }

  store(inner: StateStore): StateStore {
    return sealedStore(this, inner);
  }

  /** The text of a cluster's value that isn't encrypted. */
  plaintextOf(value: Uint8Array): string | undefined {
    return isEncrypted(value) ? undefined : fromUtf8(value);
  }
}

export async function cipherFor(tab: Tab): Promise<Cipher> {
  const { encrypt } = tab.options;
  // The app may have wiped the key's bytes since, and a passphrase takes long.
  const { page } = tab.linkOptions;
  const shared = page?.options.encrypt === encrypt && page?.cipher?.keyring;
  return new Cipher(tab, await (shared || keyringOf(encrypt as Key | Key[])));
}
