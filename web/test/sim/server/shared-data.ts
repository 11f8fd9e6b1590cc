/* A group's keys and kept messages, after session/shared/write.c and order.c. */
import { START_MS } from "../scheduler.js";
import type { Group } from "./cluster.js";
import type { Ordered, RelayFrame, TabPut, Uint64 } from "./frames.js";
import type { Message } from "./messages.js";

/** The cluster refuses each write of this key, as it does at a limit. */
export const REFUSED_KEY = "too-much";
export const VERSIONS_KEPT = 10;
const SUPERSEDED = {
  status: "CONFLICT",
  message: "the writer has made a later write",
};

export interface KeyState {
  key: string;
  revision: number;
  value: Uint8Array;
  writer: string;
  based_on: number;
  id: Uint64;
  wall_ms: number;
}

export class SharedData {
  /** Both lists have everything ever written, oldest first, for the rules. */
  readonly versions: KeyState[] = [];
  readonly messages: (Message & { revision: number })[] = [];
  /** Messages up to this revision are no longer kept. */
  dropped = 0;
  /** The last write of each device, for writes that have no `writer`. */
  readonly deviceMarks = new Map<string, { connection: number; at: number }>();
  readonly #writerMarks = new Map<
    Uint64,
    { sequence: Uint64; answer: RelayFrame }
  >();

  constructor(readonly group: Group) {}

  /** The newest version of each key, in the order of their revisions. */
  latest(): KeyState[] {
    const byKey = new Map(
      this.versions.map((version) => [version.key, version]),
    );
    return [...byKey.values()].sort((a, b) => a.revision - b.revision);
  }

  history(key: string): KeyState[] {
    return this.versions
      .filter((version) => version.key == key)
      .slice(-VERSIONS_KEPT)
      .reverse();
  }

  put(put: TabPut, writer: string): RelayFrame {
    const { key, value, based_on, id } = put;
    const first = this.history(key).find((version) => version.id == id);
    if (first) {
      return { written: { revision: first.revision } };
    }
    return this.#inOrder(put, () => {
      const current = this.history(key)[0]?.revision ?? 0;
      if (put.conditional && based_on != current) {
        return { status: "CONFLICT", written: { revision: current } };
      }
      if (key.endsWith(REFUSED_KEY)) {
        return {
          status: "LIMIT",
          message: "the group has too many keys (keys_max)",
        };
      }
      const revision = this.group.commit();
      const wall_ms = START_MS + this.group.cluster.scheduler.now;
      this.versions.push({
        key,
        revision,
        value,
        writer,
        based_on,
        id,
        wall_ms,
      });
      return { written: { revision } };
    });
  }

  post(message: Message): RelayFrame {
    const first = this.messages.find(
      ({ send }) => send.id && send.id == message.send.id,
    );
    if (first) {
      return { sent: { revision: first.revision } };
    }
    return this.#inOrder(message.send, () => {
      const revision = this.group.commit();
      this.messages.push({ ...message, revision });
      this.dropped =
        this.messages.at(-1 - this.group.cluster.messagesKept)?.revision ?? 0;
      return { sent: { revision } };
    });
  }

  #inOrder({ writer, sequence }: Ordered, apply: () => RelayFrame): RelayFrame {
    if (!writer || !sequence) {
      return apply();
    }
    const mark = this.#writerMarks.get(writer);
    if (mark && sequence < mark.sequence) {
      return SUPERSEDED;
    }
    const isRepeat = mark?.sequence == sequence && !mark.answer.status;
    const answer = isRepeat ? mark.answer : apply();
    this.#writerMarks.set(writer, { sequence, answer });
    return answer;
  }
}
