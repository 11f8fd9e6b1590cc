/* A tab's messages. This is the way of one, from send() to another tab's listener:
 *
 *    send(), below             checks it, and makes its envelope (envelope.ts)
 *    send-queue.ts             keeps its order, and repeats it after a failure
 *    tab/requests.ts           core.attempt(): numbers it, and awaits the answer
 *    tab/session.ts            #send() posts it to the host of the connection
 *    tab/link.ts               carries it there; crypt/ encrypts it before
 *    host/host.ts              gives it to the host's own tabs (local-delivery.ts)
 *    host/outbox.ts            sends it at the relay's rate
 *       ... the relay; for a kept message, also the cluster ...
 *    host/deliveries.ts        chooses the receiving tabs on the other device
 *    receive(), below          gets it from Tab.receive()
 *    inbox.ts                  drops copies, stores the cursor, calls listeners
 *
 * The cluster stores a *kept* message for devices that are away. That's the default
 * for "all" and for a device. Other messages are *direct*. Connected tabs may get an
 * *early copy* of a kept message, before the cluster has it. */
import { checkOptions, warn } from "../arguments.js";
import { hex, parseJson } from "../bytes.js";
import type { ToTab } from "../host/protocol.js";
import type { Core } from "../tab/core.js";
import type { AnyTerm, SendOptions, Target } from "../types.js";
import { isBlob, readBlob } from "../values.js";
import { Calls } from "./calls.js";
import {
  checkTarget,
  envelopeOf,
  isUserTarget,
  payloadOf,
  SEND_OPTIONS,
  type Payload,
} from "./envelope.js";
import { Inbox } from "./inbox.js";
import { ListenerBudget } from "./listener-budget.js";
import { SendQueue } from "./send-queue.js";

const BACKLOG =
  "messages wait for seconds, because the link or the relay's messages-per-second can't carry them: await send(), or give it `latest: true` if only the newest counts";

export class Messages {
  readonly inbox: Inbox;
  readonly queue: SendQueue;
  readonly calls: Calls;
  readonly #core: Core;
  /** The messages that wait in #readInTurn(), and the turn of the last one. */
  #delayed = 0;
  #lastTurn?: Promise<unknown>;

  constructor(core: Core) {
    const budget = new ListenerBudget(
      () => this.calls.waiting + this.inbox.waiting,
      () => {
        this.calls.drain();
        this.inbox.drain();
      },
    );
    this.#core = core;
    this.inbox = new Inbox(core, budget);
    this.queue = new SendQueue(core, this.inbox);
    this.calls = new Calls(core, budget);
  }

  /** The number of calls of send() that haven't ended. */
  get open(): number {
    return this.queue.open + this.#delayed;
  }

  async send(
    to: Target,
    data: unknown,
    how: AnyTerm | SendOptions,
  ): Promise<void> {
    const { linkOptions, counts, named } = this.#core;
    const options = "epoch" in how ? { term: how } : how;
    if (!(linkOptions.room && isUserTarget(to))) {
      checkTarget(to);
    }
    checkOptions(this.#core, "send()", options, SEND_OPTIONS);
    const payload = payloadOf(this.#core, "data", data);
    const lookUp = named.lookUp(to);
    const wrap = () => {
      const envelope = envelopeOf(to, payload, options);
      this.inbox.exclude(envelope);
      counts.last = hex(envelope.correlation_id);
      return envelope;
    };
    // A message to or from a role of this browser needs no envelope.
    const envelope =
      lookUp || named.isLocal(to, options.term) ? undefined : wrap();
    // A term ends with its page, and the backend's verdict needs its caller.
    // Another page could send a stored message after the one that replaced it.
    const mayBeStored = !options.term && !options.latest && to != "backend";
    try {
      if (isBlob(data) || lookUp || this.#delayed) {
        this.#delayed++;
        try {
          await this.#readInTurn(payload, data, lookUp);
        } finally {
          this.#delayed--;
        }
      }
      const { bytes, kind } = payload;
      if (!envelope && named.isLocal(to, options.term)) {
        // The app may have changed `data` since the call.
        const copy = kind ? bytes : parseJson(bytes);
        counts.last = await named.local!.send(to, copy, options);
      } else {
        await this.queue.add(
          { ...(envelope ?? wrap()), data: bytes },
          mayBeStored,
        );
      }
      counts.sent++;
    } catch (error) {
      counts.lost++;
      throw error;
    }
  }

  /** A Blob or a role's look-up takes time, and later messages must not overtake. */
  #readInTurn(
    payload: Payload,
    data: unknown,
    lookUp?: Promise<unknown>,
  ): Promise<void> {
    const turn = Promise.all([this.#lastTurn, lookUp]).then(async () => {
      if (isBlob(data)) {
        payload.bytes = await readBlob(data);
      }
    });
    this.#lastTurn = turn.catch(() => undefined);
    return turn;
  }

  receive({ delivery, cursor, gap, backlog }: ToTab): void {
    if (backlog) {
      warn(this.#core, BACKLOG);
    }
    if (cursor) {
      this.inbox.move(cursor, gap);
    } else if (gap) {
      this.inbox.addGap();
    }
    if (delivery?.request ?? delivery?.answers) {
      this.calls.receive(delivery);
    } else if (delivery) {
      this.inbox.add(delivery);
    }
  }
}
