/* Keeps a tab's Replica in step with the relay, the other tabs and storage. A
 * tab has one, for all names of baton.state().
 *
 * Each input changes the replica and calls wake(). Then #step() ends the writes
 * that are over, sends those that are due, and informs storage, the other tabs
 * and the app. */
import { randomId } from "../bytes.js";
import { errorFrom, failure, type Refusal } from "../errors.js";
import { slotOf } from "../lead/names.js";
import { nextOrder } from "../storage/local.js";
import type { Core, Unsent } from "../tab/core.js";
import type { Status } from "../types.js";
import {
  CONFLICT,
  FEATURE_STATE,
  isSameStream,
  isTemporary,
  LIMIT,
  NOT_ALLOWED,
  STALE_EPOCH,
  UNKNOWN,
  UNSUPPORTED,
  type RelayFrame,
} from "../wire/wire.js";
import { Batches } from "./batches.js";
import { Conflicts } from "./conflicts.js";
import { Journal, type Broadcast, type JournalOwner } from "./journal.js";
import { Losses } from "./losses.js";
import { entryOf, type Entry, type Text } from "./map.js";
import { Offline } from "./offline.js";
import { Replica, WRITES_BYTES, WRITES_MAX } from "./replica.js";
import { RETRY_MS, Sender, type Redo, type SenderOwner } from "./sender.js";
import type { NewWrite, PastEntry, Source } from "./source.js";
import { Steps } from "./steps.js";
import { PlainStateStore, type Saved, type StateStore } from "./store.js";
import { steady } from "./time.js";
import type { View } from "./view.js";
import {
  followsAttempt,
  idAfter,
  inDoubt,
  markConfirmed,
  markRefused,
  markReplaced,
  markSent,
  type Write,
} from "./write.js";

/* A closing page may still write, in its own listeners for pagehide. */
const LEAVE_MS = 500;

/** A write of this page, and the caller that waits for it. */
export interface Call {
  write: Write;
  /** A batch has none. */
  done?: Promise<Text>;
  resolve(text: Text): void;
  reject(error: unknown): void;
  redo?: Redo;
  signal?: AbortSignal;
  /** `redo` or merge() has thrown this. */
  error?: unknown;
  /** The calls of a batch. */
  parts?: Call[];
  /** It keeps this write, which is neither combined nor split. */
  isFinal?: boolean;
}

export class Sync implements Source, SenderOwner, JournalOwner {
  readonly page = randomId();
  readonly views = new Map<string, View>();
  readonly offline: Offline;
  readonly journal: Journal;
  readonly batches: Batches;
  replica = new Replica("");
  /** The map follows the cluster. */
  live = false;
  /** Storage was read. */
  loaded = false;
  status?: Status;
  /** Why there's no shared state for this page now. */
  refusal?: Refusal;
  /** The session came before its status, as it can while the tab changes hosts. */
  #awaitsOnline = false;

  readonly #core: Core;
  readonly #store: StateStore;
  readonly #sender: Sender;
  readonly #conflicts: Conflicts;
  readonly #losses: Losses;
  readonly #calls = new Map<number, Call>();
  /** The ids of the writes in storage, at the last read. */
  #stored = new Set<number>();
  /** The ids of the writes that have caused the last read. */
  #examined: number[] = [];
  /** The other pages' writes that have caused a read. */
  readonly #readFor = new WeakSet<Write>();
  /** See Saved.needsLiveMap. */
  #needsLiveMap = false;
  #sure = false; // a relay has named the user
  /** Identifies the current subscription. */
  #subscription?: object;
  #reading: Promise<void>;
  /** Nothing is sent during these reads, since they may find earlier writes. */
  #reads = 0;
  #lastId = this.page;
  readonly #steps = new Steps((now) => this.#step(now));

  constructor(core: Core) {
    const store = new PlainStateStore(core.store, this.page);
    this.#core = core;
    this.#store = core.cipher?.store(store) ?? store;
    this.offline = new Offline(core);
    this.journal = new Journal(core, this.#store, this);
    this.batches = new Batches(this, this.#calls);
    this.#sender = new Sender(core, this);
    this.#conflicts = new Conflicts(core, this);
    this.#losses = new Losses(core, this);
    this.#reading = Promise.resolve(core.startup.identifying);
    void core.startup.ended.then(this.#wakeNow);
    core.on("status", (status) => this.#onStatus(status));
    core.events.add("host", ({ frame, broadcast }) => {
      if (frame?.shared) {
        this.#onShared(frame);
      } else if (broadcast) {
        this.#onBroadcast(broadcast);
      }
    });
    core.events.add("cluster", () => this.#read());
    core.events.add("poll", () => this.#poll());
    core.events.add("leave", () => {
      if (this.live && !this.#reads) {
        this.#sender.send(steady(), true);
      }
      core.broadcast({ leaves: true } satisfies Broadcast);
      this.#unsubscribe();
    });
    core.closed.addEventListener("abort", () => this.#close());
    if (core.closed.aborted) {
      this.#close();
    }
  }

  get #jkt(): string | undefined {
    return this.#core.linkOptions.prover?.jkt;
  }

  viewOf(key: string): View | undefined {
    return this.views.get(key.slice(0, key.indexOf("/")));
  }

  // --- the connection ---

  get expectsMap(): boolean {
    const { state, stale } = this.status ?? {};
    return !this.#core.startup.isOver || (state == "online" && !stale);
  }

  async history(key: string): Promise<PastEntry[] | undefined> {
    const answer = await this.#core.attempt({ history: { key } });
    if (!answer.status) {
      return (answer.versions?.versions ?? []).map((version) => ({
        ...entryOf(version, Date.now()),
        time: version.wall_ms,
        leaderOnly: version.leader_only,
      }));
    }
    if (!isTemporary(answer.status)) {
      throw errorFrom(answer);
    }
    await new Promise((go) => setTimeout(go, answer.retry_ms || RETRY_MS));
    return undefined;
  }

  #onStatus(status: Status): void {
    const { state, user, reason } = status;
    const { closed, session, store, claims } = this.#core;
    const before = this.status;
    const assumed = this.#sure ? "" : this.replica.user;
    this.status = status;
    if (closed.aborted) {
      return;
    }
    if (state != "online" || !session) {
      this.#unsubscribe();
    }
    if (user) {
      this.#confirmUser(user);
    } else if (
      assumed &&
      claims &&
      !store.loginsFor(claims).some((login) => login.user == assumed)
    ) {
      this.#changeUser(""); // the first token has come, and isn't the last user's
    }
    if (state == "closed") {
      this.refusal = { status: NOT_ALLOWED, message: reason };
      this.#endCalls(this.refusal);
    } else if (before?.state == "closed") {
      this.refusal = undefined;
    }
    // The tab may have been frozen, while the others went on.
    this.#read();
    if (!before || this.#awaitsOnline) {
      this.subscribe();
    }
  }

  #unsubscribe(): void {
    this.#subscription = undefined;
    this.live = false;
    this.replica.map.interrupt();
  }

  /** Asks for the changes after this tab's map, if the tab has a session. */
  subscribe(): void {
    const { session, features } = this.#core;
    this.#unsubscribe();
    this.#awaitsOnline = !!session && this.status?.state != "online";
    if (!session || this.#awaitsOnline) {
      return;
    }
    if (features & FEATURE_STATE) {
      void this.#askForChanges((this.#subscription = {}));
    } else {
      const message = "this relay has no shared state: upgrade baton-relay";
      this.#refuse({ status: UNSUPPORTED, message });
    }
  }

  async #askForChanges(subscription: object): Promise<void> {
    await this.#reading; // the stored map may be newer
    if (subscription != this.#subscription) {
      return;
    }
    const { stream, revision } = this.replica.map;
    const { status, message = "" } = await this.#core.attempt({
      subscribe: { stream, revision },
    });
    if (isTemporary(status)) {
      setTimeout(() => void this.#askForChanges(subscription), RETRY_MS);
    } else if (status && subscription == this.#subscription) {
      this.#refuse({ status, message });
    }
  }

  #onShared({ shared, status, message = "" }: RelayFrame): void {
    if (!this.#subscription) {
      return;
    }
    if (status) {
      this.#refuse({ status, message });
      return;
    }
    const { replica } = this;
    const { stream } = replica.map;
    const { expiry } = this.journal;
    expiry.tune(shared!.wall_ms, !this.live);
    const result = replica.map.take(shared!, steady());
    if (result == "gap") {
      this.subscribe();
    } else if (result == "current") {
      if (stream && !isSameStream(stream, replica.map.stream)) {
        replica.forgetRevisions();
        this.#sender.forgetRevisions();
      }
      if (!this.live) {
        const { writes, confirmed } = replica;
        [...writes, ...confirmed.values()].forEach((one) => expiry.align(one));
        this.#sender.connect();
      }
      this.live = true;
      this.refusal = undefined;
    }
    this.wake();
  }

  /** Writes that may be applied already wait for a relay that can tell. */
  #refuse(refusal: Refusal): void {
    this.refusal = refusal;
    this.live = false;
    for (const { write } of this.#calls.values()) {
      if (write.state == "unsent") {
        markRefused(write, refusal);
      }
    }
    this.wake();
  }

  /** Ends all calls. Their stored writes go on, unless `drops` chooses them. */
  #endCalls(refusal: Refusal, drops?: (write: Write) => boolean): void {
    for (const [id, { write, resolve, reject }] of this.#calls) {
      if (write.state == "confirmed") {
        this.#calls.delete(id);
        resolve(write.text);
      } else if (write.outcome) {
        continue;
      } else if (drops?.(write) || !this.journal.keeps(write)) {
        markRefused(write, refusal);
      } else {
        const rest =
          "the write is stored, and is sent when its user connects again";
        this.#calls.delete(id);
        reject(failure(UNKNOWN, `${refusal.message}; ${rest}`));
      }
    }
    this.#finish();
    this.journal.flush(this.replica);
  }

  #close(): void {
    this.refusal = this.#core.whyClosed;
    this.#unsubscribe();
    this.loaded = true;
    this.#endCalls(this.refusal);
    this.#steps.take();
  }

  // --- the user ---

  #confirmUser(user: string): void {
    const { replica, journal } = this;
    if (replica.user && replica.user != user) {
      this.#changeUser(user);
    } else if (!this.#sure) {
      replica.user = user;
      for (const write of replica.writes) {
        const wasKept = journal.keeps(write);
        Object.assign(write, { user, guess: false });
        if (this.#calls.has(write.id)) {
          journal[wasKept ? "change" : "add"](write);
        }
      }
    }
    this.#sure = true;
  }

  #changeUser(user: string): void {
    const message = `the user isn't ${this.replica.user} any more`;
    this.#endCalls({ status: NOT_ALLOWED, message }, ({ guess }) => guess);
    this.replica = new Replica(user);
  }

  /** The user's data is about to be erased. Adds the open writes to `unsent`. */
  dropData(refusal: Refusal, unsent: Unsent): void {
    const open = this.replica.writes.filter(({ outcome }) => !outcome);
    unsent.writes.push(...open.map(({ id }) => id));
    this.views.forEach((view) => unsent.writes.push(...view.deferredKeys));
    this.#endCalls(refusal, () => true);
    this.replica = new Replica("");
  }

  // --- storage and other tabs ---

  #read(then?: () => void): void {
    this.#reads++;
    this.#reading = this.#reading.then(async () => {
      await this.#load(true);
      then?.();
      this.#reads--;
      this.loaded = true;
      this.wake();
    });
  }

  foundEarlier(ids: number[], added: Write[]): void {
    const { replica } = this;
    // A blocked page has only the wall clock for its order, and that can go back.
    const reorder = () =>
      added
        .flatMap((write) => replica.moveBehind(write, ids, Date.now()))
        .forEach((write) => this.changed(write));
    const unknown = ids.filter(
      (id) =>
        !this.#calls.has(id) &&
        replica.endedAt(id) == undefined &&
        !replica.writes.some((write) => write.id == id),
    );
    // Another user's or cluster's writes stay unknown after the read.
    if (unknown.some((id) => !this.#examined.includes(id))) {
      this.#examined = unknown;
      this.#read(reorder);
    } else {
      reorder();
    }
  }

  /** Finds the writes of tabs that have crashed, or have another host. */
  #poll(): void {
    if (this.live && this.#core.store.isDurable) {
      this.#reading = this.#reading.then(async () => {
        await this.#load(false);
        this.wake();
      });
    }
  }

  async #load(withMap: boolean): Promise<void> {
    const { replica, journal } = this;
    const { store, claims, subject, startup } = this.#core;
    // A refused token without claims says nothing about its user.
    if (!store.isDurable || (startup.isRefused && !claims && !this.#sure)) {
      return;
    }
    replica.user ||= store.loginsFor(claims)[0]?.user ?? "";
    journal.flush(replica);
    const { user } = replica;
    const others = replica.writes.filter(({ page }) => page != this.page);
    const saved = await this.#store
      .read({
        user,
        sure: this.#sure && this.status?.state == "online",
        subject,
        jkt: this.#jkt,
        revision: withMap ? replica.map.revision : undefined,
        live: this.live ? replica.map.copy : undefined,
      })
      .catch(journal.fail);
    // If a relay has named another user meanwhile, another read follows.
    if (saved && replica == this.replica && user == replica.user) {
      this.#stored = new Set(saved.writes.map(({ id }) => id));
      // Their pages have ended these writes, and this tab has missed that.
      others
        .filter((write) => journal.keeps(write) && !this.#stored.has(write.id))
        .filter((write) => !this.#sender.isBusy(write))
        .forEach((write) => replica.drop(write));
      this.#needsLiveMap = !!saved.needsLiveMap;
      this.#learn(saved);
      this.#losses.report(saved);
    }
  }

  #learn({ copy, stream, confirmed, writes }: Saved): void {
    const { replica, journal } = this;
    const { unpack } = journal.expiry;
    if (copy) {
      replica.map.load({ ...copy, entries: copy.entries.map(unpack) });
    }
    if (isSameStream(stream, replica.map.stream)) {
      confirmed.forEach((one) => replica.learnConfirmed(unpack(one)));
    }
    for (const write of writes.map(unpack)) {
      const revision = replica.endedAt(write.id);
      if (revision && !write.outcome && write.page != this.page) {
        markConfirmed(write, revision); // its page has ended before it could
        write.text = replica.resultOf(write);
        journal.change(write);
      }
      this.#learnWrite(write);
    }
  }

  /** If a tab has given up on this page's write too early, the relay decides. */
  #learnWrite(record: Write): void {
    const own = this.#calls.get(record.id)?.write;
    const missesAttempt =
      own?.state == "sent" &&
      record.outcome?.status == CONFLICT &&
      (this.#sender.isBusy(own) || !followsAttempt(record, own));
    if (!missesAttempt) {
      this.replica.learn(record);
    }
  }

  #onBroadcast({ state, leaves }: Broadcast): void {
    if (leaves) {
      setTimeout(() => this.#core.closed.aborted || this.#read(), LEAVE_MS);
    }
    if (state?.user == this.replica.user) {
      for (const write of state.writes) {
        this.#learnWrite(this.journal.expiry.unpack(write));
        this.#sender.heardOf(write);
      }
      const pages = state.page
        ? [state.page]
        : state.writes.map(({ page }) => page);
      pages.forEach((page) =>
        this.#sender.patience.hear(page, steady(), state.waits),
      );
      this.wake();
    }
  }

  async saved(): Promise<boolean> {
    const { journal } = this;
    journal.flush(this.replica);
    const writes = [...this.#calls.values()].map(({ write }) => write);
    const isOnDisk = writes.length > 0 && (await journal.sync());
    return writes.every(
      (write) =>
        (isOnDisk && journal.isStored(write)) ||
        (write.outcome && write.state != "replaced"),
    );
  }

  // --- writes ---

  write({ redo, term, ...fields }: NewWrite): Promise<Text> {
    if (this.refusal) {
      throw errorFrom(this.refusal);
    }
    const { replica, page } = this;
    const signal = term?.signal;
    const write: Write = {
      ...fields,
      epoch: term?.epoch ?? 0,
      ...(term && { slot: slotOf(term) }),
      ...replica.baseFor(fields.key, steady()),
      id: (this.#lastId = idAfter(this.#lastId)),
      state: "unsent",
      turn: 0,
      order: nextOrder(replica.order),
      madeAt: Date.now(),
      page,
      user: replica.user,
      guess: !this.#sure,
      subject: this.#sure ? undefined : this.#core.subject,
      jkt: this.#jkt,
    };
    const old = this.#replaceable(write);
    if (!replica.fits(write, old?.write)) {
      const message = `at most ${WRITES_MAX} writes with ${WRITES_BYTES} bytes can wait for the cluster: await some`;
      throw failure(LIMIT, message);
    }
    const call = { ...old, write, redo, signal } as Call;
    if (old) {
      write.before = old.write.before;
      markReplaced(old.write);
      replica.end(old.write);
      this.#calls.delete(old.write.id);
    } else {
      call.done = new Promise((resolve, reject) =>
        Object.assign(call, { resolve, reject }),
      );
    }
    signal?.addEventListener("abort", this.#wakeNow);
    this.#calls.set(write.id, call);
    replica.insert(write);
    this.journal.add(write, old?.write);
    this.wake();
    return call.done!;
  }

  /** An unsent write of the same kind gives way, so that few are sent. */
  #replaceable({
    key,
    kind,
    epoch,
    slot,
    leaderOnly,
  }: Write): Call | undefined {
    const last = this.replica.last(key);
    if (last?.state != "unsent" || kind == "update") {
      return undefined;
    }
    const isAlike =
      last.kind == kind &&
      last.epoch == epoch &&
      last.slot == slot &&
      last.leaderOnly == leaderOnly;
    // Otherwise, writes that come faster than storage commits would never leave.
    const isDue =
      this.live && this.journal.holds(last) && last == this.replica.first(key);
    return isAlike && !isDue && !this.#sender.isBusy(last)
      ? this.#calls.get(last.id)
      : undefined;
  }

  /** It goes first again, so that it can't overwrite the write after it. */
  revive(replaced: Write): void {
    const write = { ...replaced };
    if (write.user == this.replica.user) {
      markSent(write);
      this.replica.insert(write);
      this.journal.add(write);
    }
  }

  /** This tab may have missed earlier writes of the key, or dropped them in a stall. */
  mayTakeOver(write: Write): boolean {
    if (this.#stored.has(write.id) || this.#readFor.has(write)) {
      return true;
    }
    this.#readFor.add(write);
    if (!this.#reads) {
      this.#read();
    }
    return false;
  }

  readStorage(): Promise<void> {
    return new Promise((resolve) => this.#read(resolve));
  }

  /** If storage fails, a write that it had at the last read still goes out. */
  async claim(write: Write): Promise<Write | undefined> {
    const { pack, unpack } = this.journal.expiry;
    const stored =
      this.journal.keeps(write) &&
      (await this.#store
        .claim(pack(write))
        .catch(() => this.#stored.has(write.id) && pack(write)));
    return stored ? unpack(stored) : undefined;
  }

  refresh(write: Write): Promise<boolean> {
    const { pack, unpack } = this.journal.expiry;
    return this.#store.claim(pack(write)).then(
      (stored) => {
        if (stored) {
          this.#learnWrite(unpack(stored));
        }
        return true;
      },
      () => false,
    );
  }

  changed(write: Write): void {
    const { status } = write.outcome ?? {};
    if (write.user == this.replica.user) {
      this.journal.change(write);
    }
    if (status && status != CONFLICT && !this.#calls.has(write.id)) {
      this.#losses.reportRefusal(write); // its page is gone, so no promise does
    }
  }

  redoOf(write: Write): Redo | "closed" | undefined {
    const view = this.viewOf(write.key);
    const merge: Redo = (theirs) => view!.merge(write, theirs);
    return (
      this.#calls.get(write.id)?.redo ??
      (view ? (view.merges ? merge : undefined) : "closed")
    );
  }

  giveUp(write: Write, theirs?: Entry, error?: unknown): void {
    const call = this.#calls.get(write.id);
    const message = `"${write.key}" has changed, and the page that wrote it didn't answer`;
    markRefused(write, { status: CONFLICT, message });
    const report = () => {
      this.changed(write);
      this.wake();
      if (call) {
        call.error = error;
      } else if (error) {
        this.#core.failed(error);
      }
      if (!call?.redo) {
        this.viewOf(write.key)?.conflict(write.key, write.text, theirs);
      }
    };
    if (write.page == this.page) {
      report();
    } else {
      // This tab may have missed the write's end. It stores the refusal only
      // with the report, since it may end before storage answers.
      void this.#store
        .isOpen(write)
        .catch(() => this.#stored.has(write.id))
        .then((isOpen) => isOpen && !this.#core.closed.aborted && report());
      this.wake();
    }
  }

  #finish(): void {
    const { replica, journal } = this;
    for (const { write, signal } of this.#calls.values()) {
      if (signal?.aborted && !write.outcome && !this.#sender.isBusy(write)) {
        markRefused(write, {
          status: STALE_EPOCH,
          message: "the term is over",
        });
      }
    }
    for (const write of replica.finish(this.page)) {
      const call = this.#calls.get(write.id);
      const outcome = write.outcome!;
      this.#calls.delete(write.id);
      journal.keep(replica.confirmed.get(write.key));
      if (write.page != this.page) {
        // Its page may have ended, and then only this tab knows the outcome.
        if (write.state == "confirmed" && this.#stored.has(write.id)) {
          journal.change(write);
        }
      } else if (write.state == "confirmed") {
        journal.remove(write);
        call?.resolve(write.text);
      } else {
        // Another tab's attempt was refused, but this one's is still under way.
        const busy = this.#sender.isBusy(write);
        journal.refuse(write, (doubt) =>
          call?.reject(
            doubt || busy
              ? errorFrom(inDoubt(outcome))
              : (call.error ?? errorFrom(outcome)),
          ),
        );
      }
    }
  }

  // --- steps ---

  #wakeNow = (): void => this.wake();

  wake(at?: number): void {
    if (!this.#core.closed.aborted) {
      this.#steps.wake(at);
    }
  }

  #step(now: number): void {
    this.#finish();
    if (this.live && this.#needsLiveMap) {
      this.#needsLiveMap = false;
      this.#read();
    }
    if (this.live && !this.#reads) {
      this.#sender.send(now);
      this.#conflicts.find(now);
    }
    if (this.live) {
      this.#sender.showLife(now, this.#reads > 0);
    }
    this.journal.flush(this.replica);
    this.views.forEach((view) => view.show(now));
  }
}
