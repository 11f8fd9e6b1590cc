/* The device's position in the kept messages, in storage. Each tab stores its own
 * checkpoint. A new tab merges those that it finds, and replaces them. */
import { hex, randomId } from "../bytes.js";
import { databaseNames, NO_ANSWER } from "../storage/database.js";
import type { StoredRecord } from "../storage/records.js";
import type { Change } from "../storage/store.js";
import type { Core } from "../tab/core.js";
import { isSameStream, type Cursor } from "../wire/wire.js";
import type { MessageId, Seen } from "./duplicates.js";
import type { Reserved } from "./reservations.js";
import { StallMarker } from "./stall-marker.js";

/** The listeners of a tab have got all messages up to this cursor. */
export interface Checkpoint extends Cursor, Seen {
  /** Later messages that they may have got, too. */
  inDoubt?: MessageId[];
  reserved?: Reserved;
  /** Of the tab's token. */
  subject?: string;
}

export class Checkpoints {
  /** The user whose checkpoints were loaded; "": unknown. */
  user = "";
  /** An earlier page may have shown messages beyond the loaded checkpoints. */
  mayLag = false;
  readonly #core: Core;
  readonly #marker = new StallMarker();
  readonly #page = randomId();
  #subject = "";
  #saves = 0;
  #hasCursor = false;
  #loaded: StoredRecord<Checkpoint>[] = [];

  constructor(core: Core) {
    this.#core = core;
  }

  /**
   * Returns the checkpoints for the tab's token, the best first. Other relays'
   * checkpoints come last, because those may serve another cluster.
   */
  async load(): Promise<Checkpoint[]> {
    const { store, claims, subject } = this.#core;
    const listing = databaseNames();
    const stored = await store.read<Checkpoint>("cursor");
    const databases = (await listing) ?? [];
    const fallback = store.readFallback<Checkpoint>();
    for (const { value } of fallback) {
      value.stream &&= Uint8Array.from(value.stream);
    }
    const all = [...stored, ...fallback].filter(
      (one) => !store.cluster || store.isOfCluster(one),
    );
    const [login] = store.loginsFor(claims);
    this.#subject = subject || (login?.subject ?? "");
    // Release 0.3.0 has stored one cursor, without a user.
    const fitting = all.filter(
      ({ user, value }) =>
        !user || (login ? user == login.user : value.subject == subject),
    );
    const rank = (one: StoredRecord<Checkpoint>) =>
      [
        one.value.stream,
        one.user,
        store.sharesRelay(one),
        hex(one.value.stream) == store.cluster,
      ].reduce((sum, is) => 2 * sum + Number(!!is), 0);
    const [best] = fitting.sort(
      (a, b) => rank(b) - rank(a) || b.value.revision - a.value.revision,
    );
    this.user = best?.user || (login?.user ?? "");
    this.mayLag = this.#marker.find(databases, store.location, this.user);
    this.#loaded = fitting.filter(({ user }) => !user || user == this.user);
    // A page's later checkpoint may have reached only the fallback.
    const isOutdated = ({ key: [, page, number] }: StoredRecord) =>
      fallback.some(
        (one) =>
          this.#loaded.includes(one) &&
          one.value.stream &&
          one.key[1] == page &&
          one.key[2] > number,
      );
    return this.#loaded
      .filter((one) => !isOutdated(one))
      .map(({ value }) => value)
      .filter(
        ({ stream }) => !stream || isSameStream(stream, best.value.stream),
      );
  }

  /**
   * `strict`: listeners get messages next. `isLast`: the stored checkpoint lags,
   * and the page may end before the commit.
   */
  async save(
    given: Checkpoint,
    strict: boolean,
    isLast: boolean,
  ): Promise<void> {
    const { store } = this.#core;
    const user = this.#core.user || (store.cluster ? this.user : "");
    // Without a user, the cursor is a guess. The ids of shown messages still count.
    const checkpoint = user
      ? given
      : { ...given, stream: undefined, revision: 0 };
    const own = ["cursor", this.#page];
    // Pages of 0.4.0 still need their cursor, unless the cluster has gone back.
    const replaced = this.#loaded.filter(
      (one) =>
        (one.user || user) == user &&
        (checkpoint.stream || !one.value.stream) &&
        store.sharesRelay(one) &&
        (!one.remove || !one.user || one.value.revision > checkpoint.revision),
    );
    // A new key each time, so that a reader removes only what it has merged.
    const change: Change = {
      // Without any cursor, the next page would start at the present.
      strict: strict || !this.#hasCursor,
      remove: [own, ...replaced.map(({ key }) => key)],
      user,
      put: [
        [[...own, ++this.#saves], { ...checkpoint, subject: this.#subject }],
      ],
    };
    if (isLast) {
      store.writeFallback(change);
    }
    try {
      await store.transact(change);
    } catch (error) {
      store.writeFallback(change);
      if (strict && error == NO_ANSWER) {
        await this.#marker.set(store.location, user);
      }
      throw error;
    }
    this.#marker.clear();
    store.writeFallback({ remove: change.remove });
    this.#hasCursor = !!checkpoint.stream;
    this.#loaded = this.#loaded.filter((one) => !replaced.includes(one));
    replaced.forEach((one) => void one.remove?.());
  }
}
