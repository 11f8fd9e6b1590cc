/* Lets a device's tabs share a connection without a SharedWorker. The tab that
 * holds a Web Lock is the host. Host and guests find each other on a common
 * BroadcastChannel. Then each guest gets its own channel, since every tab reads
 * everything on a common one.
 *
 * Messages on different channels may pass each other, so a guest numbers its own.
 * It moves to its own channel only when the host has read all of them. It returns
 * to the common one at a roll call, which voids the messages still under way. */
import type { Hosting, LinkOptions, Receive, Way } from "../tab/link.js";
import type { HostPort, ToHost, ToTab } from "./protocol.js";

/* for the first message of another host, which may still be loading its page */
const FIRST_MS = 3_000;
const ANSWER_MS = 1_000;

interface Packet {
  to: string; // id of a TabHost; "" for the host, "*" for all
  from: string;
  data: ToHost & ToTab;
  /** Asks the host for a sign of life; any message counts as one. */
  asks?: boolean;
  /** The message came on our own channel. */
  own?: boolean;
  /**
   * From a guest: the number of this message. From a host: the highest that it has
   * read from this guest. Tabs of 0.5.0 send none.
   */
  number?: number;
}

interface Guest extends HostPort {
  /** The highest number of its messages. */
  read: number;
  close(): void;
}

export class TabHost implements Way {
  readonly #o: LinkOptions;
  readonly #receive: Receive;
  readonly #fail: () => void;
  readonly #start: () => Hosting;
  /**
   * Not the tab's name, because a duplicated or crashed tab may have the same.
   */
  readonly #id = crypto.randomUUID();
  readonly #channel: BroadcastChannel;
  readonly #own: BroadcastChannel;
  /** The host has written on our own channel, so it also reads it. */
  #known = false;
  /** The number of our last message to a host. */
  #written = 0;
  /**
   * A frozen page in Chromium still receives from a BroadcastChannel and would
   * answer as if it were alive. A MessagePort freezes with the page.
   */
  readonly #gate = new MessageChannel();
  readonly #guests = new Map<string, Guest>();
  /**
   * The newest known host. An older one that hung may not know of it and still
   * send messages.
   */
  #hostId = "";
  /** The other hosts that have announced themselves while this tab was the host. */
  readonly #rivals = new Set<string>();
  #queue?: AbortController;
  #host?: Hosting;
  #release = (): void => undefined;
  #silence?: ReturnType<typeof setTimeout>;
  #silence_ms = FIRST_MS;
  #answer_ms = ANSWER_MS;
  #closed = false;

  /** `start` makes this tab the host. */
  constructor(
    o: LinkOptions,
    receive: Receive,
    fail: () => void,
    start: () => Hosting,
  ) {
    this.#o = o;
    this.#fail = fail;
    this.#start = start;
    this.#receive = receive;
    this.#channel = new BroadcastChannel(o.name);
    const { port1, port2 } = this.#gate;
    this.#channel.onmessage = ({ data }) => port1.postMessage(data);
    this.#own = this.#channelOf(this.#id);
    this.#own.onmessage = ({ data }: { data: Packet }) =>
      port1.postMessage({ ...data, own: true });
    port2.onmessage = ({ data }: { data: Packet }) => this.#read(data);
    this.#queueUp(false);
    this.#listen(this.#silence_ms);
  }

  post(data: ToHost): boolean | void {
    if (this.#host) {
      return this.#host.post(data);
    }
    if (!this.#closed) {
      // Chrome doesn't freeze a page that waits for a lock. A tab that has
      // given its own back relies on #listen().
      if (data.lock == "" && !data.open) {
        const queue = this.#queue;
        this.#queue = undefined;
        queue?.abort();
      } else if (data.lock && !this.#queue) {
        this.#queueUp(false);
      }
      const channel = this.#known ? this.#own : this.#channel;
      const number = ++this.#written;
      channel.postMessage({ to: "", from: this.#id, data, number });
    }
  }

  close(): void {
    this.#closed = true;
    clearTimeout(this.#silence);
    this.#queue?.abort();
    this.#retire();
    this.#channel.close();
    this.#own.close();
    this.#gate.port2.close();
  }

  #channelOf(id: string): BroadcastChannel {
    return new BroadcastChannel(`${this.#o.name}/${id}`);
  }

  #write(to: string, data: ToTab, asks?: boolean): void {
    this.#channel.postMessage({ to, from: this.#id, data, asks });
  }

  #read(packet: Packet): void {
    const { to, from, data, asks, own, number = this.#written } = packet;
    if (to == "*") {
      this.#hostId = from;
      this.#known = false;
      if (this.#host && this.#rivals.has(from)) {
        // Both have kept the lock, so they have different Web Locks, as after
        // Clear-Site-Data. They would take the guests from each other forever.
        return this.#fail();
      }
      if (this.#host) {
        this.#rivals.add(from);
        // Either the other tab became the host before us and reported late;
        // then the others follow it now. Or it has just become the host, and
        // we'll lose our lock in a moment.
        setTimeout(() => this.#host && this.#announce(), ANSWER_MS);
        return;
      }
    }
    const { wills, frame, status, delivery, cursor, gap, group, view } =
      data.member ? data.inner! : data;
    const isFromHost = !this.#host && (!this.#hostId || from == this.#hostId);
    if (asks) {
      if (this.#host) {
        this.#write(from, {});
      }
    } else if (to == "" && this.#host) {
      this.#serve(packet);
    } else if (
      (to == "*" || to == this.#id) &&
      (isFromHost || (wills && !frame && !status)) // a goodbye
    ) {
      this.#known ||= !!own && isFromHost && number == this.#written;
      const next_ms = data.frame?.ping?.next_ms;
      if (next_ms) {
        this.#answer_ms = Math.min(next_ms, ANSWER_MS);
        this.#silence_ms = next_ms + this.#answer_ms;
      }
      this.#listen(this.#silence_ms);
      this.#receive(data);
    } else if (
      to == this.#id &&
      (delivery?.keep ||
        delivery?.revision ||
        cursor ||
        (gap && !group && !view))
    ) {
      // That host may still be the true one, and repeats no kept message.
      this.#receive(data);
    }
  }

  #serve({ from, data, number = 0 }: Packet): void {
    const guest = this.#guests.get(from) ?? this.#admit(from);
    if (number < guest.read) {
      // A later message has passed this one. If the guest still follows this host,
      // it must learn that it gets no answer.
      guest.postMessage({ rollCall: true });
      return;
    }
    guest.read = number;
    guest.onmessage!({ data });
    if (data.bye) {
      guest.close();
      this.#guests.delete(from);
    }
  }

  #admit(id: string): Guest {
    const channel = this.#channelOf(id);
    channel.onmessage = this.#channel.onmessage;
    const guest: Guest = {
      read: 0,
      onmessage: null,
      postMessage: (data) => {
        // Answers may still come for a guest that has left.
        if (this.#guests.get(id) == guest) {
          const number = guest.read;
          channel.postMessage({ to: id, from: this.#id, data, number });
        }
      },
      close: () => channel.close(),
    };
    this.#guests.set(id, guest);
    this.#host!.add(guest);
    return guest;
  }

  /**
   * A frozen host keeps its lock, and browsers may forget waiting tabs. So a
   * host that doesn't answer loses the lock.
   */
  #listen(ms: number): void {
    clearTimeout(this.#silence);
    this.#silence = setTimeout(() => {
      if (this.#host) {
        return;
      }
      this.#write("", {}, true);
      // A random time, so that the tabs don't all try at once.
      this.#silence = setTimeout(
        () => this.#queueUp(true),
        this.#answer_ms * (1 + Math.random() / 2),
      );
    }, ms);
  }

  #queueUp(steal: boolean): void {
    this.#queue?.abort();
    const queue = (this.#queue = new AbortController());
    navigator.locks
      .request(
        this.#o.name,
        steal ? { steal } : { signal: queue.signal },
        () => {
          if (this.#closed) {
            return; // a granted lock can't be refused
          }
          this.#becomeHost();
          return new Promise<void>((done) => (this.#release = done));
        },
      )
      .catch((error: Error) => {
        if (error.name != "AbortError") {
          this.#fail(); // no locks for this origin
        } else if (!this.#closed && this.#queue == queue) {
          // Another tab took the lock while this one was frozen.
          this.#retire();
          this.#queueUp(false);
          this.#listen(0);
          this.#receive({ rollCall: true });
        }
      });
  }

  #becomeHost(): void {
    // otherwise this tab could take the lock from itself
    clearTimeout(this.#silence);
    this.#host = this.#start();
    this.#announce();
    this.#receive({ rollCall: true });
  }

  #announce(): void {
    this.#hostId = this.#id;
    this.#known = false;
    this.#write("*", { rollCall: true });
  }

  #retire(): void {
    this.#host?.close();
    this.#host = undefined;
    this.#rivals.clear();
    this.#guests.forEach((guest) => guest.close());
    this.#guests.clear();
    this.#release();
  }
}
