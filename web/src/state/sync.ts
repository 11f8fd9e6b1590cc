/* Keeps a tab's Replica in step with the relay, the other tabs and storage. A
 * tab has one, for all names of baton.state().
 *
 * Each input changes the replica and calls wake(). Then #step() ends the writes
 * that are over, sends those that are due, and tells everyone. */
import type { Core, Unsent } from "../tab/part.js";
import { Conflicts } from "./conflicts.js";
import { Changes, type Told } from "./changes.js";
import { isSameStream, type Entry, type Text } from "./map.js";
import { Offline } from "./offline.js";
import {
  Replica,
  WRITES_BYTES,
  WRITES_MAX,
  type Outcome,
  type Write,
} from "./replica.js";
import {
  isTemporary,
  RETRY_MS,
  Sender,
  type Redo,
  type SenderOwner,
} from "./sender.js";
import type { Saved, Store } from "./store.js";
import { steady } from "./time.js";
import {
  FEATURE_STATE,
  FORGOTTEN,
  UNSUPPORTED,
  Wire,
  type StateFrame,
} from "./wire.js";
import type { Status } from "../types.js";
import { mayBe, recall } from "../storage/users.js";
import {
  CONFLICT,
  LIMIT,
  LOST,
  NOT_ALLOWED,
  STALE_EPOCH,
  UNAVAILABLE,
  UNKNOWN,
} from "../wire/wire.js";

const TIMER_MAX_MS = 2 ** 31 - 1;
/* A closing page may still write, in its own listeners for pagehide. */
const LEAVE_MS = 500;
const REPLACED: Outcome = { status: 0, revision: 0 };

/** 53 bits, so that it's exact as a number. */
function randomId(): number {
  const [high, low] = crypto.getRandomValues(new Uint32Array(2));
  return (high >>> 11) * 2 ** 32 + low || 1;
}

/** The part of the map that one name of baton.state() shows. */
export interface Viewer {
  readonly merges: boolean;
  merge(write: Write, theirs: Text): Text;
  conflict(key: string, mine: Text, theirs?: Entry, certain?: boolean): void;
  /** Something may have changed. */
  show(now: number): void;
}

export type Wish = Pick<
  Write,
  "key" | "text" | "kind" | "expires" | "epoch" | "leaderOnly"
> & { redo?: Redo; signal?: AbortSignal };

/** A write of this page, and the caller that waits for it. */
interface Call {
  write: Write;
  done: Promise<Text>;
  resolve(text: Text): void;
  reject(error: unknown): void;
  redo?: Redo;
  signal?: AbortSignal;
}

export class Sync implements SenderOwner {
  readonly page = randomId();
  readonly viewers = new Map<string, Viewer>();
  readonly wire: Wire;
  readonly offline: Offline;
  replica = new Replica("");
  checked = 0;
  /** The map follows the cluster. */
  live = false;
  /** Storage was read. */
  loaded = false;
  status?: Status;
  /** Why there's no shared state for this page now. */
  refusal?: Outcome;

  readonly #core: Core;
  readonly #changes: Changes;
  readonly #sender: Sender;
  readonly #conflicts: Conflicts;
  readonly #calls = new Map<number, Call>();
  #sure = false; // a relay has named the user
  #out = false; // the user has signed out
  #connection = 0; // rises when one ends
  #subscribed = false;
  #reading: Promise<void>;
  #reads = 0; // under way
  #due = false;
  #timer?: ReturnType<typeof setTimeout>;
  #timer_at = Infinity;

  constructor(core: Core, store: Promise<Store | undefined>) {
    this.#core = core;
    this.wire = new Wire(core);
    this.offline = new Offline(core);
    this.#changes = new Changes(core);
    this.#sender = new Sender(this, this.wire);
    this.#conflicts = new Conflicts(this, this.#changes);
    this.#reading = store.then((opened) => {
      this.#changes.store = this.#out ? undefined : opened;
    });
    core.on("status", (status) => this.#online(status));
    core.on("session", () => this.#join());
    core.on("frame", (raw) => this.#receive(this.wire.receive(raw)));
    core.on("told", (told) => this.#hear(told as Told));
    core.on("leave", () => {
      core.tell({ state_leaves: true } satisfies Told);
      this.#disconnect();
    });
    core.on("out", (unsent) => this.#signOut(unsent));
    core.closed.addEventListener("abort", () => this.#close());
    if (core.closed.aborted) {
      this.#close();
    }
  }

  get #jkt(): string | undefined {
    return this.#core.linkOptions.prover?.jkt;
  }

  viewerOf(key: string): Viewer | undefined {
    return this.viewers.get(key.slice(0, key.indexOf("/")));
  }

  error({ status, message = "" }: Outcome): Error {
    return this.#core.tools.failure(status, message);
  }

  // --- the connection ---

  #online(status: Status): void {
    const { state, user, code, reason } = status;
    const before = this.status;
    this.status = status;
    if (this.#core.closed.aborted) {
      return;
    }
    if (state != "online" || !this.#core.session) {
      this.#disconnect();
    }
    if (user) {
      this.#become(user);
    } else if (
      !this.#sure &&
      this.replica.user &&
      !mayBe(this.#core, this.replica.user)
    ) {
      this.#replace(""); // the first token has come, and isn't the last user's
    }
    if (state == "closed") {
      if (code == FORGOTTEN) {
        this.#forget(reason);
      }
      this.refusal = { status: NOT_ALLOWED, revision: 0, message: reason };
      this.#release(NOT_ALLOWED, reason);
    } else if (before?.state == "closed") {
      this.refusal = undefined;
    }
    // The tab may have been frozen, while the others went on.
    this.#read();
    if (!before) {
      this.#join();
    }
  }

  #disconnect(): void {
    this.#connection++;
    this.live = this.#subscribed = false;
    this.replica.map.interrupt();
    this.wire.lose(LOST);
  }

  #join(): void {
    const { session, features } = this.#core;
    if (!session || this.status?.state != "online" || this.#subscribed) {
      return;
    }
    this.#subscribed = true;
    if (features & FEATURE_STATE) {
      this.#subscribe(this.#connection);
    } else {
      const message = "this relay has no shared state: upgrade baton-relay";
      this.#refuse({ status: UNSUPPORTED, revision: 0, message });
    }
  }

  /** After the pending read of storage, whose map may be newer. */
  #subscribe(connection: number): void {
    void this.#reading.then(async () => {
      if (connection != this.#connection) {
        return;
      }
      const { stream, revision } = this.replica.map;
      const answer = await this.wire.ask("subscribe", { stream, revision });
      if (!answer.status || connection != this.#connection) {
        return;
      }
      if (isTemporary(answer.status)) {
        setTimeout(() => this.#subscribe(connection), RETRY_MS);
      } else {
        this.#refuse({ ...answer, revision: 0 });
      }
    });
  }

  #receive(frame?: StateFrame): void {
    if (!frame?.shared || !this.#subscribed) {
      return;
    }
    const { shared, status, message } = frame;
    if (status) {
      this.#refuse({ status, revision: 0, message });
      return;
    }
    const { map } = this.replica;
    const { stream } = map;
    const { expiry } = this.#changes;
    expiry.tune(shared.wall_ms ?? 0, !this.live);
    const result = map.take(shared, steady());
    if (result == "gap") {
      this.live = false;
      this.#subscribe(this.#connection);
    } else if (result == "current") {
      if (stream && !isSameStream(stream, map.stream)) {
        this.replica.forgetRevisions();
      }
      if (!this.live) {
        const { writes, mine } = this.replica;
        [...writes, ...mine.values()].forEach((one) => expiry.align(one));
        this.#sender.connect();
      }
      this.live = true;
      this.refusal = undefined;
    }
    this.wake();
  }

  /** Writes that may be applied already wait for a relay that can tell. */
  #refuse(refusal: Outcome): void {
    const { status, message } = refusal;
    this.refusal = refusal;
    this.live = false;
    for (const { write } of this.#calls.values()) {
      if (!write.tried && !write.outcome) {
        this.change(write, { outcome: { status, revision: 0, message } });
      }
    }
    this.wake();
  }

  /** Ends the calls, but not their writes: those that are stored go on. */
  #release(status: number, why: string): void {
    for (const [id, { write, resolve, reject }] of this.#calls) {
      this.#calls.delete(id);
      const kept = this.#changes.keeps(write);
      const rest = kept
        ? "; the write is stored, and is sent when its user connects again"
        : write.tried
          ? "; the write may have been applied"
          : "";
      if (write.outcome?.revision) {
        resolve(write.text);
      } else {
        reject(this.#core.tools.failure(rest ? UNKNOWN : status, why + rest));
      }
      if (!kept && !write.outcome) {
        this.change(write, { outcome: REPLACED });
      }
    }
  }

  #close(): void {
    const message = "the client is closed: call connect() again";
    this.refusal = { status: UNAVAILABLE, revision: 0, message };
    this.#disconnect();
    this.loaded = true;
    this.#release(UNAVAILABLE, message);
    this.#step();
  }

  // --- the user ---

  #become(user: string): void {
    const { replica } = this;
    if (replica.user && replica.user != user) {
      this.#replace(user);
    } else if (!this.#sure) {
      replica.user = user;
      for (const write of replica.writes) {
        const unsaved = !this.#changes.keeps(write);
        Object.assign(write, { user, guess: false });
        if (unsaved && this.#calls.has(write.id)) {
          this.#changes.add(write);
        }
      }
    }
    this.#sure = true;
  }

  #replace(user: string): void {
    const why = `the user isn't ${this.replica.user} any more`;
    for (const { write } of this.#calls.values()) {
      if (write.guess) {
        const outcome = { status: NOT_ALLOWED, revision: 0, message: why };
        this.change(write, { outcome });
      }
    }
    this.#finish();
    this.#release(NOT_ALLOWED, why);
    this.#changes.flush(this.replica);
    this.replica = new Replica(user);
  }

  #signOut({ writes }: Unsent): void {
    const open = this.replica.writes.filter(({ outcome }) => !outcome);
    writes.push(...open.map(({ id }) => id));
    this.#out = true;
    this.#changes.store = undefined;
    this.#release(UNAVAILABLE, "the user has signed out");
    this.replica = new Replica("");
  }

  #forget(message: string): void {
    const { user, writes } = this.replica;
    for (const write of writes) {
      write.outcome = { status: NOT_ALLOWED, revision: 0, message };
    }
    this.#finish();
    this.replica = new Replica(user);
    this.#reading = this.#reading
      .then(async () => void (await this.#changes.store?.erase(user)))
      .catch(this.#changes.fail);
  }

  // --- storage and other tabs ---

  check(): void {
    if (!this.#reads) {
      this.#read();
    }
  }

  #read(): void {
    this.#reads++;
    this.#reading = this.#reading.then(async () => {
      const { replica } = this;
      this.#changes.flush(replica);
      const began = steady();
      const others = replica.writes.filter(({ id }) => !this.#calls.has(id));
      const sure = this.#sure && this.status?.state == "online";
      const core = this.#core;
      const user = replica.user || (recall(core)?.user ?? "");
      const saved = await this.#changes.store
        ?.read(user, sure, replica.map.revision, {
          subject: core.subject,
          jkt: this.#jkt,
          mayBe: (last) => mayBe(core, last),
        })
        .catch(this.#changes.fail);
      if (replica == this.replica) {
        this.#load(saved ?? undefined, others, began);
      }
      this.#reads--;
      this.loaded = true;
      this.wake();
    });
  }

  #load(saved: Saved | undefined, others: Write[], began: number): void {
    const { replica } = this;
    if (saved && !replica.user) {
      replica.user = saved.user;
    }
    if (saved && saved.user != replica.user) {
      return; // a relay has named the user meanwhile; another read follows
    }
    this.checked = began;
    // Storage lacks a write that its page has ended, or couldn't store. Only
    // that page may send the latter, so drop it when it's in the way.
    const stored = new Set(saved?.writes.map(({ id }) => id));
    for (const write of others) {
      const ended = !!saved && this.#changes.keeps(write);
      if (!stored.has(write.id) && (ended || this.live)) {
        replica.drop(write);
      }
    }
    const { unpack } = this.#changes.expiry;
    if (saved?.copy) {
      replica.map.load({
        ...saved.copy,
        entries: saved.copy.entries.map(unpack),
      });
    }
    saved?.mine.forEach((mine) => replica.learnMine(unpack(mine)));
    saved?.writes.forEach((write) => replica.learn(unpack(write)));
    const strays = saved?.strays.filter(({ outcome }) => !outcome) ?? [];
    for (const { key, user, jkt } of strays) {
      const why =
        jkt && jkt != this.#jkt
          ? "it was made with another deviceKey"
          : `it may be ${user}'s or ${replica.user}'s. Name the user in connect()'s option "scope"`;
      const message = `an offline write of "${key}" is dropped: ${why}`;
      this.#core.failed(this.#core.tools.failure(NOT_ALLOWED, message));
    }
  }

  #hear({ state, state_leaves }: Told): void {
    if (state_leaves) {
      setTimeout(() => this.#core.closed.aborted || this.#read(), LEAVE_MS);
    }
    if (state?.user == this.replica.user) {
      for (const write of state.writes) {
        this.replica.learn(this.#changes.expiry.unpack(write));
        this.#sender.hear(write);
      }
      this.wake();
    }
  }

  async saved(): Promise<boolean> {
    this.#changes.flush(this.replica);
    const writes = [...this.#calls.values()].map(({ write }) => write);
    await this.#changes.added;
    return writes.every(
      (write) => this.#changes.keeps(write) || !this.#calls.has(write.id),
    );
  }

  // --- writes ---

  write({ redo, signal, ...wish }: Wish): Promise<Text> {
    if (this.refusal) {
      throw this.error(this.refusal);
    }
    const { replica, page } = this;
    const write: Write = {
      ...wish,
      ...replica.place(wish.key, steady(), this.#changes.nextOrder),
      id: randomId(),
      page,
      user: replica.user,
      guess: !this.#sure,
      subject: this.#sure ? undefined : this.#core.subject,
      jkt: this.#jkt,
      tried: false,
      turn: 0,
    };
    const old = this.#replaceable(write);
    if (!replica.fits(write, old?.write)) {
      const message = `at most ${WRITES_MAX} writes with ${WRITES_BYTES} bytes can wait for the cluster: await some`;
      throw this.#core.tools.failure(LIMIT, message);
    }
    const call = { ...old, write, redo, signal } as Call;
    if (old) {
      write.before = old.write.before;
      old.write.outcome = REPLACED;
      replica.end(old.write);
      this.#changes.remove(old.write);
      this.#calls.delete(old.write.id);
    } else {
      call.done = new Promise((resolve, reject) =>
        Object.assign(call, { resolve, reject }),
      );
    }
    signal?.addEventListener("abort", this.#wakeNow);
    this.#calls.set(write.id, call);
    replica.learn(write);
    this.#changes.add(write);
    this.wake();
    return call.done;
  }

  /** An unsent write of the same kind gives way, so that few are sent. */
  #replaceable({ key, kind, epoch, leaderOnly }: Write): Call | undefined {
    const last = this.replica.last(key);
    const same =
      last?.kind == kind &&
      last.epoch == epoch &&
      last.leaderOnly == leaderOnly;
    return same &&
      kind != "update" &&
      !last.tried &&
      !last.outcome &&
      !this.#sender.isBusy(last)
      ? this.#calls.get(last.id)
      : undefined;
  }

  change(write: Write, fields: Partial<Write>): void {
    Object.assign(write, fields).turn++;
    if (write.user == this.replica.user) {
      this.#changes.change(write);
    }
    const { outcome } = fields;
    if (
      outcome?.status &&
      outcome.status != CONFLICT &&
      !this.#calls.has(write.id)
    ) {
      // Its page is gone, so no promise reports it.
      const message = `a stored write of "${write.key}" was refused: ${outcome.message}`;
      this.#core.failed(this.error({ ...outcome, message }));
    }
    this.wake();
  }

  tellTabs(): void {
    this.#changes.tell(this.replica);
  }

  redoOf(write: Write): Redo | "closed" | undefined {
    const viewer = this.viewerOf(write.key);
    const merge: Redo = (theirs) => viewer!.merge(write, theirs);
    return (
      this.#calls.get(write.id)?.redo ??
      (viewer ? (viewer.merges ? merge : undefined) : "closed")
    );
  }

  giveUp(write: Write, theirs?: Entry, error?: unknown): void {
    const call = this.#calls.get(write.id);
    const message = `"${write.key}" has changed, and the page that wrote it didn't answer`;
    this.change(write, { outcome: { status: CONFLICT, revision: 0, message } });
    if (error && call) {
      this.#reject(call, error);
    } else if (error) {
      this.#core.failed(error);
    }
    if (!call?.redo) {
      this.viewerOf(write.key)?.conflict(write.key, write.text, theirs);
    }
  }

  #finish(): void {
    for (const { write, signal } of this.#calls.values()) {
      if (signal?.aborted && !write.outcome && !this.#sender.isBusy(write)) {
        const { tried } = write;
        const message = `the term is over${tried ? "; the write may have been applied" : ""}`;
        const status = tried ? UNKNOWN : STALE_EPOCH;
        write.outcome = { status, revision: 0, message };
      }
    }
    for (const write of this.replica.finish()) {
      const call = this.#calls.get(write.id);
      this.#calls.delete(write.id);
      this.#changes[call ? "remove" : "end"](write);
      this.#changes.keep(this.replica.mine.get(write.key));
      if (!write.outcome!.status) {
        call?.resolve(write.text);
      } else if (call) {
        this.#reject(call, this.error(write.outcome!));
      }
    }
  }

  /**
   * The page may react by ending, which aborts its transactions. If storage
   * still had the write then, the next page would send it.
   */
  #reject({ reject }: Call, error: unknown): void {
    this.#changes.afterFlush(() => reject(error));
  }

  // --- steps ---

  #wakeNow = (): void => this.wake();

  /** Takes a step at that time, or else soon. */
  wake(at?: number): void {
    if (this.#core.closed.aborted) {
      return;
    }
    if (!at && !this.#due) {
      this.#due = true;
      queueMicrotask(() => this.#step());
    } else if (at && at < this.#timer_at) {
      this.#timer_at = at;
      clearTimeout(this.#timer);
      const ms = Math.min(at - steady(), TIMER_MAX_MS);
      this.#timer = setTimeout(() => this.#step(), ms);
    }
  }

  #step(): void {
    const now = steady();
    this.#due = false;
    this.#timer_at = Infinity;
    clearTimeout(this.#timer);
    this.#finish();
    if (this.live && !this.#reads) {
      this.#sender.send(this.replica, now);
      this.#conflicts.find(now);
    }
    this.#changes.flush(this.replica);
    this.viewers.forEach((viewer) => viewer.show(now));
  }
}
