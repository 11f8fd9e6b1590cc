/* state() without a relay. A Register has the map, and this tab's waiting writes
 * show on top of it. All that wait share the next commit. */
import { toUtf8 } from "../bytes.js";
import { errorFrom, failure, type Refusal } from "../errors.js";
import { slotOf } from "../lead/names.js";
import { textAt, type Text } from "../state/map.js";
import type { NewWrite, PastEntry, Shown, Source } from "../state/source.js";
import { Steps } from "../state/steps.js";
import { steady } from "../state/time.js";
import type { View } from "../state/view.js";
import { NOT_ALLOWED, STALE_EPOCH } from "../wire/wire.js";
import { STATE_WAIT_MS } from "./protocol.js";
import type { Numbered, Register } from "./register.js";
import { currentOf, withVersion, type StoredVersion } from "./versions.js";

const RETRY_MS = 1_000;

export type StoredMap = Numbered<StoredVersion[]>;

interface Owner {
  readonly device: string;
  failed(error: unknown): void;
  /** Passes a new version to learn() of the other tabs. */
  announce(map: StoredMap): void;
  /** Passes the number of the next version to expect() of the other tabs. */
  announceCommit(number: number): void;
  /** See LocalTabs. */
  confirmTerms(): Promise<void> | undefined;
}

interface Call extends NewWrite {
  /** The value from which the app has computed `text`. */
  before: Text;
  done: Promise<Text>;
  resolve(text: Text): void;
  reject(error: unknown): void;
}

class LocalReplica {
  readonly map = { entries: new Map<string, Shown>() };
  writes: Call[] = [];

  get keys(): Set<string> {
    const waiting = this.writes.map(({ key }) => key);
    return new Set([...this.map.entries.keys(), ...waiting]);
  }

  last(key: string): Shown | undefined {
    return this.writes.findLast((write) => write.key == key);
  }

  shown(key: string): Shown | undefined {
    return this.last(key) ?? this.map.entries.get(key);
  }
}

export class LocalState implements Source {
  readonly isLocal = true;
  readonly views = new Map<string, View>();
  readonly offline = { left: Infinity };
  readonly replica = new LocalReplica();
  loaded = false;
  refusal?: Refusal;
  readonly #owner: Owner;
  readonly #register: Register<StoredVersion[]>;
  readonly #steps = new Steps((now) =>
    this.views.forEach((view) => view.show(now)),
  );
  #commits = false;
  #isErased = false;
  /** Set from a failure of storage until a read that began later succeeds. */
  #retry?: ReturnType<typeof setTimeout>;

  constructor(owner: Owner, register: Register<StoredVersion[]>) {
    this.#owner = owner;
    this.#register = register;
    void this.refresh();
  }

  get live(): boolean {
    return !!this.#register.known && !this.refusal;
  }

  wake(at?: number): void {
    if (!this.refusal) {
      this.#steps.wake(at);
    }
  }

  // --- reading ---

  async refresh(): Promise<void> {
    const retry = this.#retry;
    try {
      await this.#register.read();
      if (retry && retry == this.#retry) {
        clearTimeout(retry);
        this.#retry = undefined;
        // A stalled write may have committed since.
        this.#owner.announce(this.#register.known!);
      }
    } catch (error) {
      if (!this.#retry) {
        this.#owner.failed(error);
      }
      this.#readLater();
    }
    this.#show();
  }

  #readLater(): void {
    clearTimeout(this.#retry);
    this.#retry = setTimeout(() => {
      if (!this.refusal) {
        this.refresh().catch((error) => this.#owner.failed(error));
      }
    }, RETRY_MS);
  }

  learn(map: StoredMap): void {
    if (this.loaded && this.#register.learn(map)) {
      this.#show();
    } else {
      void this.refresh();
    }
  }

  /** A commit goes on if its tab crashes or freezes, but no announcement follows. */
  expect(number: number): void {
    setTimeout(() => {
      if (!this.refusal && (this.#register.known?.number ?? 0) < number) {
        this.refresh().catch((error) => this.#owner.failed(error));
      }
    }, STATE_WAIT_MS);
  }

  #show(): void {
    const { entries } = this.replica.map;
    const versions = this.#isErased ? [] : (this.#register.known?.value ?? []);
    const now = Date.now();
    entries.clear();
    for (const { key, text, expires } of currentOf(versions, now).reverse()) {
      entries.set(key, {
        key,
        text,
        expires: expires && expires - now + steady(),
      });
    }
    this.loaded = true;
    this.#steps.wake();
  }

  async history(key: string): Promise<PastEntry[]> {
    await this.#register.read();
    this.#show();
    return (this.#register.known!.value ?? [])
      .filter((one) => one.key == key)
      .map((one) => ({ ...one, text: textAt(Date.now(), one) }));
  }

  // --- writing ---

  write(write: NewWrite): Promise<Text> {
    if (this.refusal) {
      throw errorFrom(this.refusal);
    }
    const before = textAt(steady(), this.replica.shown(write.key));
    const call = { ...write, before } as Call;
    call.done = new Promise((resolve, reject) =>
      Object.assign(call, { resolve, reject }),
    );
    this.replica.writes.push(call);
    this.wake();
    void this.#commit();
    return call.done;
  }

  async saved(): Promise<boolean> {
    const ends = await Promise.allSettled(
      this.replica.writes.map(({ done }) => done),
    );
    return (
      this.#register.isDurable &&
      ends.every(({ status }) => status == "fulfilled")
    );
  }

  async #commit(): Promise<void> {
    const { replica } = this;
    if (this.#commits || !replica.writes.length) {
      return;
    }
    this.#commits = true;
    /** How each call ends if the last attempt is stored. */
    const ends = new Map<Call, () => void>();
    const applyAll = (stored: StoredVersion[] = []) => {
      let versions = stored;
      for (const call of [...replica.writes]) {
        try {
          const added = this.#versionOf(call, versions);
          versions = withVersion(versions, added);
          ends.set(call, () => call.resolve(added.text));
        } catch (error) {
          ends.set(call, () => call.reject(error));
        }
      }
      if (versions == stored) {
        return undefined;
      }
      if (this.#register.isDurable) {
        this.#owner.announceCommit(this.#register.known!.number + 1);
      }
      return versions;
    };
    try {
      await this.#register.change(applyAll, () =>
        replica.writes.some(({ term }) => term)
          ? this.#owner.confirmTerms()
          : undefined,
      );
      this.#owner.announce(this.#register.known!);
    } catch (error) {
      replica.writes.forEach((one) => ends.set(one, () => one.reject(error)));
      this.#readLater();
    }
    replica.writes = replica.writes.filter((call) => !ends.has(call));
    this.#commits = false;
    this.#show();
    ends.forEach((end) => end());
    void this.#commit();
  }

  #versionOf(call: Call, versions: StoredVersion[]): StoredVersion {
    const { key, term, expires } = call;
    const time = Date.now();
    const last = versions.find((one) => one.key == key);
    const theirs = textAt(time, last);
    const isGuarded = !!theirs && last!.leaderOnly;
    // If a successor writes after this check, the commit fails and repeats it.
    if (term && !term.right()) {
      throw failure(STALE_EPOCH, "the term is over");
    }
    if (isGuarded && (term?.scope != "user" || slotOf(term))) {
      const text = `"${key}" takes only writes with the term of lead("user")`;
      throw failure(NOT_ALLOWED, text);
    }
    let { text } = call;
    if (theirs != call.before && call.kind != "set") {
      const view = this.views.get(key.split("/")[0])!;
      text = call.redo ? call.redo(theirs) : view.merge(call, theirs);
    }
    return {
      key,
      text,
      bytes: toUtf8(text).length,
      revision: (versions[0]?.revision ?? 0) + 1,
      writer: this.#owner.device,
      time,
      expires: expires && expires - steady() + time,
      leaderOnly: !!text && (isGuarded || call.leaderOnly),
    };
  }

  // --- the end ---

  /** Stores the writes so far, and refuses later ones. */
  async close(refusal: Refusal): Promise<void> {
    const views = [...this.views.values()];
    if (views.some((view) => view.deferredKeys.length)) {
      await Promise.all(views.map((view) => view.opened));
    }
    this.refusal ??= refusal;
    this.#steps.wake();
    await this.saved();
  }

  /** Refuses the waiting writes, and returns their number. */
  dropData(refusal: Refusal): number {
    const calls = this.replica.writes.splice(0);
    const deferred = [...this.views.values()].flatMap(
      (one) => one.deferredKeys,
    );
    calls.forEach((call) => call.reject(errorFrom(refusal)));
    this.refusal = refusal;
    this.#isErased = true;
    this.#show();
    return calls.length + deferred.length;
  }
}
