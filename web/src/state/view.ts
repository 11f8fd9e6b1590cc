/* One name of baton.state(): the keys "NAME/..." of the user's map, with JSON
 * values, and the listeners for them. */
import {
  checkName,
  checkOptions,
  isListener,
  requireFunction,
  toJson,
  warn,
} from "../arguments.js";
import { isUnreadable, unreadable } from "../crypt/unreadable.js";
import { slotOf } from "../lead/names.js";
import { userOf } from "../rooms/names.js";
import { Emitter } from "../tab/events.js";
import type { Core } from "../tab/core.js";
import { textAt, type Entry, type Text } from "./map.js";
import type { Write } from "./write.js";
import { errorFrom, failure } from "../errors.js";
import { toUtf8 } from "../bytes.js";
import type { Redo } from "./sender.js";
import type { Shown, Source } from "./source.js";
import { steady } from "./time.js";
import type {
  Conflict,
  Reencrypted,
  ReencryptOptions,
  SharedState,
  StateEvents,
  StateOptions,
  StateStatus,
  Version,
  WriteOptions,
} from "./types.js";
import {
  CONFLICT,
  EXPIRED,
  INVALID,
  LIMIT,
  NOT_FOUND,
  STALE_EPOCH,
} from "../wire/wire.js";

/* The cluster's limits. A policy may set a lower one for values. */
const KEY_BYTES = 255;
const VALUE_BYTES = 65_536;
/* A relay that is connected, but sends no map, counts as offline then. */
const READY_MS = 10_000;
/* The first calls wait this long for a map, since they may depend on it. */
const FIRST_MS = 1_000;

type Values = Record<string, unknown>;
interface ViewEvents extends StateEvents<Values> {
  change: string[];
}

export interface ViewOwner extends Pick<Core, "cipher" | "failed"> {
  readonly linkOptions?: { room?: string };
  emit(name: "conflict", make: () => Conflict): boolean;
}

const bytesOf = (text = ""): number => toUtf8(text).length;

/** Other writers, such as the command line, may store plain text. */
function parse(text: Text): unknown {
  try {
    return text == undefined ? undefined : JSON.parse(text);
  } catch {
    return isUnreadable(text) ? undefined : text;
  }
}

const errorOf = (key: string, text: string): Error =>
  unreadable(`the value of "${key}"`, text.slice(1));

/** A value that depends on this one would replace it unseen. */
function checkReadable(key: string, text: Text): void {
  if (isUnreadable(text)) {
    throw errorOf(key, text);
  }
}

export class View {
  readonly api: SharedState;
  /** Resolves when calls have something to work on. Until then, they wait. */
  readonly opened: Promise<void>;
  options?: StateOptions<Values>;
  readonly #core: ViewOwner;
  readonly #sync: Source;
  readonly #prefix: string;
  readonly #name: string;
  /** The calls that wait for `opened`, and the values of their writes by key. */
  #deferred?: (() => void)[] = [];
  readonly #deferredTexts = new Map<string, Text>();
  readonly #events = new Emitter<ViewEvents>();
  readonly #createdAt = steady();
  /** Each returns true when it's done. */
  readonly #waiting = new Set<(now: number) => boolean>();
  #shown = new Map<string, string>();
  /** The texts of the keys that were reported as unreadable. */
  #reported = new Set<string>();
  #status: StateStatus = { source: "none", pending: 0 };

  constructor(core: ViewOwner, sync: Source, name: string) {
    this.#core = core;
    this.#sync = sync;
    this.#name = name;
    this.#prefix = `${name}/`;
    this.opened = this.#until((now) => this.#isKnown(now, FIRST_MS)).then(
      () => {
        const calls = this.#deferred!;
        this.#deferred = undefined;
        this.#deferredTexts.clear();
        calls.forEach((call) => call());
        sync.wake();
      },
    );
    this.api = {
      ready: this.#whenOpen(() => this.#ready()),
      get: (key) => parse(this.#text(this.#prefix + key)),
      all: () => this.#values(this.#texts(steady())),
      set: async (key, value, options) =>
        this.#set(key, this.#json(key, value), options),
      delete: (key, options) => this.#set(key, undefined, options),
      update: (key, change, options) =>
        this.#whenOpen(
          () => this.#update(key, change, options),
          key,
        ) as Promise<never>,
      subscribe: (key: unknown, listener?: unknown) =>
        this.#subscribe(
          listener ? (key as string) : undefined,
          (listener ?? key) as () => void,
        ),
      on: (name, listener) => this.#on(name, listener),
      history: async (key) => (await this.#history(key)).map(([one]) => one),
      restore: (key, revision, options) =>
        this.#restore(key, revision, options),
      reencrypt: (options) => this.#whenOpen(() => this.#reencrypt(options)),
      saved: () => this.#whenOpen(() => sync.saved()),
    };
    this.api.ready.catch(() => undefined); // each write reports it, too
  }

  get deferredKeys(): string[] {
    return [...this.#deferredTexts.keys()];
  }

  // --- waiting ---

  /** Keeps the order of calls. `key`: the call writes that key. */
  #whenOpen<T>(call: () => Promise<T>, key?: string): Promise<T> {
    const deferred = this.#deferred;
    if (!deferred) {
      return call();
    }
    if (key != undefined) {
      this.#deferredTexts.set(
        this.#prefix + key,
        this.#text(this.#prefix + key),
      );
    }
    return new Promise((resolve) => deferred.push(() => resolve(call())));
  }

  async #ready(): Promise<void> {
    this.#checkName();
    await this.#until((now) => this.#isReady(now, READY_MS));
    if (this.#sync.refusal) {
      throw errorFrom(this.#sync.refusal);
    }
    this.#checkOpen();
  }

  #until(done: (now: number) => boolean): Promise<void> {
    return new Promise((resolve) => {
      const ask = (now: number) => done(now) && (resolve(), true);
      if (!ask(steady())) {
        this.#waiting.add(ask);
      }
    });
  }

  #isReady(now: number, patience_ms: number): boolean {
    const { loaded, live, refusal, expectsMap } = this.#sync;
    const at = this.#createdAt + patience_ms;
    const ready = live || !!refusal || !expectsMap || now >= at;
    if (!ready) {
      this.#sync.wake(at);
    }
    return loaded && ready;
  }

  #isKnown(now: number, patience_ms: number): boolean {
    const { replica, offline } = this.#sync;
    return (
      !!(replica.map.stream && offline.left) || this.#isReady(now, patience_ms)
    );
  }

  // --- reading ---

  #text(key: string): Text {
    const { offline, replica } = this.#sync;
    if (this.#deferredTexts.has(key)) {
      return this.#deferredTexts.get(key);
    }
    return offline.left ? textAt(steady(), replica.shown(key)) : undefined;
  }

  #texts(now: number): Map<string, string> {
    const { replica, offline } = this.#sync;
    const texts = new Map<string, string>();
    for (const key of offline.left ? replica.keys : []) {
      const shown = key.startsWith(this.#prefix)
        ? replica.shown(key)
        : undefined;
      const text = textAt(now, shown);
      if (text != undefined && !isUnreadable(text)) {
        texts.set(this.#short(key), text);
        if (shown!.expires) {
          this.#sync.wake(shown!.expires);
        }
      }
    }
    this.#deferredTexts.forEach((text, key) =>
      text ? texts.set(this.#short(key), text) : texts.delete(this.#short(key)),
    );
    return texts;
  }

  #short(key: string): string {
    return key.slice(this.#prefix.length);
  }

  #values(texts: Map<string, string>): Values {
    return Object.fromEntries(
      [...texts].map(([key, text]) => [key, parse(text)]),
    );
  }

  /** The cluster's versions of this name. */
  #entries(now: number): Shown[] {
    return [...this.#sync.replica.map.entries.values()].filter(
      (entry) =>
        entry.key.startsWith(this.#prefix) && textAt(now, entry) != undefined,
    );
  }

  #report(now: number): void {
    const before = this.#reported;
    this.#reported = new Set();
    for (const { key, text } of this.#entries(now)) {
      if (isUnreadable(text)) {
        this.#reported.add(key + text);
        if (!before.has(key + text)) {
          this.#core.failed(errorOf(key, text));
        }
      }
    }
  }

  show(now: number): void {
    if (this.#core.cipher) {
      this.#report(now);
    }
    const { replica, live, status } = this.#sync;
    const before = this.#shown;
    const texts = (this.#shown = this.#texts(now));
    const changed = [...new Set([...texts.keys(), ...before.keys()])].filter(
      (key) => texts.get(key) != before.get(key),
    );
    if (changed.length) {
      this.#events.emit("change", () => changed);
    }
    const cached = replica.map.stream ? "cache" : "none";
    const { left } = this.#sync.offline;
    const source = !left ? "locked" : live && !status?.stale ? "live" : cached;
    if (left && left < Infinity) {
      this.#sync.wake(now + left);
    }
    const { length: pending } = replica.writes.filter(({ key }) =>
      key.startsWith(this.#prefix),
    );
    if (source != this.#status.source || pending != this.#status.pending) {
      this.#status = { source, pending };
      this.#events.emit("status", () => this.#status);
    }
    this.#waiting.forEach((ask) => ask(now) && this.#waiting.delete(ask));
  }

  /** Calls `first` in a later step, so that it's never older than an event. */
  #listen<K extends keyof ViewEvents>(
    name: K,
    listener: (event: ViewEvents[K]) => void,
    first: () => ViewEvents[K],
    isTime: (now: number) => boolean,
  ): () => void {
    let remove: (() => void) | undefined;
    const start = (now: number) => {
      if (!this.#deferred && isTime(now)) {
        remove = this.#events.add(name, (event) => listener(event));
        try {
          listener(first());
        } catch (error) {
          console.error(error); // as for each later call
        }
      }
      return !!remove;
    };
    this.#waiting.add(start);
    this.#sync.wake();
    return () => {
      this.#waiting.delete(start);
      remove?.();
    };
  }

  #subscribe(key: string | undefined, listener: (...given: unknown[]) => void) {
    if (!isListener(this.#core, "subscribe()", listener)) {
      return () => {};
    }
    const tell = (changed: string[]) => {
      if (key == undefined) {
        listener(this.#values(this.#shown), [...changed]);
      } else if (changed.includes(key)) {
        listener(parse(this.#shown.get(key)));
      }
    };
    return this.#listen(
      "change",
      tell,
      () => (key == undefined ? [...this.#shown.keys()] : [key]),
      (now) => this.#isKnown(now, READY_MS),
    );
  }

  #on<K extends keyof StateEvents<Values>>(
    name: K,
    listener: (event: ViewEvents[K]) => void,
  ): () => void {
    checkName(this.#core, "event of state()", name, "conflict status");
    if (!isListener(this.#core, "on()", listener)) {
      return () => {};
    }
    const status = () => this.#status as ViewEvents[K];
    return name == "status"
      ? this.#listen(name, listener, status, () => true)
      : this.#events.add(name, listener);
  }

  #author(writer: string): Pick<Version, "writer" | "user"> {
    return this.#core.linkOptions?.room
      ? { writer, user: userOf(writer) }
      : { writer };
  }

  async #live(): Promise<void> {
    const sync = this.#sync;
    await this.#until(() => sync.isLocal || sync.live || !!sync.refusal);
    if (sync.refusal) {
      throw errorFrom(sync.refusal);
    }
  }

  async #history(key: string): Promise<[Version, Text][]> {
    for (const whole = this.#key(key); ;) {
      await this.#live();
      const versions = await this.#sync.history(whole);
      if (versions) {
        return versions.map(
          ({ text, revision, writer, time, expires, leaderOnly }) => [
            {
              value: parse(text),
              revision,
              ...this.#author(writer),
              time,
              expires,
              leaderOnly,
              ...(isUnreadable(text) && { unreadable: true as const }),
            },
            text,
          ],
        );
      }
    }
  }

  // --- writing ---

  #check(good: unknown, status: number, message: string): void {
    if (!good) {
      throw failure(status, message);
    }
  }

  #checkOpen(): void {
    this.#check(
      this.#sync.offline.left,
      EXPIRED,
      "shared state is locked: this device has reached no relay for longer than offlineFor",
    );
  }

  #checkName(): void {
    const name = this.#name;
    this.#check(
      typeof name == "string" && /^[^/]+$/.test(name),
      INVALID,
      `"${name}" isn't a name for state(): use text without "/"`,
    );
  }

  #key(key: string): string {
    this.#checkName();
    const whole = this.#prefix + key;
    if (whole == `${this.#prefix}[object Object]`) {
      warn(this.#core, "a key of state() must be text, not an object");
    }
    this.#check(
      key != undefined &&
        !/[\p{Cc}\p{Cs}]/u.test(whole) &&
        bytesOf(whole) <= KEY_BYTES,
      INVALID,
      `"${whole}" isn't a key: use text of up to ${KEY_BYTES} bytes, without control characters`,
    );
    return whole;
  }

  /** undefined deletes; any other value must have a JSON form. */
  #json(key: string, value: unknown): Text {
    const text = toJson(this.#core, this.#prefix + key, value);
    const bytes = bytesOf(text);
    this.#check(
      (text || value === undefined) && !(value instanceof Promise),
      INVALID,
      "shared state takes JSON values, not functions, symbols or promises",
    );
    this.#check(
      bytes <= VALUE_BYTES,
      LIMIT,
      `the value has ${bytes} bytes as JSON, the limit is ${VALUE_BYTES}: split it into several keys`,
    );
    return text;
  }

  #set(key: string, text: Text, options?: WriteOptions): Promise<void> {
    if (this.#deferred) {
      this.#deferredTexts.set(this.#prefix + key, text);
    }
    return this.#whenOpen(
      async () => void (await this.#write(key, text, options)),
    );
  }

  #checkTerm({ term, leaderOnly }: WriteOptions): void {
    const { isLocal } = this.#sync;
    this.#check(
      !leaderOnly || (term?.scope == "user" && !slotOf(term)),
      INVALID,
      'leaderOnly needs the term of lead("user")' +
        (term && slotOf(term)
          ? `: to fence the write by the role "${term.scope}", pass only { term }`
          : ""),
    );
    if (!term) {
      return;
    }
    this.#check(
      term.scope == "user" || slotOf(term) || isLocal,
      INVALID,
      'a write as the leader needs the term of lead("user"), or of a named role',
    );
    this.#check(
      !term.local == !isLocal,
      INVALID,
      isLocal
        ? "a client without a URL takes only local terms"
        : "the cluster can't check a term of this device's own election: use a role of the user, or write without it",
    );
    this.#check(
      term.epoch && !term.signal.aborted,
      STALE_EPOCH,
      "the term is over, or hasn't begun",
    );
  }

  #write(key: string, text: Text, given?: WriteOptions, redo?: Redo) {
    const options = given ?? {};
    const { ttl, term, leaderOnly = false } = options;
    checkOptions(this.#core, "a write", options, "ttl term leaderOnly");
    this.#checkOpen();
    this.#check(
      ttl == undefined || (ttl > 0 && Number.isFinite(ttl)),
      INVALID,
      `ttl is ${ttl}: give a number of ms above 0`,
    );
    this.#checkTerm(options);
    const whole = this.#key(key);
    const kind = redo ? "update" : this.merges && !term ? "merge" : "set";
    if (kind == "merge" && text != undefined) {
      checkReadable(whole, this.#text(whole));
    }
    return this.#sync.write({
      key: whole,
      text,
      kind,
      expires: ttl ? steady() + Math.ceil(ttl) : 0,
      leaderOnly,
      redo,
      term,
    });
  }

  async #update(
    key: string,
    change: (value: unknown) => unknown,
    options?: WriteOptions,
  ) {
    requireFunction("update()", change);
    this.#checkOpen();
    const redo: Redo = (text) => {
      checkReadable(this.#prefix + key, text);
      return this.#json(key, change(parse(text)));
    };
    const text = redo(this.#text(this.#prefix + key));
    return parse(await this.#write(key, text, options, redo));
  }

  async #restore(key: string, revision: number, options?: WriteOptions) {
    const versions = await this.#history(key);
    const found = versions.find(([version]) => version.revision == revision);
    this.#check(
      found,
      NOT_FOUND,
      `"${key}" has no version ${revision} any more: see history()`,
    );
    checkReadable(this.#prefix + key, found![1]);
    await this.#write(key, found![1], options);
  }

  async #reencrypt(given?: ReencryptOptions) {
    checkOptions(this.#core, "reencrypt()", given, "plaintext term");
    const { plaintext, term } = given ?? {};
    const { cipher } = this.#core;
    this.#check(cipher, INVALID, "reencrypt() needs the option `encrypt`");
    await this.#live();
    const outdated = (now: number) =>
      this.#entries(now).filter(
        ({ text, sealed }) =>
          isUnreadable(text) || !cipher!.keyring.isCurrent(sealed!),
      );
    const changed: Redo = () => {
      throw failure(CONFLICT, "the value has changed");
    };
    const now = steady();
    const written: string[] = [];
    const rewrite = async ({ key, text, sealed, expires }: Shown) => {
      if (isUnreadable(text)) {
        text = plaintext ? cipher!.plaintextOf(sealed!) : undefined;
      }
      // A waiting write of the key is newer than this value.
      if (text != undefined && !this.#sync.replica.last(key)) {
        const options = { term, ttl: expires ? expires - now : undefined };
        await this.#write(this.#short(key), text, options, changed);
        written.push(this.#short(key));
      }
    };
    for (const result of await Promise.allSettled(outdated(now).map(rewrite))) {
      const { reason } = result as { reason?: { status: string } };
      if (reason && !/CONFLICT|NOT_ALLOWED/.test(reason.status)) {
        throw reason as unknown as Error;
      }
    }
    await this.#live(); // NOT_ALLOWED may also be for the whole client
    const left = outdated(steady()).map(({ key }) => this.#short(key));
    return { written, left } satisfies Reencrypted;
  }

  get merges(): boolean {
    return !!this.options?.merge;
  }

  merge(
    { key, before, text }: Pick<Write, "key" | "before" | "text">,
    theirs: Text,
  ): Text {
    checkReadable(key, theirs);
    const [base, mine, other] = [before, text, theirs].map(parse);
    return this.#json(
      this.#short(key),
      this.options!.merge!(base, mine, other, this.#short(key)),
    );
  }

  conflict(key: string, mine: Text, theirs?: Entry, certain = true): void {
    const conflict = {
      name: this.#name,
      key: this.#short(key),
      mine: parse(mine),
      theirs: parse(textAt(steady(), theirs)),
      ...this.#author(theirs?.writer ?? ""),
      certain,
    };
    const heard = this.#events.emit("conflict", () => conflict);
    if (!this.#core.emit("conflict", () => conflict) && !heard) {
      console.warn(
        `Baton: another write of "${key}" ${certain ? "has" : "may have"} won against this device's. Listen with on("conflict"), or give merge().`,
        conflict,
      );
    }
  }
}

/** Each call with one name returns the same view. */
export function openView(
  owner: ViewOwner,
  source: Source,
  name: string,
  options?: StateOptions<Values>,
): View {
  checkOptions(owner, "state()", options, "merge");
  const view = source.views.get(name) ?? new View(owner, source, name);
  view.options = options ?? view.options;
  if (!source.views.has(name)) {
    source.views.set(name, view);
    source.wake();
  }
  return view;
}
