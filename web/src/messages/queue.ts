/* Messages that outlive their page; loaded only if needed. The first tab of the
 * device with a connection sends them. If it closes, another tab continues. */
import { committed, openWithin } from "../storage/base.js";
import type { Core } from "../tab/part.js";
import {
  BUSY,
  CLOSE_FORGOTTEN,
  LIMIT,
  NOT_ALLOWED,
  UNAVAILABLE,
  UNKNOWN,
  type TabSend,
} from "../wire/wire.js";

const STORE = "sends";
const STORES = { [STORE]: { autoIncrement: true } };
const OPEN_MS = 10_000;
const MOST = 1000;
/* Pauses while the relay can't take a message. */
const FIRST_MS = 1_000;
const LONGEST_MS = 10_000;

/** `jkt`: of its page's device key. Only a page with that key may send it. */
type Stored = TabSend & { jkt?: string };

/** True if the relay's answer is final, so a retry makes no sense. */
const isSettled = (status: number): boolean =>
  status >= 0 && ![UNKNOWN, BUSY, UNAVAILABLE].includes(status);

/**
 * Runs `act` in its own transaction and returns its result after the commit.
 */
async function inStore<T>(
  name: string,
  act: (store: IDBObjectStore) => IDBRequest<T>,
): Promise<T> {
  const base = await openWithin(OPEN_MS, name, STORES);
  try {
    const change = base.transaction(STORE, "readwrite");
    const request = act(change.objectStore(STORE));
    await committed(change);
    return request.result;
  } finally {
    base.close();
  }
}

/**
 * Sends the messages in order, by one tab at a time. Each is kept until `send`
 * returns true. If it returns false, the rest waits for the next call, and the
 * result is false.
 */
async function empty(
  name: string,
  send: (kept: TabSend) => Promise<boolean>,
): Promise<boolean> {
  const all = async () => {
    for (const key of await inStore(name, (store) => store.getAllKeys())) {
      const kept = await inStore<TabSend | undefined>(name, (store) =>
        store.get(key),
      );
      // Without locks (no HTTPS), another tab may have sent it.
      if (kept) {
        if (!(await send(kept))) {
          return false;
        }
        await inStore(name, (store) => store.delete(key));
      }
    }
    return true;
  };
  return await (navigator.locks?.request(`${name}/queue`, all) ?? all());
}

export class Queue {
  readonly #core: Core;
  /** Each user has their own store. */
  #name = "";
  #again?: ReturnType<typeof setTimeout>;
  #again_ms = FIRST_MS;
  /** Calls of put() that are under way, and the number of the last #empty(). */
  #puts = 0;
  #runs = 0;
  #release?: () => void;
  #out = false; // the user has signed out
  /**
   * Set while messages of this page may be stored. A new one waits for it: until
   * they are sent, or until it has to be stored, too.
   */
  turn?: Promise<void>;

  constructor(core: Core) {
    this.#core = core;
    const follow = ({ user, code }: { user: string; code: number }) => {
      this.#name = `${core.home}/${user}`;
      if (code == CLOSE_FORGOTTEN) {
        inStore(this.#name, (store) => store.clear()).catch(() => undefined);
      }
    };
    follow(core.status);
    core.on("status", (status) => status.user && follow(status));
    core.on("status", () => this.turn && this.#hold());
    core.on("session", () => this.#empty());
    core.on("out", () => (this.#out = true));
    core.on("leave", () => {
      clearTimeout(this.#again);
      this.#free();
    });
    this.#empty();
  }

  #hold(): void {
    if (this.#core.status.state != "online") {
      this.#free();
      this.turn = Promise.resolve();
    } else if (!this.#release) {
      this.turn = new Promise((release) => (this.#release = release));
    }
  }

  #free(): void {
    this.#release?.();
    this.turn = this.#release = undefined;
  }

  /**
   * Delivers a message to the device's tabs, and stores it for the others.
   * False: the browser refuses to store it.
   */
  async put(send: TabSend): Promise<boolean> {
    this.#hold();
    this.#puts++;
    try {
      return await this.#put(send);
    } finally {
      this.#puts--;
      this.#empty(); // it may be online again
    }
  }

  async #put(send: TabSend): Promise<boolean> {
    const { tools, cipher } = this.#core;
    const { status = 0, message = "" } = await this.#core.once({ send });
    if (isSettled(status)) {
      if (status) {
        throw tools.failure(status, message);
      }
      return true;
    }
    const stored = cipher ? await cipher.sealed(send) : send;
    if (this.#out) {
      return false;
    }
    const jkt = this.#core.linkOptions.prover?.jkt;
    let full = false;
    try {
      await inStore(this.#name, (store) => {
        const count = store.count();
        count.onsuccess = () => {
          full = count.result >= MOST;
          if (!full) {
            store.add({ ...stored, jkt } satisfies Stored);
          }
        };
        return count;
      });
    } catch {
      return false;
    }
    if (full) {
      const text = `${MOST} messages wait for a connection already`;
      throw tools.failure(LIMIT, text);
    }
    return true;
  }

  #empty(): void {
    const core = this.#core;
    if (core.session && core.status.state == "online") {
      const run = ++this.#runs;
      void empty(this.#name, (send) => this.#send(send))
        .catch(() => true) // new messages must not wait for broken storage
        .then(
          (done) => done && run == this.#runs && !this.#puts && this.#free(),
        );
    }
  }

  async #send({ jkt, ...send }: Stored): Promise<boolean> {
    const core = this.#core;
    if (jkt && jkt != core.linkOptions.prover?.jkt) {
      const text =
        "an offline message is dropped: it was made with another deviceKey";
      core.failed(core.tools.failure(NOT_ALLOWED, text));
      return true;
    }
    const { status = 0, message = "", retry_ms } = await core.once({ send });
    if (status && core.status.state == "closed") {
      // The client has refused, not the relay. The message stays for the next
      // client, or for signOut() to count.
      return false;
    }
    // Its send() has resolved, so it also waits for room in a full cluster.
    const settled = isSettled(status) && !retry_ms;
    if (status && settled) {
      core.failed(core.tools.failure(status, message));
    }
    this.#again_ms = settled
      ? FIRST_MS
      : Math.min(this.#again_ms * 2, LONGEST_MS);
    if (!settled && status > 0) {
      // The relay can't take the message yet.
      clearTimeout(this.#again);
      this.#again = setTimeout(() => this.#empty(), this.#again_ms);
    }
    return settled;
  }
}
