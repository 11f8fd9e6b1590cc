/* Encrypts the records of shared state on their way to IndexedDB. The map has
 * the cluster's own bytes there, so a page with other keys reads it anew. */
import { textOf, type Entry } from "../state/map.js";
import type { Mine, Write } from "../state/replica.js";
import type { Changes, Saved, Store } from "../state/store.js";
import { fromUtf8, toUtf8 } from "../wire/codec.js";
import type { Cipher } from "./crypt.js";
import { openValue } from "./incoming.js";
import { storedAt } from "./places.js";
import type { Ring } from "./ring.js";
import { unreadable } from "./unreadable.js";

type Own = (Write | Mine) & { before?: string };

const plainOf = ({ text, before }: Own): Uint8Array =>
  toUtf8(JSON.stringify({ text, before }));

const withSealed = <T extends Own>(record: T, sealed: Uint8Array): T => ({
  ...record,
  text: undefined,
  before: undefined,
  sealed,
});

const seal = async <T extends Own>(ring: Ring, record: T): Promise<T> =>
  withSealed(record, await ring.seal(plainOf(record), storedAt(record.key)));

const sealAll = <T extends Own>(ring: Ring, records: T[]): Promise<T[]> =>
  Promise.all(records.map((record) => seal(ring, record)));

/** Returns the first writes, as far as the ring's pads reach. */
function sealFirst(ring: Ring, writes: Write[]): Write[] {
  const first: Write[] = [];
  for (const write of writes) {
    const sealed = ring.sealNow(plainOf(write), storedAt(write.key));
    if (!sealed) {
      break;
    }
    first.push(withSealed(write, sealed));
  }
  return first;
}

/** Returns why, if the page can't read the record. */
async function open<T extends Own>(ring: Ring, stored: T): Promise<T | string> {
  const { sealed, ...record } = stored;
  const { bytes, why } = await ring.open(sealed!, storedAt(record.key));
  return why ?? ({ ...record, ...JSON.parse(fromUtf8(bytes)) } as T);
}

async function sealChanges(ring: Ring, changes: Changes): Promise<Changes> {
  const { copy } = changes;
  const entries = copy.entries.map((entry) => ({ ...entry, text: undefined }));
  const [mine, changed] = await Promise.all([
    sealAll(ring, changes.mine),
    sealAll(ring, changes.changed),
  ]);
  return { ...changes, copy: { ...copy, entries }, mine, changed };
}

/** `skip` gets the writes that stay in storage for a page with their key. */
async function openSaved(
  cipher: Cipher,
  saved: Saved,
  skip: (write: Write, why: string) => void,
): Promise<Saved> {
  const { ring } = cipher;
  const openEntry = async (entry: Entry): Promise<Entry> => {
    const group = cipher.groupOf(saved.user);
    const opened = await openValue(ring, group, entry.key, entry.sealed!);
    return { ...entry, text: textOf({ ...entry, ...opened }) };
  };
  const [entries, mine, writes] = await Promise.all([
    Promise.all((saved.copy?.entries ?? []).map(openEntry)),
    Promise.all(saved.mine.map((one) => open(ring, one))),
    Promise.all(saved.writes.map((one) => open(ring, one))),
  ]);
  writes.forEach((why, at) => {
    if (typeof why == "string") {
      skip(saved.writes[at], why);
    }
  });
  return {
    ...saved,
    copy: saved.copy && { ...saved.copy, entries },
    mine: mine.filter((one) => typeof one != "string"),
    writes: writes.filter((one) => typeof one != "string"),
  };
}

export function sealedStore(cipher: Cipher, inner: Store): Store {
  const { ring, turns, tab } = cipher;
  const skipped = new Set<number>();
  const skip = ({ id, key, outcome }: Write, why: string) => {
    if (!outcome && !skipped.has(id)) {
      skipped.add(id);
      tab.failed(unreadable(`a stored write of "${key}"`, why));
    }
  };
  /** Starts a transaction in its turn. `now` replaces that without a later. */
  const inTurn = <T, R>(
    input: Promise<T>,
    act: (input: T) => Promise<R> | undefined,
    now?: () => Promise<R>,
  ) =>
    new Promise<R>((resolve, reject) => {
      const hurry = now && (() => resolve(now()));
      const ready = input.catch((error: Error) => void reject(error));
      if (hurry && cipher.away) {
        hurry();
      } else {
        const run = (given?: T) => given && resolve(act(given)!);
        turns.add({ ready, run, ...(hurry && { hurry }) });
      }
    });
  const add = (writes: Write[], removed: number[]) =>
    cipher.out ? undefined : inner.add(writes, removed);
  const addLater = (writes: Write[], removed: number[], now?: typeof addNow) =>
    inTurn(
      sealAll(ring, writes),
      (all) => add(all, removed),
      now && (() => now(writes, removed)),
    );
  /** The writes without a pad are stored only if the page goes on. */
  async function addNow(writes: Write[], removed: number[]): Promise<void> {
    const first = sealFirst(ring, writes);
    const rest = writes.slice(first.length);
    await (rest.length
      ? Promise.all([add(first, []), addLater(rest, removed)])
      : add(first, removed));
  }
  return {
    add: (writes, removed) => addLater(writes, removed, addNow),
    save: (changes) =>
      inTurn(sealChanges(ring, changes), (sealed) =>
        cipher.out ? undefined : inner.save(sealed),
      ),
    read: (...given) =>
      inTurn(Promise.resolve(given), () => inner.read(...given)).then((saved) =>
        openSaved(cipher, saved, skip),
      ),
    erase: (...given) =>
      inTurn(Promise.resolve(given), () => inner.erase(...given)),
  };
}
