/* A tab's copy of the cluster's map. Pure: the caller passes the time.
 *
 * The copy is always the whole map at `revision`, because the parts of an
 * update are applied together, and only if no change lies between the copy and
 * the update. It has no write that the cluster hasn't sent. */
import { UNREADABLE } from "../crypt/unreadable.js";
import type { Expiring } from "./time.js";
import { fromUtf8 } from "../bytes.js";
import type { Decrypted } from "../host/protocol.js";
import { isSameStream, type KeyState, type Shared } from "../wire/wire.js";

/** A value as JSON; undefined: the key is absent. */
export type Text = string | undefined;

export interface Entry extends Expiring {
  key: string;
  text: Text;
  revision: number;
  writer: string;
  base: number;
  id: number;
  /** With encryption: the cluster's bytes. */
  sealed?: Uint8Array;
}

export interface Copy {
  /** The cluster's id; absent before the first update. */
  stream?: Uint8Array;
  revision: number;
  entries: Entry[];
}

/** No two versions that can't be read have the same text. */
export const textOf = ({
  value,
  unreadable,
  revision,
}: Pick<KeyState, "value" | "revision"> & Decrypted): string =>
  unreadable
    ? `${UNREADABLE}${unreadable} (revision ${revision})`
    : fromUtf8(value);

export function entryOf(version: KeyState & Decrypted, now: number): Entry {
  const { key, revision, writer, based_on: base, id, ttl_ms, sealed } = version;
  return {
    ...(sealed && { sealed }),
    key,
    text: version.deleted ? undefined : textOf(version),
    revision,
    writer,
    base,
    id,
    expires: ttl_ms && now + ttl_ms,
  };
}

/** The value of an entry or a write, until it expires. */
export const textAt = (
  now: number,
  of?: Pick<Entry, "text" | "expires">,
): Text => (of?.expires && of.expires <= now ? undefined : of?.text);

export class SharedMap {
  stream?: Uint8Array;
  revision = 0;
  readonly entries = new Map<string, Entry>();
  #parts: Shared[] = [];

  get copy(): Copy {
    const { stream, revision } = this;
    return { stream, revision, entries: [...this.entries.values()] };
  }

  /** 0: the key is absent. */
  revisionOf(key: string): number {
    return this.entries.get(key)?.revision ?? 0;
  }

  /** Takes a stored copy, if it's newer. */
  load({ stream, revision, entries }: Copy): void {
    if (
      !this.stream ||
      (isSameStream(stream, this.stream) && revision > this.revision)
    ) {
      this.stream = stream;
      this.revision = revision;
      this.entries.clear();
      entries.forEach((entry) => this.entries.set(entry.key, entry));
    }
  }

  /** Parts may have been missed: the current update can't be completed. */
  interrupt(): void {
    this.#parts = [];
  }

  /**
   * "more": other parts follow. "gap": the update doesn't fit this copy, so
   * subscribe again. All tabs get the updates that any of them has asked for.
   */
  take(part: Shared, now: number): "more" | "gap" | "current" {
    if (part.first) {
      this.#parts = [part];
    } else if (this.#parts.length) {
      this.#parts.push(part);
    }
    if (!part.revision) {
      return "more";
    }
    const parts = this.#parts.splice(0);
    const [first] = parts;
    const same = !!this.stream && isSameStream(first?.stream, this.stream);
    if (!first || !(first.whole || (same && first.since <= this.revision))) {
      return "gap";
    }
    if (!same || part.revision > this.revision) {
      this.#apply(parts, now);
    }
    return "current";
  }

  #apply(parts: Shared[], now: number): void {
    const { revision, prune, live } = parts.at(-1)!;
    if (parts[0].whole) {
      this.entries.clear();
    }
    for (const version of parts.flatMap(({ keys }) => keys)) {
      if (version.deleted) {
        this.entries.delete(version.key);
      } else {
        this.entries.set(version.key, entryOf(version, now));
      }
    }
    const kept = new Set(live);
    for (const entry of prune ? this.entries.values() : []) {
      if (!kept.has(entry.revision)) {
        this.entries.delete(entry.key);
      }
    }
    this.stream = parts[0].stream;
    this.revision = revision;
  }
}
