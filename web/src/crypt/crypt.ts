/* The part behind the option `encrypt`. It sits between a tab and its host, so
 * the tab's other parts have only plaintext, and the host only ciphertext:
 *
 *    tab --outgoing.ts--> host        state --stored.ts--> IndexedDB
 *    tab <--incoming.ts-- host        term.state --handoff.ts--> goodbye
 *
 * The tab gets its way to the host only after this part and the keys have
 * loaded, so nothing can leave before. */
import type { Store } from "../state/store.js";
import { SCHEMA, type StateFrame } from "../state/wire.js";
import type { connectHost } from "../tab/link.js";
import type { Core } from "../tab/part.js";
import type { Tab } from "../tab/tab.js";
import type { Key } from "../types.js";
import type { Tables } from "../wire/codec.js";
import type { TabSend } from "../wire/wire.js";
import { Handoff } from "./handoff.js";
import { Incoming } from "./incoming.js";
import { Outgoing, sealSend } from "./outgoing.js";
import { isEncrypted, ringOf, type Ring } from "./ring.js";
import { sealedStore } from "./stored.js";
import { Turns } from "./turns.js";

type Connect = typeof connectHost;

/** The ciphers of each page's own tab, its rooms and its contenders. */
const families = new WeakMap<Core, Set<Cipher>>();

/** Lets the page's close() wait for Web Crypto, unless the user signs out. */
function familyOf(page: Core): Set<Cipher> {
  const family = families.get(page) ?? new Set();
  if (!families.has(page)) {
    const close = page.close.bind(page);
    families.set(page, family);
    page.on("out", () => family.clear());
    page.close = async () => {
      if (family.size) {
        await Promise.all([...family].map((one) => one.finish()));
      }
      return close();
    };
  }
  return family;
}

export class Cipher {
  readonly tab: Tab;
  readonly ring: Ring;
  readonly turns = new Turns();
  /** Of shared state. */
  readonly schema: Tables;
  /** The frames of shared state with decrypted values, by their bytes. */
  readonly opened = new WeakMap<Uint8Array, StateFrame>();
  /** The page closes or freezes, so Web Crypto may never answer. */
  away = false;
  /** The user has signed out. */
  out = false;
  readonly #handoff: Handoff;

  constructor(tab: Tab, ring: Ring) {
    const family = familyOf(tab.linkOptions.page ?? tab).add(this);
    this.tab = tab;
    this.ring = ring;
    this.schema = tab.tools.tables(SCHEMA);
    this.#handoff = new Handoff(this);
    tab.on("out", () => (this.out = true));
    tab.on("leave", () => {
      this.away = true;
      this.turns.hurry();
    });
    tab.closed.addEventListener("abort", () => family.delete(this));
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
      const link = connect(options, (message) => incoming.hear(message));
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
    await this.turns.after();
  }

  // --- for the other parts ---

  /** Encrypts a message for storage. Calls resolve in their order. */
  sealed(send: TabSend): Promise<TabSend> {
    return this.turns.after(sealSend(this, send));
  }

  store(inner: Store): Store {
    return sealedStore(this, inner);
  }

  /** The text of a cluster's value that isn't encrypted. */
  plaintextOf(value: Uint8Array): string | undefined {
    return isEncrypted(value) ? undefined : new TextDecoder().decode(value);
  }
}

/** Calls `start` when the tab is ready to encrypt. */
export async function protect(
  tab: Tab,
  start: () => Promise<void>,
): Promise<void> {
  const { encrypt, signal } = tab.options;
  if (encrypt !== false) {
    // The app may have wiped the key's bytes since, and a passphrase takes long.
    const { page } = tab.linkOptions;
    const shared = page?.options.encrypt === encrypt && page?.cipher?.ring;
    const ring = await (shared || ringOf(encrypt as Key | Key[]));
    if (tab.closed.aborted) {
      return;
    }
    // A page without the option must neither read nor send this one's records.
    tab.home = `${tab.home.slice(0, -1)},"encrypted"]`;
    if (tab.linkOptions.room) {
      tab.cursor = tab.tools.kept(`${tab.home}/cursor/`);
    }
    tab.cipher = new Cipher(tab, ring);
  }
  signal?.throwIfAborted();
  return tab.closed.aborted ? undefined : start();
}
