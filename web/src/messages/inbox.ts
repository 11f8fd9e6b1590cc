/* A tab's messages from its host to the app's listeners: once, and in order.
 *
 *    host --> queue --> storage: "in doubt" --> listeners --> storage: cursor
 *
 * The browser may die between a listener and the next commit. So a kept message
 * is first stored as in doubt, and a page that gets it again reports a gap. Kept
 * messages also wait here for the page's first listener. The stored cursor stays
 * before them, so the next page gets them if no listener comes.
 *
 * A steady flow of messages shares its transactions (reservations.ts). */
import { unreadable } from "../crypt/unreadable.js";
import type { Envelope, Received } from "../host/protocol.js";
import { userOf } from "../rooms/names.js";
import type { Core } from "../tab/core.js";
import {
  isSameStream,
  TARGET_ALL,
  TARGET_DEVICE,
  TARGET_USER,
  URGENCY_URGENT,
  type Cursor,
} from "../wire/wire.js";
import { Checkpoints } from "./checkpoints.js";
import { Duplicates, idOf, type MessageId } from "./duplicates.js";
import { messageOf, senderOf } from "./envelope.js";
import type { ListenerBudget } from "./listener-budget.js";
import { Reservations } from "./reservations.js";

/* Kept messages that wait for a listener. */
const WAITING_MAX = 256;
const IN_DOUBT_MAX = 1000;
/* In less time, no other tab connects for the first time and leaves again. */
const FRESH_MS = 1000;

/** A message, a gap, or only a step of the cursor. */
interface Item {
  delivery?: Received;
  id?: MessageId;
  gap?: boolean;
  /** The tab's cursor after this item. */
  cursor?: Cursor;
  /** Storage knows that a listener may get the message. */
  isRecorded?: boolean;
}

const isKept = ({ revision, keep }: Received): boolean => !!revision || keep;

export class Inbox {
  /** The position of the last received message; a new connection resumes there. */
  cursor?: Cursor;
  readonly #core: Core;
  readonly #checkpoints: Checkpoints;
  readonly #duplicates = new Duplicates();
  readonly #budget: ListenerBudget;
  readonly #reservations = new Reservations(() => {
    this.#isDirty = true;
    this.drain();
  });
  #queue: Item[] = [];
  /** The position of the last item that has left the queue. */
  #handled?: Cursor;
  /** The messages that an earlier page may have shown. */
  #inDoubt = new Set<MessageId>();
  /** A page with other relays may have shown the messages up to this revision. */
  #inDoubtUntil = 0;
  /** One gap covers all of those. */
  #hasReportedDoubt = false;
  /** A gap waits for its first listener. */
  #gapWaits = false;
  /** The checkpoint has changed since the last save. */
  #isDirty = false;
  /** The items that the running save records as in doubt. */
  #saving?: Item[];
  #loadedAt = Infinity;
  #isAway = false;
  #hasFailed = false;
  /** A save has failed. The next one removes its fallback and its marker. */
  #mustRetry = false;

  constructor(core: Core, budget: ListenerBudget) {
    this.#core = core;
    this.#budget = budget;
    this.#checkpoints = new Checkpoints(core);
    core.events.add("leave", () => this.#leave());
    core.events.add("poll", () => {
      if (this.#mustRetry) {
        this.#isDirty = true;
        this.drain();
      }
    });
    core.events.add("host", () => {
      this.#reservations.countTabs(core.group.devices[core.device]?.tabs || 1);
      if (this.#isAway) {
        this.#isAway = false;
        this.drain();
      }
    });
  }

  /** Reads the device's position for the tab's token. */
  async load(): Promise<void> {
    this.#loadedAt = performance.now();
    const found = await this.#checkpoints.load().catch(() => {
      this.#loadedAt = -Infinity; // even a quick start needs #checkStart()
      this.#reportGap();
      return [];
    });
    if (this.#checkpoints.mayLag) {
      this.#reportGap();
    }
    const { stream, revision = 0 } = found[0] ?? {};
    this.cursor = this.#handled = stream && { stream, revision };
    this.#queue.forEach((item) => (item.cursor = this.cursor));
    this.#inDoubt = new Set(
      found.flatMap(({ inDoubt = [] }) => inDoubt).slice(-IN_DOUBT_MAX),
    );
    const furthest = Math.max(0, ...found.map((one) => one.revision));
    this.#inDoubtUntil = furthest > revision ? furthest : 0;
    this.#hasReportedDoubt = false;
    // The best one goes last, because the oldest writers give way.
    found.reverse().forEach((checkpoint) => this.#duplicates.merge(checkpoint));
    this.#reservations.inherit(found.flatMap(({ reserved = [] }) => reserved));
  }

  /** A relay has named the user. One subject can be several users. */
  confirmUser(user: string): void {
    if (user && this.cursor && (this.#checkpoints.user || user) != user) {
      this.cursor = undefined;
      this.addGap();
    }
  }

  clear(): void {
    this.#queue = [];
    this.cursor = this.#handled = undefined;
  }

  /**
   * Call it for a message that this tab sends, because a sender doesn't receive
   * its own message.
   *
   * `isOwed`: another tab stored the message while this tab was open, and this
   * tab now sends it in that tab's place. This tab should have been a receiver,
   * so it reports a gap if it hasn't got the message.
   */
  exclude({ id = 0, target, device, keep }: Envelope, isOwed = false): void {
    const isKnown =
      !isOwed ||
      this.#duplicates.hasId(id) ||
      this.#queue.some((item) => item.id == id);
    const own = this.#core.device;
    const isForAllTabs =
      target == TARGET_ALL ||
      (target == TARGET_USER && device == userOf(own)) ||
      (target == TARGET_DEVICE && (device || own) == own);
    if (!isKnown && keep && isForAllTabs) {
      this.addGap();
    }
    if (!isOwed && [TARGET_ALL, TARGET_DEVICE, TARGET_USER].includes(target)) {
      this.#duplicates.addId(id);
    }
  }

  // --- from the host ---

  add(delivery: Received): void {
    const { linkOptions, device } = this.#core;
    const { revision, urgency } = delivery;
    const id = idOf(delivery, linkOptions.room && device);
    // The relay starts at the oldest cursor of the host's tabs.
    if (revision && !this.#advance({ revision })) {
      return;
    }
    const isFirst = !this.#queue.length && !this.#isPaused;
    const mayPass = isKept(delivery)
      ? isFirst && this.#listens && !this.#core.store.isDurable
      : isFirst || urgency == URGENCY_URGENT || !this.#listens;
    if (mayPass) {
      this.#deliver(id, delivery);
    } else {
      this.#push({ delivery, id });
    }
  }

  /** The cursor moves without a message. With a gap, it may go back. */
  move(to: Cursor, gap?: boolean): void {
    if (!this.cursor && performance.now() > this.#loadedAt + FRESH_MS) {
      void this.#checkStart(to);
    }
    if (this.#advance(to, gap)) {
      this.#push({ gap });
    }
  }

  /**
   * The tab found no cursor, but another tab may have stored one since. Or storage
   * has failed, and the gap for that doesn't cover the messages since then.
   */
  async #checkStart(start: Cursor): Promise<void> {
    const mayBeBehind = await new Checkpoints(this.#core).load().then(
      ([best]) => best?.stream && best.revision < start.revision,
      () => true,
    );
    if (mayBeBehind) {
      this.addGap();
    }
  }

  addGap(): void {
    this.#push({ gap: true });
  }

  /** Returns false if the tab has passed that position already. */
  #advance(
    { stream = this.cursor?.stream, revision }: Cursor,
    forced?: boolean,
  ) {
    const old = this.cursor;
    const isNew =
      forced ||
      !old ||
      revision > old.revision ||
      !isSameStream(stream, old.stream);
    if (isNew) {
      this.cursor = { stream, revision };
    }
    return isNew;
  }

  #push(item: Item): void {
    const last = this.#queue.at(-1);
    if (item.gap && !this.#listens) {
      this.#reportGap(); // the queue may wait for ever
      item.gap = false;
    }
    if (last && !item.delivery && !item.gap) {
      last.cursor = this.cursor;
    } else {
      item.cursor = this.cursor;
      this.#queue.push(item);
    }
    this.drain();
  }

  // --- to the listeners ---

  get #listens(): boolean {
    return this.#core.listens("message");
  }

  get waiting(): number {
    return this.#queue.length;
  }

  get #isPaused(): boolean {
    return this.#isAway || this.#budget.mustPause;
  }

  /** True for a kept message that a listener should get. */
  #isDue = ({ delivery, id }: Item): boolean =>
    !!delivery &&
    isKept(delivery) &&
    !delivery.unreadable &&
    !this.#duplicates.has(id!, delivery);

  /** Passes on all that needn't wait. Call it when there is a new listener. */
  drain(): void {
    this.#gapWaits &&= !this.#core.emit("gap", () => undefined);
    if (this.#isPaused) {
      return;
    }
    while (this.#queue.length && !this.#isPaused && !this.#mustWait()) {
      const item = this.#queue.shift()!;
      const { delivery, id, gap, cursor } = item;
      const isDue = this.#isDue(item);
      this.#isDirty ||=
        gap ||
        (!this.#reservations.isSteady && (isDue || cursor != this.#handled));
      this.#handled = cursor;
      if (gap || (isDue && !this.#listens)) {
        this.#reportGap();
      }
      if (delivery) {
        this.#deliver(id!, delivery);
      }
    }
    if (!this.#saving && !this.#isAway && this.#core.store.isDurable) {
      this.#save(this.#listens ? this.#queue.filter(this.#isDue) : []);
    }
  }

  #mustWait(): boolean {
    const [first] = this.#queue;
    if (!this.#isDue(first)) {
      return false;
    }
    return this.#listens
      ? !first.isRecorded &&
          this.#core.store.isDurable &&
          !this.#reservations.covers(first.delivery!)
      : this.#queue.length <= WAITING_MAX;
  }

  /** Settles the doubt about a kept message. True: a gap must precede it. */
  #breaksOrder(id: MessageId, delivery: Received, isNew: boolean): boolean {
    const { recovered, revision, unreadable } = delivery;
    const wasListed = this.#inDoubt.size > 0 && this.#inDoubt.delete(id);
    if (!isNew) {
      return false;
    }
    const isInDoubt =
      (this.#core.store.isDurable && this.#reservations.use(delivery)) ||
      wasListed ||
      (recovered && revision <= this.#inDoubtUntil);
    if (isInDoubt && !this.#hasReportedDoubt) {
      this.#hasReportedDoubt = true;
      return true;
    }
    return !!unreadable || this.#duplicates.isLate(delivery);
  }

  #deliver(id: MessageId, delivery: Received): void {
    const core = this.#core;
    const isNew = !this.#duplicates.has(id, delivery);
    const breaksOrder =
      isKept(delivery) && this.#breaksOrder(id, delivery, isNew);
    this.#duplicates.add(id, delivery);
    if (!isNew) {
      return;
    }
    if (delivery.unreadable) {
      const what = `a message from ${senderOf(delivery)}`;
      core.failed(unreadable(what, delivery.unreadable));
    }
    if (breaksOrder) {
      this.#reportGap();
    }
    if (!delivery.unreadable) {
      const beganAt = performance.now();
      core.emit("message", () => {
        core.counts.delivered++;
        core.counts.recovered += Number(!!delivery.recovered);
        return messageOf(delivery);
      });
      this.#budget.charge(beganAt);
    }
  }

  #reportGap(): void {
    this.#core.counts.gaps++;
    this.#gapWaits = !this.#core.emit("gap", () => undefined);
  }

  // --- storage ---

  /** Stores the checkpoint, with `next` as the messages that are about to be shown. */
  #save(next: Item[], endsFlow = false): void {
    // A page without any listener leaves its gap to the next page.
    const keepsGap = this.#gapWaits && !this.#listens;
    if (
      !this.#core.store.isDurable ||
      keepsGap ||
      !(this.#isDirty || next[0])
    ) {
      return;
    }
    const batch = (this.#saving = next.slice(0, IN_DOUBT_MAX));
    this.#isDirty = this.#mustRetry = false;
    const [reserved, onCommit] = this.#reservations.prepare();
    void this.#checkpoints
      .save(
        {
          revision: 0,
          ...this.#handled,
          ...this.#duplicates.seen,
          inDoubt: [...this.#inDoubt, ...batch.map(({ id }) => id!)],
          reserved,
        },
        batch.length > 0 || this.#reservations.isSteady,
        endsFlow,
      )
      .then(onCommit, (cause) => this.#fail(cause))
      .then(() => {
        if (this.#saving == batch) {
          this.#saving = undefined;
          batch.forEach((item) => (item.isRecorded = true));
          this.drain();
        }
      });
  }

  /** The page closes or freezes, so no waiting message stays in doubt. */
  #leave(): void {
    this.#isAway = true;
    const { isSteady } = this.#reservations;
    this.#reservations.end();
    this.#isDirty ||= isSteady || this.#queue.length > 0;
    this.#queue.forEach((item) => (item.isRecorded = false));
    this.#save([], isSteady);
  }

  #fail(cause: unknown): void {
    this.#mustRetry = true;
    this.#isDirty ||= this.#reservations.isSteady;
    this.#reservations.end();
    if (!this.#hasFailed && !this.#core.closed.aborted) {
      this.#hasFailed = true;
      const text = `the position in the messages can't be stored, so the next page may get some again: ${String(cause)}`;
      this.#core.failed(new Error(text, { cause }));
    }
  }
}
