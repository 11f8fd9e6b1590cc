/* The data behind a View: a cluster's map (sync.ts), or one that only this
 * browser has (local/state.ts). */
import type { Refusal } from "../errors.js";
import type { AnyTerm, Status } from "../types.js";
import type { Entry, Text } from "./map.js";
import type { Redo } from "./sender.js";
import type { View } from "./view.js";
import type { Write } from "./write.js";

export type Shown = Pick<Entry, "key" | "text" | "expires" | "sealed">;

/** A version in a key's history. Its times are by Date.now(). */
export interface PastEntry extends Shown {
  revision: number;
  writer: string;
  time: number;
  leaderOnly: boolean;
}

export type NewWrite = Pick<
  Write,
  "key" | "text" | "kind" | "expires" | "leaderOnly"
> & { redo?: Redo; term?: AnyTerm };

export interface Source {
  readonly views: Map<string, View>;
  /** Local terms fence its writes, and no others. */
  readonly isLocal?: boolean;
  /** Storage was read. */
  readonly loaded: boolean;
  /** The map follows its origin. */
  readonly live: boolean;
  /** A relay may be about to send the map. */
  readonly expectsMap?: boolean;
  readonly status?: Status;
  readonly refusal?: Refusal;
  readonly offline: { readonly left: number };
  /** As in replica.ts. */
  readonly replica: {
    readonly map: { stream?: Uint8Array; entries: Map<string, Shown> };
    readonly keys: Iterable<string>;
    readonly writes: Shown[];
    last(key: string): Shown | undefined;
    shown(key: string): Shown | undefined;
  };
  write(write: NewWrite): Promise<Text>;
  saved(): Promise<boolean>;
  /** The newest first; undefined: ask again. */
  history(key: string): Promise<PastEntry[] | undefined>;
  /** Calls show() of all views at that time of steady(), or else soon. */
  wake(at?: number): void;
}
