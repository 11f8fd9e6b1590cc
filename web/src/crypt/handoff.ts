/* term.state for a goodbye. A closing page can't wait for Web Crypto, and may
 * lead in more rooms and slots than it has keystreams. So this encrypts the state
 * ahead: after each assignment, grant and ping. Only a later one needs a keystream. */
import type { Will } from "../host/protocol.js";
import { pack } from "../lead/lead.js";
import { fromUtf8 } from "../bytes.js";
import type { Cipher } from "./crypt.js";
import { termAt } from "./contexts.js";
import type { Context } from "./keyring.js";

/** A goodbye reports a state that can't be sent. */
const SILENT = { failed: () => undefined };

interface Prepared {
  /** The state of an earlier term must not pass on. */
  epochs: string;
  text: string;
  sealed: Uint8Array;
}

export class Handoff {
  readonly #cipher: Cipher;
  #prepared?: Prepared;
  #last: Promise<unknown> = Promise.resolve();
  #next?: Promise<void>;

  /** Before other listeners, which may send the goodbye. */
  constructor(cipher: Cipher) {
    this.#cipher = cipher;
    cipher.tab.events.add("will", (will) => this.#replace(will));
  }

  get #epochs(): string {
    return `${this.#cipher.tab.leads.map(({ epoch }) => epoch)}`;
  }

  get #context(): Context {
    return termAt(this.#cipher.groupOf(), this.#cipher.tab.linkOptions.slot);
  }

  get #current(): Prepared | undefined {
    return this.#prepared?.epochs == this.#epochs ? this.#prepared : undefined;
  }

  /** Calls during an encryption share the next one. */
  prepare(): Promise<void> {
    return (this.#next ??= this.#last.then(() => {
      this.#next = undefined;
      const sealing = this.#seal().catch((error) => {
        this.#cipher.tab.failed(error);
      });
      this.#last = sealing;
      return sealing;
    }));
  }

  async #seal(): Promise<void> {
    const { tab, keyring } = this.#cipher;
    const [device, user] = tab.leads.map(({ owesState, state }) =>
      owesState ? state : undefined,
    );
    const plain = pack({ device, user }, SILENT);
    const text = fromUtf8(plain);
    if (text != this.#current?.text) {
      const epochs = this.#epochs;
      const sealed = text ? await keyring.seal(plain, this.#context) : plain;
      this.#prepared = { epochs, text, sealed };
    }
  }

  #replace({ bye }: Will): void {
    const plain = bye!.state!;
    const { text, sealed } = this.#current ?? {};
    const changed = plain.length && fromUtf8(plain) != text;
    const newer = changed && this.#cipher.keyring.sealNow(plain, this.#context);
    bye!.state = plain.length ? newer || sealed : undefined;
  }
}
