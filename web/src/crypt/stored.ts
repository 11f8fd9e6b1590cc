/* Encrypts the records of shared state on their way to IndexedDB. The map has
 * the cluster's own bytes there, so a page with other keys decrypts it again. */
import { textOf, type Entry } from "../state/map.js";
import type { Confirmed } from "../state/replica.js";
import type { Write } from "../state/write.js";
import type {
  Changes,
  WriteName,
  Found,
  Saved,
  StateStore,
} from "../state/store.js";
import { fromUtf8, toUtf8 } from "../bytes.js";
import type { Cipher } from "./crypt.js";
import { openValue } from "./incoming.js";
import { storedAt } from "./contexts.js";
import type { Keyring } from "./keyring.js";
import { unreadable } from "./unreadable.js";

type Own = (Write | Confirmed) & { before?: string };

const plainOf = ({ text, before }: Own): Uint8Array =>
  toUtf8(JSON.stringify({ text, before }));

const withSealed = <T extends Own>(record: T, sealed: Uint8Array): T => ({
  ...record,
  text: undefined,
  before: undefined,
  sealed,
});

const seal = async <T extends Own>(keyring: Keyring, record: T): Promise<T> =>
  withSealed(record, await keyring.seal(plainOf(record), storedAt(record.key)));

const sealAll = <T extends Own>(keyring: Keyring, records: T[]): Promise<T[]> =>
  Promise.all(records.map((record) => seal(keyring, record)));

/** Returns the first writes, as far as the prepared keystreams reach. */
function sealFirst(keyring: Keyring, writes: Write[]): Write[] {
  const first: Write[] = [];
  for (const write of writes) {
    const sealed = keyring.sealNow(plainOf(write), storedAt(write.key));
    if (!sealed) {
      break;
    }
    first.push(withSealed(write, sealed));
  }
  return first;
}

/** Returns why, if the page can't read the record. */
async function open<T extends Own>(
  keyring: Keyring,
  stored: T,
): Promise<T | string> {
  const { sealed, ...record } = stored;
  const { bytes, why } = await keyring.open(sealed!, storedAt(record.key));
  return why ?? ({ ...record, ...JSON.parse(fromUtf8(bytes)) } as T);
}

async function sealChanges(
  keyring: Keyring,
  changes: Changes,
): Promise<Changes> {
  const { copy } = changes;
  const entries = copy.entries.map((entry) => ({ ...entry, text: undefined }));
  const [confirmed, changed] = await Promise.all([
    sealAll(keyring, changes.confirmed),
    sealAll(keyring, changes.changed),
  ]);
  return { ...changes, copy: { ...copy, entries }, confirmed, changed };
}

/** `skip` gets the writes that stay in storage for a page with their key. */
async function openSaved(
  cipher: Cipher,
  user: string,
  saved: Saved,
  skip: (write: Write, why: string) => void,
): Promise<Saved> {
  const { keyring } = cipher;
  const openEntry = async (entry: Entry): Promise<Entry> => {
    const group = cipher.groupOf(user);
    const opened = await openValue(keyring, group, entry.key, entry.sealed!);
    return { ...entry, text: textOf({ ...entry, ...opened }) };
  };
  const [entries, confirmed, writes] = await Promise.all([
    Promise.all((saved.copy?.entries ?? []).map(openEntry)),
    Promise.all(saved.confirmed.map((one) => open(keyring, one))),
    Promise.all(saved.writes.map((one) => open(keyring, one))),
  ]);
  writes.forEach((why, at) => {
    if (typeof why == "string") {
      skip(saved.writes[at], why);
    }
  });
  return {
    ...saved,
    copy: saved.copy && { ...saved.copy, entries },
    confirmed: confirmed.filter((one) => typeof one != "string"),
    writes: writes.filter((one) => typeof one != "string"),
  };
}

export function sealedStore(cipher: Cipher, inner: StateStore): StateStore {
  const { keyring, sequencer, tab } = cipher;
  const skipped = new Set<number>();
  const skip = ({ id, key, outcome }: Write, why: string) => {
    if (!outcome && !skipped.has(id)) {
      skipped.add(id);
      tab.failed(unreadable(`a stored write of "${key}"`, why));
    }
  };
  /** Starts transactions in order. A page that can't wait runs `now` instead. */
  const inTurn = <T, R>(
    input: Promise<T>,
    act: (input: T) => Promise<R>,
    now?: () => Promise<R>,
  ) =>
    new Promise<R>((resolve, reject) => {
      const hurry = now && (() => resolve(now()));
      const ready = input.catch((error: Error) => void reject(error));
      if (hurry && cipher.away) {
        hurry();
      } else {
        const run = (given?: T) => given && resolve(act(given));
        sequencer.add({ ready, run, ...(hurry && { hurry }) });
      }
    });
  const addLater = (
    writes: Write[],
    removed: WriteName[],
    now?: typeof addNow,
  ) =>
    inTurn(
      sealAll(keyring, writes),
      (all) => inner.add(all, removed),
      now && (() => now(writes, removed)),
    );
  /** The writes without a keystream are stored only if the page goes on. */
  async function addNow(writes: Write[], removed: WriteName[]): Promise<Found> {
    const first = sealFirst(keyring, writes);
    const rest = writes.slice(first.length);
    return rest.length
      ? (await Promise.all([inner.add(first, []), addLater(rest, removed)]))[1]
      : inner.add(first, removed);
  }
  return {
    add: (writes, removed) => addLater(writes, removed, addNow),
    save: (changes) =>
      inTurn(sealChanges(keyring, changes), (sealed) => inner.save(sealed)),
    async claim(write) {
      const stored = await inTurn(seal(keyring, write), (one) =>
        inner.claim(one),
      );
      const opened = stored && (await open(keyring, stored));
      return typeof opened == "string" ? undefined : opened;
    },
    isOpen: (write) =>
      inTurn(Promise.resolve(write), () => inner.isOpen(write)),
    async read(query) {
      const saved = await inTurn(Promise.resolve(query), () =>
        inner.read(query),
      );
      return openSaved(cipher, query.user, saved, skip);
    },
  };
}
