/* A tab's messages; loaded when it sends, listens or gets one. Each arrives
 * once, and the tab keeps its place in those that the cluster keeps.
 *
 * The core stores the first cursor, because this part may load late or never.
 *
 * The stored cursor moves only past messages that a listener got. So kept
 * messages wait here for the page's first listener, and the next page gets them
 * if there's none. */
import { unreadable } from "../crypt/unreadable.js";
import { Heard, type Stored } from "./heard.js";
import { Line } from "./line.js";
import {
  checkTarget,
  hex,
  isUserTarget,
  letter,
  messageOf,
  senderOf,
} from "./mail.js";
import type { Core } from "../tab/part.js";
import type { Queue } from "./queue.js";
import type { ToTab } from "../host/talk.js";
import type { SendOptions, Status, Target, Term } from "../types.js";
import {
  CLOSE_FORGOTTEN,
  TO_ALL,
  TO_DEVICE,
  TO_USER,
  type Delivery,
  type Kept,
} from "../wire/wire.js";

const WAITING_MAX = 256;

export class Messages {
  readonly #core: Core;
  readonly #line: Line;
  readonly #heard: Heard;
  #waiting: Delivery[] = [];
  /** A gap waits for its first listener. */
  #missed = false;
  /** Messages that outlive the page, once a relay has identified the user. */
  #queue?: Promise<Queue | undefined>;
  /** The same, once it has loaded. */
  #stored?: Queue;

  constructor(core: Core) {
    this.#core = core;
    this.#line = new Line(core);
    this.#heard = new Heard(core.cursor as Stored | undefined);
    core.on("status", (status) => this.#follow(status));
    core.on("out", () => (this.#waiting = []));
  }

  /** How many messages wait for a session. */
  get waiting(): number {
    return this.#line.waiting.length;
  }

  #follow({ user, code }: Status): void {
    const core = this.#core;
    if (user && core.options.queue == "indexeddb") {
      this.#queue ??= import("./queue.js").then(
        ({ Queue }) => (this.#stored = new Queue(core)),
        () => undefined,
      );
    }
    if (code == CLOSE_FORGOTTEN) {
      this.#waiting = [];
      core.cursor = undefined;
      this.#store();
    }
  }

  async send(
    to: Target,
    data: unknown,
    how: Term | SendOptions = {},
  ): Promise<void> {
    const core = this.#core;
    const options = "epoch" in how ? { term: how } : how;
    if (!(core.linkOptions.room && isUserTarget(to))) {
      checkTarget(to);
    }
    const send = letter(to, data, options);
    if ([TO_ALL, TO_DEVICE, TO_USER].includes(send.target)) {
      this.#heard.addId(send.id); // the sender isn't a receiver
    }
    core.counts.last = hex(send.correlation_id);
    try {
      // A term ends with its page, so its messages are never stored. Nor are
      // the backend's, whose sender needs the verdict.
      const storable = !options.term && to != "backend";
      if (storable && this.#stored?.turn) {
        await this.#stored.turn;
      }
      const waits = storable && core.status.state != "online";
      if (!(waits && this.#queue && (await (await this.#queue)?.put(send)))) {
        await this.#line.send(send);
      }
      core.counts.sent++;
    } catch (error) {
      core.counts.lost++;
      throw error;
    }
  }

  /** Takes what the host says about messages. */
  hear({ gap, frame: { delivery, kept } = {} }: ToTab): void {
    const core = this.#core;
    const { user = core.user } = (core.cursor ?? {}) as { user?: string };
    if (user != core.user) {
      // One subject can be a user of several namespaces.
      core.cursor = undefined;
      gap = true;
    }
    if (gap) {
      this.#gap();
    }
    if (delivery) {
      this.#take(delivery);
    }
    if (kept) {
      this.#move(kept);
    }
  }

  /** Gives new listeners what has waited for them. */
  flush(): void {
    if (this.#missed) {
      this.#missed = !this.#core.emit("gap", () => undefined);
    }
    while (this.#waiting.length && this.#show(this.#waiting[0])) {
      this.#waiting.shift();
      this.#store();
    }
  }

  #take(delivery: Delivery): void {
    const { keep, revision, request, answers } = delivery;
    if (request ?? answers) {
      (this.#core.calls ?? import("./calls.js")).then(
        ({ take }) => take(this.#core, delivery),
        (error) => this.#core.failed(error),
      );
    } else if (delivery.unreadable) {
      this.#reject(delivery, delivery.unreadable);
    } else if (this.#isNew(delivery)) {
      this.flush();
      const waits = !this.#show(delivery) && (revision || keep);
      if (waits && this.#waiting.push(delivery) > WAITING_MAX) {
        this.#waiting.shift();
        this.#gap();
      }
    }
    if (revision) {
      this.#move({ revision });
    } else if (keep) {
      this.#store(); // the next page must drop the message behind this copy
    }
  }

  #isNew(delivery: Delivery): boolean {
    const { linkOptions, device } = this.#core;
    return this.#heard.add(delivery, linkOptions.room && device);
  }

  #reject(delivery: Delivery, why: string): void {
    if (this.#isNew(delivery)) {
      const what = `a message from ${senderOf(delivery)}`;
      this.#core.failed(unreadable(what, why));
      if (delivery.revision || delivery.keep) {
        this.#gap();
      }
    }
  }

  #show(delivery: Delivery): boolean {
    const { counts } = this.#core;
    return this.#core.emit("message", () => {
      const message = messageOf(delivery);
      counts.delivered++;
      counts.recovered += +message.recovered;
      return message;
    });
  }

  #move({ stream = this.#core.cursor?.stream, revision, gap }: Kept): void {
    const old = this.#core.cursor;
    // The relay starts at the oldest cursor of the host's tabs.
    const behind =
      old && revision <= old.revision && `${stream}` == `${old.stream}`;
    if (gap || !behind) {
      this.#core.cursor = { stream, revision };
      this.#store();
    }
    if (gap) {
      this.#gap();
    }
  }

  #store(): void {
    const { tools, home, subject, user, cursor, closed } = this.#core;
    if (!this.#waiting.length && !closed.aborted) {
      const stored = cursor && { ...cursor, ...this.#heard.stored, user };
      tools.keep(`${home}/cursor/${subject}`, stored);
      // An older library's cursor must not become the next user's, too.
      if (tools.kept(`${home}/cursor`)) {
        tools.keep(`${home}/cursor`);
      }
    }
  }

  #gap(): void {
    this.#core.counts.gaps++;
    this.#missed = true;
    this.flush();
  }
}
