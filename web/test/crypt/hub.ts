/* A relay in memory that passes on messages and keeps shared state. Tests see
 * its bytes, and make it lie. The clock is real, because Web Crypto's is. */
import assert from "node:assert/strict";
import { createDecipheriv } from "node:crypto";
import { afterEach, beforeEach } from "node:test";

import type { Baton, BatonError, Options } from "../../src/types.js";
import {
  TARGET_BACKEND,
  type Delivery,
  type TabSend,
} from "../../src/wire/wire.js";
import { Relay, tokenOf, type Incoming, type Line } from "../kit.js";
import { Cluster } from "../state/cluster.js";

const DEADLINE_MS = 20_000;

export const [ONE, TWO] = [1, 2].map((byte) => new Uint8Array(32).fill(byte));
export const ALICE = "acme/alice";

export async function until(done: () => unknown): Promise<void> {
  const end = performance.now() + DEADLINE_MS;
  while (!done()) {
    assert.ok(performance.now() < end, `never true: ${String(done)}`);
    await new Promise((go) => setTimeout(go, 1));
  }
}

/** Reads the format of docs/reference/encryption.md, without the library. */
export function decrypt(
  key: Uint8Array,
  sealed: Uint8Array,
  ...context: (string | number)[]
): string {
  assert.equal(sealed[0], 0xb1);
  const cipher = createDecipheriv("aes-256-gcm", key, sealed.slice(5, 17));
  cipher.setAAD(Buffer.from(context.join("\0")));
  cipher.setAuthTag(sealed.slice(-16));
  return `${cipher.update(sealed.slice(17, -16))}${cipher.final()}`;
}

export interface Page {
  baton: Baton;
  heard: unknown[];
  errors: BatonError[];
}

export class Hub extends Relay {
  readonly cluster = new Cluster();
  readonly sent: Required<TabSend>[] = [];
  readonly pages: Page[] = [];
  /** Changes a message on its way. */
  lie = (delivery: Delivery): Delivery => delivery;
  override features = 255;
  override messages_per_second = 10_000;
  readonly #subscribers = new Set<Line>();

  override on = (line: Line, frame: Incoming): boolean => {
    const answers = this.cluster.answers(frame, line.last("hello")!.device);
    if (frame.send) {
      this.#pass(line, frame.send);
    } else if (answers) {
      line.say(...answers);
      this.#subscribers.add(line);
      this.publish();
      return true;
    }
    return false;
  };

  #pass(from: Line, send: Required<TabSend>): void {
    const { device, tabs } = from.last("hello")!;
    this.sent.push(send);
    if (send.target != TARGET_BACKEND) {
      const sender = { device, tab: tabs[0].name, session: 1, level: 0 };
      const plain = {
        epoch: 0,
        revision: 0,
        recovered: false,
        per_device: false,
        backend: false,
      };
      const delivery = this.lie({
        ...send,
        ...sender,
        ...plain,
        tabs: [],
        to_tab: "",
      });
      for (const line of this.lines) {
        const { device: to = "" } = line.last("hello") ?? {};
        if (line != from && (send.device || to) == to) {
          this.deliver(line, delivery);
        }
      }
    }
  }

  deliver(line: Line, delivery: Partial<Delivery>): void {
    line.say({ delivery: { ...delivery, tabs: [1] } });
  }

  publish(): void {
    const frames = this.cluster.updates();
    this.#subscribers.forEach((line) => line.say(...frames));
  }

  /** Writes as a program without a key does. */
  write(key: string, value: Uint8Array | string): void {
    const put = { key, value: Buffer.from(value), id: this.cluster.revision };
    this.cluster.put(put as never, "other");
    this.publish();
  }

  value(key: string): Uint8Array {
    return this.cluster.versions(key)[0].value;
  }

  /** All bytes that it has got. */
  get seen(): string {
    return Buffer.concat(this.lines.flatMap(({ raw }) => raw)).toString();
  }

  async open(device: string, options: Options = {}): Promise<Page> {
    const own = { device, token: tokenOf("alice"), encrypt: ONE };
    return this.watch(await this.connect({ ...own, ...options }));
  }

  watch(baton: Baton): Page {
    const page: Page = { baton, heard: [], errors: [] };
    baton.on("message", ({ data }) => page.heard.push(data));
    baton.on("gap", () => page.heard.push("gap"));
    baton.on("error", (error) => page.errors.push(error as BatonError));
    this.pages.push(page);
    return page;
  }
}

export let hub: Hub;

/** No test may show the word "secret" to the relay. */
export function useHub(): void {
  beforeEach(() => void (hub = new Hub()));
  afterEach(async () => {
    await Promise.all(hub.pages.map(({ baton }) => baton.close()));
    assert.doesNotMatch(hub.seen, /secret/);
  });
}
