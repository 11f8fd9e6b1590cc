/* A tab's messages from send() until the relay has answered, in their order.
 *
 *    send() --> waiting --#pump()--> sent --answer--> done
 *                  ^-- not sent, or lost --'
 *
 * The *host* is the worker or tab that has the device's connection. Suppose
 * that it returns message 1 as not sent, and reconnects while message 2 is on
 * its way to it. Message 2 must not overtake 1, so the host returns all of this
 * tab's messages until one has the route "first". This queue waits until 2 is
 * back, too, and then sends 1 as "first" and 2 as "next". Meanwhile, new
 * messages reach the host's own tabs by the route "local".
 *
 * A message with `latest` replaces an older one wherever that waits: here for a
 * connection, or in the host's outbox for the relay.
 *
 * With `queue: "indexeddb"`, a waiting message is also stored, and the messages
 * that other pages have left join this queue. */
import { randomId } from "../bytes.js";
import { errorFrom } from "../errors.js";
import type { Envelope, Route } from "../host/protocol.js";
import type { Core } from "../tab/core.js";
import { MAY_BE_DONE, TOO_MANY, WAITING_MAX } from "../tab/requests.js";
import {
  CONFLICT,
  FEATURE_KEPT,
  FEATURE_WRITERS,
  isTemporary,
  isUnanswered,
  LOST,
  TARGET_BACKEND,
  type RelayFrame,
} from "../wire/wire.js";
import { backendError } from "./backend.js";
import type { Inbox } from "./inbox.js";
import { StoredQueue, type StoredMessage } from "./stored-queue.js";

/* Kept and direct messages overtake each other, and so do the three levels of
 * urgency. So order holds only within each of these six kinds. Each kind has
 * its own *writer*: an id under which the sequence numbers must rise. */
const URGENCIES = 3;
/* The pause while the relay can't take a stored message. */
const RETRY_MS = 2_000;

interface Outgoing {
  envelope: Envelope;
  /** Sorts the queue. It's below 0 for a message of another page. */
  position: number;
  /** The attempt whose answer counts. */
  attempt?: Envelope;
  /** An attempt's answer was lost. */
  lost?: boolean;
  /** By a newer one with `latest`, so it gets no further attempt. */
  isReplaced?: boolean;
  /** Absent once send() has resolved, because the message is stored. */
  caller?: { resolve(): void; reject(error: unknown): void };
  mayBeStored?: boolean;
  storing?: Promise<StoredMessage | undefined>;
  stored?: StoredMessage;
  /** By storage. */
  isRefused?: boolean;
}

export class SendQueue {
  readonly #core: Core;
  readonly #inbox: Inbox;
  readonly #storage?: StoredQueue;
  #waiting: Outgoing[] = [];
  readonly #sent = new Set<Outgoing>();
  /** No message leaves until all sent ones have their answers. */
  #draining = false;
  /** Counts the calls of resume(). A refusal blocks the queue until the next. */
  #round = 0;
  #blockedRound = -1;
  /** No message leaves while storage is read, which may have earlier ones. */
  #adoptions = 0;
  /** The reads of storage that are under way, including those that don't block. */
  #reads = 0;
  /** The names of stored messages that have ended. A read may still find them. */
  readonly #ended = new Set<string>();

  /** Writer and sequence let the cluster and receivers drop a late attempt. */
  readonly #firstWriter = randomId();
  #sequence = 0;
  /** The revision of the last kept message. */
  #revision = 0;
  /** The last message with `viaRelay`, and the last revision of such a one. */
  #lastViaRelay?: Outgoing;
  #viaRelayRevision = 0;

  constructor(core: Core, inbox: Inbox) {
    this.#core = core;
    this.#inbox = inbox;
    if (core.options.queue == "indexeddb") {
      this.#storage = new StoredQueue(core);
    }
    core.events.add("poll", () => void this.#adopt(false));
    core.events.add("cluster", () => {
      // A recreated cluster counts its revisions from the beginning.
      this.#revision = this.#viaRelayRevision = 0;
      void this.#adopt(false);
    });
    core.on("status", () => this.#onStatus());
    core.closed.addEventListener("abort", () =>
      this.#waiting.forEach((message) => this.#end(message, core.whyClosed)),
    );
  }

  /** The number of messages that wait for a connection. */
  get waiting(): number {
    return this.#waiting.filter(({ caller }) => caller).length;
  }

  /** The revision of the last kept message that the relay has confirmed. */
  get revision(): number {
    return this.#revision;
  }

  get #all(): Outgoing[] {
    return [...this.#sent, ...this.#waiting];
  }

  /** The number of calls that haven't ended. */
  get open(): number {
    return this.#all.filter(({ caller }) => caller).length;
  }

  add(given: Envelope, mayBeStored: boolean): Promise<void> {
    return new Promise((resolve, reject) => {
      const envelope = this.#stamp(given);
      const caller = { resolve, reject };
      const position = this.#sequence;
      const message: Outgoing = { envelope, position, caller, mayBeStored };
      if (envelope.viaRelay) {
        this.#lastViaRelay = message;
      }
      if (!this.#waiting.length) {
        this.#blockedRound = -1;
      }
      if (envelope.latest) {
        this.#replace(envelope.latest);
      }
      this.#waiting.push(message);
      if (this.#isBlocked || this.#draining) {
        this.#post(message, "local");
      }
      this.#pump();
    });
  }

  #replace(latest: string): void {
    const older = this.#all.findLast((one) => one.envelope.latest == latest);
    if (older && this.#sent.has(older)) {
      older.isReplaced = true;
    } else if (older) {
      this.#end(older, {});
    }
  }

  #stamp(envelope: Envelope): Envelope {
    const { keep, urgency = 0, epoch } = envelope;
    // A leader's message reaches the host's tabs through the relay. Until they
    // have it, later ones must take that way, too.
    const followsOne =
      !!this.#lastViaRelay ||
      (this.#inbox.cursor?.revision ?? 0) < this.#viaRelayRevision;
    return {
      ...envelope,
      viaRelay: keep && (!!epoch || followsOne),
      // Direct messages use the offsets 0 to 2, and kept messages 3 to 5.
      writer: this.#firstWriter + urgency + (keep ? URGENCIES : 0),
      sequence: ++this.#sequence,
    };
  }

  // --- sending ---

  /** The host has a way to the relay again, or refuses for good. */
  resume(): void {
    this.#round++;
    void this.#adopt(true);
    this.#pump();
  }

  #onStatus(): void {
    const { state, stale } = this.#core.status;
    // The queue normally resumes when the tab gets a session, but none comes
    // while the relay has lost the cluster (`stale`). A kept message needs no
    // session to reach connected devices, unless it's sent as a leader
    // (`epoch`). If only such messages wait, a new round unblocks the queue.
    const needNone = this.#waiting.every(
      ({ envelope }) => envelope.keep && !envelope.epoch,
    );
    if (state == "online" && stale && needNone && this.#has(FEATURE_WRITERS)) {
      this.#round++;
    }
    this.#pump();
  }

  /**
   * True if the relay has the feature, or may have it. A tab learns the
   * features only with a session, so until then it assumes all of them.
   */
  #has(feature: number): boolean {
    const { features, session } = this.#core;
    return !(features || session) || !!(features & feature);
  }

  get #isBlocked(): boolean {
    const { cipher, user, status } = this.#core;
    // A message that is encrypted for no user must not reach the relay.
    const lacksUser = !!cipher && !user && status.state != "closed";
    return lacksUser || !!this.#adoptions || this.#blockedRound == this.#round;
  }

  /** Takes each step that is possible now. Every input ends with this call. */
  #pump(): void {
    this.#draining &&= this.#sent.size > 0;
    while (this.#waiting.length && !this.#isBlocked && !this.#draining) {
      const message = this.#waiting.shift()!;
      // A stored message is repeated after a refusal, so none may follow yet.
      this.#draining = !!message.storing;
      this.#sent.add(message);
      this.#post(message, this.#sent.size == 1 ? "first" : "next");
    }
    if (this.#storage) {
      this.#storeWaiting(this.#storage);
    }
  }

  #post(message: Outgoing, route: Route): void {
    const after = Math.max(message.envelope.after ?? 0, this.#revision);
    const send = (message.attempt = { ...message.envelope, route, after });
    if (message.lost) {
      // Receivers may know its sequence, and would drop a successor that took it.
      send.latest = undefined;
    }
    const round = this.#round;
    void this.#core.attempt({ send }).then((answer) => {
      if (message.attempt == send) {
        message.attempt = undefined;
        if (route == "first" && isUnanswered(answer.status)) {
          this.#blockedRound = round;
        }
        this.#onAnswer(message, answer);
        this.#pump();
      }
    });
  }

  #onAnswer(message: Outgoing, answer: RelayFrame): void {
    const { status = 0, sent, retry_ms } = answer;
    const { keep, latest, target, viaRelay } = message.envelope;
    const { closed, whyClosed } = this.#core;
    if (sent?.revision) {
      this.#revision = sent.revision;
      this.#viaRelayRevision = viaRelay
        ? sent.revision
        : this.#viaRelayRevision;
    }
    // The cluster keeps a message once, however often it's sent. Tabs and the
    // backend can recognize its id.
    const isRepeatable =
      message.stored ||
      target == TARGET_BACKEND ||
      ((keep || latest) && this.#has(FEATURE_KEPT));
    message.lost ||= status == LOST;
    // CONFLICT: the cluster refused an earlier attempt, whose answer was lost,
    // and has gone on to later messages. An early copy may have arrived.
    if (status == CONFLICT || (status == LOST && !isRepeatable)) {
      this.#end(message, MAY_BE_DONE);
    } else if (isUnanswered(status) && closed.aborted) {
      this.#end(message, whyClosed);
    } else if (isUnanswered(status)) {
      this.#wait(message);
    } else if (message.stored && (isTemporary(status) || retry_ms)) {
      // Its send() has resolved, so it also waits for room in a full cluster.
      this.#wait(message);
      this.#blockedRound = this.#round;
      setTimeout(() => this.resume(), RETRY_MS);
    } else {
      this.#end(message, answer);
    }
  }

  #wait(message: Outgoing): void {
    if (this.#sent.delete(message)) {
      this.#draining = true;
      this.#enqueue(message);
    }
    if (message.isReplaced) {
      this.#end(message, {});
    } else if (
      message.caller &&
      this.#waiting.indexOf(message) >= WAITING_MAX
    ) {
      this.#end(message, TOO_MANY);
    }
  }

  #enqueue(message: Outgoing): void {
    const waiting = this.#waiting;
    const before = waiting.findLastIndex(
      (one) => one.position <= message.position,
    );
    waiting.splice(before + 1, 0, message);
  }

  #end(message: Outgoing, answer: RelayFrame): void {
    const core = this.#core;
    const { caller, envelope, storing, lost } = message;
    if (!this.#sent.delete(message)) {
      this.#waiting = this.#waiting.filter((other) => other != message);
    }
    if (message == this.#lastViaRelay) {
      this.#lastViaRelay = undefined;
    }
    message.attempt = undefined;
    const isClosed = core.closed.aborted || core.status.state == "closed";
    if (answer.status && !caller && isClosed) {
      return; // it stays in storage for the next client, or for signOut() to count
    }
    if (message.stored) {
      this.#ended.add(message.stored.name);
    }
    void storing?.then((stored) =>
      stored ? stored.remove() : this.#storage!.remove(envelope),
    );
    if (!answer.status) {
      caller?.resolve();
    } else if (!caller) {
      core.failed(errorFrom(answer));
    } else if (envelope.target == TARGET_BACKEND) {
      caller.reject(backendError(answer, lost));
    } else {
      caller.reject(errorFrom(answer));
    }
  }

  // --- storage ---

  #storeWaiting(storage: StoredQueue): void {
    const { status, user } = this.#core;
    const isOffline = status.state != "online";
    for (const message of isOffline && user ? this.#waiting : []) {
      // The attempt may still find all its receivers among the host's tabs. And
      // another tab would send stored messages before one that storage has refused.
      if (message.attempt || message.isRefused) {
        break;
      }
      if (message.mayBeStored && !message.storing) {
        void this.#store(storage, message);
      }
    }
    if (
      isOffline ||
      !(this.#adoptions || this.#all.some((one) => !!one.storing))
    ) {
      storage.unlock();
    }
  }

  async #store(storage: StoredQueue, message: Outgoing): Promise<void> {
    message.storing = storage.put({
      ...message.envelope,
      after: this.#revision,
    });
    message.stored = await message.storing;
    message.isRefused = !message.stored;
    if (message.stored) {
      message.caller!.resolve();
      message.caller = undefined;
    }
  }

  /**
   * Takes the messages that other pages have left, and drops those of its own
   * that another tab has sent. `blocks`: no message leaves meanwhile.
   */
  async #adopt(blocks: boolean): Promise<void> {
    const { session, status } = this.#core;
    if (!this.#storage || !session || status.state != "online") {
      return;
    }
    const known = this.#all.filter(({ stored }) => stored);
    this.#adoptions += Number(blocks);
    this.#reads++;
    const found = await this.#storage.lockAndRead();
    this.#reads--;
    this.#adoptions -= Number(blocks);
    for (const name of found ? this.#ended : []) {
      if (!found!.delete(name) && !this.#reads) {
        this.#ended.delete(name);
      }
    }
    for (const message of found ? known : []) {
      if (!found!.delete(message.stored!.name) && !message.attempt) {
        this.#end(message, {});
      }
    }
    this.#all.forEach(({ stored }) => stored && found?.delete(stored.name));
    found?.forEach((stored) => {
      const { envelope, order, isRecent } = stored;
      const position = order - Number.MAX_SAFE_INTEGER;
      // A message of this tab that was being stored is in the queue already.
      if (
        !this.#all.some((one) => envelope.id && one.envelope.id == envelope.id)
      ) {
        this.#inbox.exclude(envelope, isRecent);
        this.#enqueue({
          envelope,
          position,
          stored,
          storing: Promise.resolve(stored),
        });
      }
    });
    this.#pump();
  }
}
