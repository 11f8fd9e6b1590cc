/* The messages of shared state, with the field names of
 * proto/baton/v1/relay.proto. They aren't in wire/wire.ts, because only this
 * part needs them. */
import type { Core } from "../tab/part.js";
import type { RelayFrame, TabFrame } from "../wire/wire.js";

export interface KeyState {
  key: string;
  revision: number;
  value: Uint8Array;
  deleted: boolean;
  writer: string;
  based_on: number;
  id: number;
  ttl_ms: number;
  leader_only: boolean;
  wall_ms: number;
  /** Set by the tab: the cluster's bytes, if `value` is decrypted. */
  sealed?: Uint8Array;
  /** Set by the tab: why they didn't decrypt. */
  unreadable?: string;
}
export interface Shared {
  stream?: Uint8Array;
  revision: number;
  whole: boolean;
  keys: KeyState[];
  prune: boolean;
  live: number[];
  first: boolean;
  since: number;
  wall_ms?: number;
}
export interface Requests {
  subscribe: { stream?: Uint8Array; revision: number };
  put: {
    key: string;
    value: Uint8Array;
    deleted: boolean;
    id: number;
    based_on: number;
    conditional: boolean;
    ttl_ms: number;
    epoch: number;
    leader_only: boolean;
  };
  history: { key: string };
}
export interface StateFrame {
  re: number;
  status: number;
  message: string;
  retry_ms: number;
  shared?: Shared;
  written?: { revision: number };
  versions?: { versions: KeyState[]; more: boolean };
}

export const SCHEMA = `
subscribe stream2:r revision
put value2:b deleted:o id based_on conditional:o ttl_ms epoch key:s leader_only:o
history key2:s
version key:s revision value:b deleted:o writer:s based_on id ttl_ms leader_only:o wall_ms
shared stream:r revision whole:o keys*version prune:o live* first:o since wall_ms
written revision
versions versions*version more:o
RelayFrame re status message:s retry_ms shared17 written versions
`;
/** The requests' numbers in TabFrame. */
export const FIELDS = { subscribe: 14, put: 15, history: 16 };

/* Values of the enums Feature, Status and CloseCode. */
export const FEATURE_STATE = 4;
export const NO_QUORUM = 2;
export const UNSUPPORTED = 14;
export const FORGOTTEN = 4205;

/** The versions of a key, or why there are none. */
export type History = Pick<StateFrame, "status" | "message" | "retry_ms"> & {
  versions: KeyState[];
};

/** Sends requests, and joins the parts of their answers. */
export class Wire {
  readonly #core: Core;
  readonly #tables;
  /** Answers whose next part is due, by the connection's request number. */
  readonly #open = new Map<number, (frame: StateFrame) => void>();

  constructor(core: Core) {
    this.#core = core;
    this.#tables = core.tools.tables(SCHEMA);
  }

  #decode(raw: Uint8Array): StateFrame {
    const { cipher, tools } = this.#core;
    // The cipher skips frames that came before the first call of state().
    const frame = cipher
      ? (cipher.opened.get(raw) ?? {})
      : tools.decode(this.#tables, "RelayFrame", raw);
    return frame as unknown as StateFrame;
  }

  /** Returns the frame, unless it continues an answer. */
  receive(raw: Uint8Array): StateFrame | undefined {
    const frame = this.#decode(raw);
    this.#open.get(frame.re)?.(frame);
    return frame.re ? undefined : frame;
  }

  /** The connection has ended: open answers end with `status`. */
  lose(status: number): void {
    this.#open.forEach((take, re) =>
      take({ re, status, message: "", retry_ms: 0 }),
    );
  }

  #once<K extends keyof Requests>(op: K, request: Requests[K]) {
    const data = this.#core.tools.encode(this.#tables, op, request);
    const frame: TabFrame = { part: { field: FIELDS[op], data } };
    return this.#core.once(frame);
  }

  #answer({ raw, status = 0, message = "" }: RelayFrame): StateFrame {
    return raw ? this.#decode(raw) : { re: 0, status, message, retry_ms: 0 };
  }

  async ask<K extends keyof Requests>(
    op: K,
    request: Requests[K],
  ): Promise<StateFrame> {
    return this.#answer(await this.#once(op, request));
  }

  async history(key: string): Promise<History> {
    const first = await this.ask("history", { key });
    return new Promise((resolve) => {
      const versions: KeyState[] = [];
      const take = (frame: StateFrame) => {
        versions.push(...(frame.versions?.versions ?? []));
        if (frame.status || !frame.versions?.more) {
          this.#open.delete(frame.re);
          resolve({ ...frame, versions });
        } else {
          this.#open.set(frame.re, take);
        }
      };
      take(first);
    });
  }
}
