/* Combines a page's waiting update() calls of a key into one conditional write,
 * a batch. Each write must win against the other devices, which takes a round
 * trip. If a batch fails, its calls get their own writes again, and so their own
 * errors.
 *
 * Another tab may send any stored write, and no call may count twice. So stored
 * writes give way only to writes that no other tab can apply, and their calls move
 * only once storage has proved that no tab had sent them (Journal.exchange). If the
 * page ends meanwhile, another reports a conflict. That's why stored writes are
 * combined only after the key has changed, when they would end so anyway. */
import { UNREADABLE } from "../crypt/unreadable.js";
import { failure } from "../errors.js";
import { CONFLICT } from "../wire/wire.js";
import { textAt, type Text } from "./map.js";
import type { Call, Sync } from "./sync.js";
import { BATCH_ID, markReplaced, SPLIT_ID, type Write } from "./write.js";

/* A conflict runs all functions of a batch again, in one task. */
const CALLS_MAX = 100;
/* No key has this value, so only the write's own page can compute and send it. */
export const NO_VALUE = UNREADABLE;

const successorOf = (write: Write, step: number, before?: string): Write => ({
  ...write,
  id: write.id + step,
  state: "unsent",
  outcome: undefined,
  before,
});

/** Each part's write keeps the value that its function has returned last. */
const batchOf = (parts: Call[], before?: string): Call => ({
  parts,
  write: successorOf(parts.at(-1)!.write, BATCH_ID, before),
  redo: (theirs) =>
    parts.reduce((text, part) => {
      try {
        return (part.write.text = part.redo!(text));
      } catch (error) {
        part.error = error;
        throw error;
      }
    }, theirs),
  resolve(text) {
    parts.at(-1)!.write.text = text;
    parts.forEach(({ write, resolve }) => resolve(write.text));
  },
  reject(error) {
    // The batch couldn't be split. A function's error belongs to its own call.
    const thrower = parts.find((part) => part.error === error);
    const lost = failure(CONFLICT, "the value has changed");
    parts.forEach((part) =>
      part.reject(thrower && part != thrower ? lost : error),
    );
  },
});

/**
 * Adds a call's change to a batch's value, for the conflict that another tab reports
 * if this page ends. The call may have followed another tab's write instead.
 */
function textAfter(text: Text, { write, parts, redo }: Call): Text {
  const redos = parts?.map((part) => part.redo) ?? [redo];
  return write.before == text
    ? write.text
    : redos.reduce((value, one) => one!(value), text);
}

export class Batches {
  readonly #sync: Sync;
  readonly #calls: Map<number, Call>;

  /** Shares `calls` with `sync`, and only moves them between writes. */
  constructor(sync: Sync, calls: Map<number, Call>) {
    this.#sync = sync;
    this.#calls = calls;
  }

  /** For a key's first write, which is due. True: it gives way to a batch. */
  combine({ key, before }: Write, now: number): boolean {
    const { replica, journal } = this.#sync;
    const queue = replica.queueOf(key);
    const isStored = journal.mayBeStored(queue[0]);
    const calls: Call[] = [];
    const parts: Call[] = [];
    let text: Text;
    if (
      before == NO_VALUE ||
      // With merge(), another tab can apply any write.
      this.#sync.viewOf(key)?.merges ||
      (isStored && before == textAt(now, replica.map.entries.get(key)))
    ) {
      return false;
    }
    for (const write of queue) {
      const call = this.#calls.get(write.id);
      if (
        !call?.redo ||
        call.isFinal ||
        write.epoch ||
        write.state != "unsent" ||
        journal.holds(write) ||
        journal.mayBeStored(write) != isStored ||
        parts.length >= CALLS_MAX
      ) {
        break;
      }
      try {
        text = calls[0] ? textAfter(text, call) : write.text;
      } catch {
        break; // the call keeps its own write, so that its error or loss is reported
      }
      if (isStored || (calls[0] && write.before != calls.at(-1)!.write.text)) {
        before = NO_VALUE;
      }
      calls.push(call);
      parts.push(...(call.parts ?? [call]));
    }
    if (calls.length < 2) {
      return false;
    }
    const batch = batchOf(parts, before);
    batch.write.text = text;
    return this.#exchange(calls, [batch]);
  }

  /** For a write that has failed. True: it gives way to a write for each call. */
  split({ id, state }: Write): boolean {
    const call = this.#calls.get(id);
    const parts = call?.parts?.map((part) => ({
      ...part,
      write: successorOf(part.write, SPLIT_ID, NO_VALUE),
      isFinal: true,
      error: undefined,
    }));
    return (
      !!parts &&
      !call!.isFinal &&
      state == "unsent" &&
      this.#exchange([call!], parts)
    );
  }

  #exchange(from: Call[], to: Call[]): true {
    const sync = this.#sync;
    const { replica, journal } = sync;
    const [old, next] = [from, to].map((all) => all.map(({ write }) => write));
    next.forEach((write) => replica.insert(write));
    void journal.exchange(replica, old, next, (isProven) => {
      const moves =
        isProven &&
        old.every(({ id }) => this.#calls.has(id)) &&
        [...old, ...next].every(({ state }) => state == "unsent");
      for (const write of moves ? old : next) {
        markReplaced(write);
        replica.end(write);
        journal.remove(write);
        this.#calls.delete(write.id);
      }
      if (moves) {
        to.forEach((call) => this.#calls.set(call.write.id, call));
      } else {
        from.forEach((call) => (call.isFinal = true));
      }
      sync.wake();
      return moves;
    });
    return true;
  }
}
