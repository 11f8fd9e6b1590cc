/* The last known term of each local role, with the state that it has left.
 * localStorage carries that state over a reload, until a successor takes it. */
import { readHint, withLocal, writeHint } from "../storage/local.js";
import type { RoleKey, TermNote } from "./protocol.js";

/* Roles may be named after the app's ids, so their number has no end. */
const ROLES_MAX = 1000;
/** So many vacant roles keep their state, since the app needs localStorage, too. */
export const STATES_MAX = 32;

export class LastTerms {
  readonly #notes = new Map<RoleKey, TermNote>();
  readonly #prefix: string;
  readonly #mayStore: boolean;
  #isForgotten = false;

  constructor(table: string, mayStore: boolean) {
    this.#prefix = `${table}/`;
    this.#mayStore = mayStore;
  }

  /** After forget(), the tab passes no state on. */
  get isForgotten(): boolean {
    return this.#isForgotten;
  }

  get(key: RoleKey): TermNote {
    return this.#notes.get(key) ?? { key, epoch: 0 };
  }

  /** Returns true if the note is news. */
  learn(note: TermNote): boolean {
    const notes = this.#notes;
    const { epoch, state } = this.get(note.key);
    const isNews =
      note.epoch > epoch || (note.epoch == epoch && !state && !!note.state);
    if (isNews) {
      notes.delete(note.key);
      notes.set(note.key, note);
    }
    if (notes.size > ROLES_MAX) {
      notes.delete(notes.keys().next().value!);
    }
    return isNews;
  }

  /** Like get(), but also looks into storage. */
  load(key: RoleKey): TermNote {
    const stored = readHint<TermNote>(this.#prefix + key);
    if (stored && stored.epoch < 1) {
      this.learn({ ...stored, key });
    }
    return this.get(key);
  }

  store(note: TermNote): void {
    if (!this.learn(note)) {
      return;
    }
    const isStored = note.state && this.#mayStore;
    writeHint(this.#prefix + note.key, isStored ? note : []);
    const hints = isStored ? this.#hints : [];
    if (hints.length > STATES_MAX) {
      // The app's newest state stays, although its term may have begun first.
      const [oldest] = hints
        .filter((hint) => hint != this.#prefix + note.key)
        .map((hint) => ({ hint, epoch: readHint<TermNote>(hint)?.epoch ?? 0 }))
        .sort((a, b) => a.epoch - b.epoch);
      writeHint(oldest.hint, []);
    }
  }

  /** Drops the known states of the terms up to that epoch. */
  erase(last: number): void {
    for (const { key, epoch } of this.#notes.values()) {
      if (epoch <= last) {
        this.#notes.set(key, { key, epoch });
      }
    }
  }

  forget(): void {
    this.#isForgotten = true;
    this.#hints.forEach((hint) => writeHint(hint, []));
  }

  get #hints(): string[] {
    const keys = withLocal((local) =>
      Array.from({ length: local.length }, (_, at) => local.key(at)!),
    );
    return keys?.filter((key) => key?.startsWith(this.#prefix)) ?? [];
  }
}
