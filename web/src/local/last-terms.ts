/* The last known term of each local role and user, with the state that it has left.
 * localStorage carries that state over a reload, until a successor takes it. */
import { hintsWith, readHint, writeHint } from "../storage/local.js";
import {
  areStrangers,
  type OfUser,
  type RoleKey,
  type TermNote,
} from "./protocol.js";

/* Roles may be named after the app's ids, so their number has no end. */
const ROLES_MAX = 1000;
/** So many vacant roles keep their state, since the app needs localStorage, too. */
export const STATES_MAX = 32;

/* Before the user in a hint's name. No role has it in its own. */
const SEPARATOR = "\t";

export class LastTerms {
  /** One for each user. */
  readonly #notes = new Map<RoleKey, TermNote[]>();
  readonly #prefix: string;
  readonly #tab: OfUser;
  readonly #encrypts: boolean;
  #isForgotten = false;

  constructor(table: string, tab: OfUser, encrypts: boolean) {
    this.#prefix = `${table}/`;
    this.#tab = tab;
    this.#encrypts = encrypts;
  }

  /** After forget(), the tab passes no state on. */
  get isForgotten(): boolean {
    return this.#isForgotten;
  }

  /** The last term of that tab or its rivals. */
  get(key: RoleKey, tab = this.#tab): TermNote {
    // A term with a login in it has two notes, and the user's is the later one.
    const [last] = (this.#notes.get(key) ?? [])
      .filter((note) => !areStrangers(note, tab))
      .sort((a, b) => b.epoch - a.epoch || (a.user ? -1 : 1));
    return last ?? { key, epoch: 0 };
  }

  /** The note's state, if this tab may have it. */
  stateOf({ user, isSecret, state }: TermNote): string | undefined {
    const isOwn = user == this.#tab.user && (this.#encrypts || !isSecret);
    return isOwn ? state : undefined;
  }

  /** Returns true if the note is news. */
  learn(note: TermNote): boolean {
    const notes = this.#notes;
    const known = notes.get(note.key) ?? [];
    const old = known.find(({ user }) => user == note.user);
    const { epoch = 0, state } = old ?? {};
    const isNews =
      note.epoch > epoch || (note.epoch == epoch && !state && !!note.state);
    if (isNews) {
      notes.delete(note.key);
      notes.set(note.key, [note, ...known.filter((one) => one != old)]);
    }
    if (notes.size > ROLES_MAX) {
      notes.delete(notes.keys().next().value!);
    }
    return isNews;
  }

  /** Like get(), but also looks into storage. */
  load(key: RoleKey): TermNote {
    const stored = readHint<TermNote>(this.#hintOf(key));
    if (stored && stored.epoch < 1) {
      this.learn({ ...stored, key });
    }
    return this.get(key);
  }

  /** This tab's term has begun or, with a state, has ended. */
  record(key: RoleKey, epoch: number, state?: string): TermNote {
    const note = {
      key,
      epoch,
      state,
      user: this.#tab.user,
      isSecret: this.#encrypts,
    };
    if (this.learn(note) && this.get(key) == note) {
      this.#removeHints(key);
      if (state && !note.isSecret) {
        writeHint(this.#hintOf(key), note);
      }
    }
    return note;
  }

  /**
   * Removes the oldest states beyond the limit from storage. That of the role
   * `newest` stays, although its term may have begun first.
   */
  trim(newest?: RoleKey): void {
    const hints = hintsWith(this.#prefix);
    if (hints.length > STATES_MAX) {
      hints
        .filter((hint) => !newest || hint != this.#hintOf(newest))
        .map((hint) => ({ hint, epoch: readHint<TermNote>(hint)?.epoch ?? 0 }))
        .sort((a, b) => a.epoch - b.epoch)
        .slice(0, hints.length - STATES_MAX)
        .forEach(({ hint }) => writeHint(hint, []));
    }
  }

  /** Drops the known states of that tab and its rivals, up to that epoch. */
  erase(last: number, tab: OfUser): void {
    for (const note of [...this.#notes.values()].flat()) {
      if (note.epoch <= last && !areStrangers(note, tab)) {
        note.state = undefined;
      }
    }
  }

  forget(): void {
    this.#isForgotten = true;
    this.#removeHints();
  }

  /** Those of this tab and its rivals, for one role or for all. */
  #removeHints(only?: RoleKey): void {
    for (const hint of hintsWith(this.#prefix)) {
      const [key, user] = hint.slice(this.#prefix.length).split(SEPARATOR);
      if (key == (only ?? key) && !areStrangers({ user }, this.#tab)) {
        writeHint(hint, []);
      }
    }
  }

  #hintOf(key: RoleKey): string {
    return this.#prefix + key + SEPARATOR + (this.#tab.user ?? "");
  }
}
