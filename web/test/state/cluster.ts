/* The shared state of one user as relay.proto describes it: a slow, plain model
 * of cluster and relay. */
import {
  CONFLICT,
  LIMIT,
  NOT_ALLOWED,
  STALE_EPOCH,
  type Cursor,
  type KeyState,
  type RelayFrame,
  type Shared,
  type TabPut,
} from "../../src/wire/wire.js";
import type { Incoming, Line, Outgoing } from "../kit.js";

type Logged = KeyState & { expires: number };

const STREAM = Uint8Array.of(7);
/* The relay's clock has nothing to do with a device's. */
const START_MS = 1_800_000_000_000;

export class Cluster {
  /** Every version that was ever written, oldest first. */
  readonly log: Logged[] = [];
  stream = STREAM;
  revision = 1;
  /** Versions that a key keeps. */
  kept = 10;
  keys_max = 256;
  value_bytes = Infinity;
  epoch = 0;
  readonly slotEpochs: Record<string, number> = {};
  /** Deletions up to this revision are no longer known. */
  purged = 0;

  versions(key: string): Logged[] {
    return this.log
      .filter((one) => one.key == key)
      .slice(-this.kept)
      .reverse();
  }

  /** The newest version of each key at that revision. */
  latest(revision = this.revision): Logged[] {
    const old = this.log.filter((one) => one.revision <= revision);
    return old.filter(
      (one) => old.findLast(({ key }) => key == one.key) == one,
    );
  }

  /** The values of a name of baton.state(). */
  values(name: string, revision = this.revision): Record<string, unknown> {
    return Object.fromEntries(
      this.latest(revision)
        .filter(({ key, deleted }) => !deleted && key.startsWith(`${name}/`))
        .map((one) => [one.key.slice(name.length + 1), valueOf(one)]),
    );
  }

  put(put: Required<TabPut>, writer: string): RelayFrame {
    const versions = this.versions(put.key);
    const current = versions[0]?.deleted ? undefined : versions[0];
    const repeat = versions.findLast(({ id }) => id == put.id);
    const present = this.latest().filter(({ deleted }) => !deleted);
    if (repeat) {
      return { written: { revision: repeat.revision } };
    }
    const epoch = put.term_slot ? this.slotEpochs[put.term_slot] : this.epoch;
    if (put.epoch && put.epoch != epoch) {
      return { status: STALE_EPOCH, message: "the epoch is over" };
    }
    if (current?.leader_only && !put.epoch) {
      return { status: NOT_ALLOWED, message: "the key is the leader's" };
    }
    if (put.conditional && put.based_on != (current?.revision ?? 0)) {
      return {
        status: CONFLICT,
        written: { revision: current?.revision ?? 0 },
      };
    }
    if (!current && put.deleted) {
      return { written: { revision: 0 } };
    }
    if (!current && present.length >= this.keys_max) {
      return { status: LIMIT, message: `keys_max is ${this.keys_max}` };
    }
    if (put.value?.length > this.value_bytes) {
      return { status: LIMIT, message: `value_bytes is ${this.value_bytes}` };
    }
    this.log.push({
      ...put,
      writer,
      expired: false,
      revision: ++this.revision,
      wall_ms: performance.now(),
      leader_only: put.leader_only || (!put.deleted && !!current?.leader_only),
      expires: put.ttl_ms && performance.now() + put.ttl_ms,
    });
    return { written: { revision: this.revision } };
  }

  /** Answers a request of shared state, with the whole map. False: it's none. */
  serve(line: Line, frame: Incoming, writer: string): boolean {
    const answers = this.answers(frame, writer);
    if (answers) {
      line.say(...answers, ...this.updates());
    }
    return !!answers;
  }

  /** Returns undefined if the frame isn't about shared state. */
  answers(frame: Incoming, writer: string): Outgoing[] | undefined {
    const { id: re, subscribe, put, history } = frame;
    if (!(subscribe ?? put ?? history)) {
      return undefined;
    }
    const answers = history
      ? this.history(history.key)
      : [put ? this.put(put, writer) : {}];
    return answers.map((answer) => ({ ...answer, re }));
  }

  /** Returns the frames with the whole state. */
  updates(): Outgoing[] {
    return this.changes({ revision: 0 }).map((shared) => ({ shared }));
  }

  expire(): void {
    for (const one of this.latest()) {
      if (one.expires && one.expires <= performance.now()) {
        const revision = ++this.revision;
        const gone = { deleted: true, expires: 0, based_on: one.revision };
        this.log.push({ ...one, ...gone, revision });
      }
    }
  }

  /** An update in parts of two keys. */
  changes({ stream, revision: since }: Cursor): Shared[] {
    const whole = String(stream) != String(this.stream);
    const latest = this.latest();
    const keys = latest
      .filter(({ revision }) => whole || revision > since)
      .filter(({ deleted, revision }) => !deleted || revision > this.purged)
      .map((one) => ({
        ...one,
        ttl_ms: one.expires && Math.max(1, one.expires - performance.now()),
      }));
    const parts: Shared[] = [];
    do {
      const first = !parts.length;
      const some = keys.splice(0, 2);
      const prune = !keys.length && !whole && since < this.purged;
      parts.push({
        stream: this.stream,
        first,
        since: first ? since : 0,
        whole: first && whole,
        keys: some,
        revision: keys.length ? 0 : this.revision,
        wall_ms: START_MS + performance.now(),
        prune,
        live: prune
          ? latest.filter((one) => !one.deleted).map((one) => one.revision)
          : [],
      });
    } while (keys.length);
    return parts;
  }

  /** An answer in parts of four versions. */
  history(key: string): RelayFrame[] {
    const left = this.versions(key);
    const parts: RelayFrame[] = [];
    do {
      const versions = left.splice(0, 4);
      parts.push({ versions: { versions, more: left.length > 0 } });
    } while (left.length);
    return parts;
  }
}

export const valueOf = ({ deleted, value }: KeyState): unknown =>
  deleted ? undefined : JSON.parse(new TextDecoder().decode(value));
