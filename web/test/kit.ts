/* A relay in memory, with any number of connections, and a clock that tests
 * advance. */
import { mock } from "node:test";

import { connect } from "../src/client.js";
import { decode, encode } from "../src/wire/codec.js";
import type { Baton, Options, WebSocketClass } from "../src/types.js";
import type { RelayFrame, TabFrame } from "../src/wire/wire.js";

/** A message before encoding: any field may be missing, at any depth. */
export type DeepPartial<T> = T extends Uint8Array
  ? T
  : { [K in keyof T]?: DeepPartial<T[K]> };
/** A message after decoding, which fills in the missing fields. */
export type Decoded<T> = T extends Uint8Array
  ? T
  : { [K in keyof T]-?: Decoded<T[K]> };

/** A frame that a test makes the relay send. */
export type Outgoing = DeepPartial<RelayFrame>;
/** A frame that the relay has received. */
export type Incoming = Partial<Decoded<TabFrame>>;

/** Runs everything that is due without a step of the clock. */
export async function settle(): Promise<void> {
  for (let turn = 0; turn < 20; turn++) {
    await new Promise((done) => setImmediate(done));
  }
}

/** Waits for work outside the clock, such as Web Crypto's. */
export async function until(done: () => unknown): Promise<void> {
  for (const end = process.uptime() + 30; !done(); await settle()) {
    if (process.uptime() > end) {
      throw new Error(`not in time: ${String(done)}`);
    }
  }
}

export function useClock(): void {
  mock.timers.enable({ apis: ["setTimeout", "Date"], now: 1_000_000 });
  mock.method(performance, "now", Date.now.bind(Date));
}

/** Sets the device's wall clock forward or back. Timers don't notice. */
export function setWallClock(by_ms: number): void {
  const before = Date.now.bind(Date);
  Date.now = () => before() + by_ms;
}

/** A token without a signature. Only its claims count here. */
export function tokenOf(sub: string, more = {}): string {
  const fresh = {
    exp: Math.floor(Math.random() * 1e9),
    jti: `${Math.random()}`,
  };
  const claims = JSON.stringify({ ...fresh, ns: "acme", sub, ...more });
  return `e30.${Buffer.from(claims).toString("base64url")}.`;
}

/** Any other text is a token of Alice. */
function userOf(token: string): { ns: string; sub: string } {
  const [, claims] = token.split(".");
  return claims
    ? (JSON.parse(Buffer.from(claims, "base64url").toString()) as never)
    : { ns: "acme", sub: "alice" };
}

/** Advances in steps, so that timers and messages alternate. */
export async function pass(ms: number, step = 50): Promise<void> {
  for (let left = ms; left > 0; left -= step) {
    mock.timers.tick(Math.min(step, left));
    await settle();
  }
}

export class Line {
  readonly url: string;
  readonly got: Incoming[] = [];
  /** The same frames as bytes. */
  readonly raw: Uint8Array[] = [];
  /** Length of the longest frame so far, in bytes. */
  longest = 0;
  /**
   * The rate limit of util/rate.h: when the received frames are paid for.
   */
  paid = 0;
  open = false;
  ended?: { code: number; reason: string };
  binaryType = "";
  bufferedAmount = 0;
  onopen: ((event: never) => void) | null = null;
  onmessage: ((event: never) => void) | null = null;
  onclose: ((event: never) => void) | null = null;
  readonly #relay: Relay;

  constructor(relay: Relay, url: string) {
    this.#relay = relay;
    this.url = url;
    relay.lines.push(this);
    setImmediate(() => {
      if (relay.silent) {
        return;
      }
      if (relay.up && !this.ended) {
        this.open = true;
        this.#call(this.onopen, {});
      } else {
        this.end(1006, "");
      }
    });
  }

  #call(handler: unknown, event: unknown): void {
    (handler as ((event: unknown) => void) | null)?.(event);
  }

  /* Called by the client. */
  send(data: ArrayBuffer): void {
    this.raw.push(new Uint8Array(data));
    this.longest = Math.max(this.longest, data.byteLength);
    const all = decode("TabFrame", new Uint8Array(data));
    const frame = Object.fromEntries(
      Object.entries(all).filter(([, value]) => value),
    ) as Incoming;
    this.got.push(frame);
    this.#relay.take(this, frame);
  }

  close(code = 1000, reason = ""): void {
    this.ended ??= { code, reason };
    this.open = false;
  }

  /* Sends frames as the relay does. Node delivers frames that arrived together
   * in one go. */
  say(...frames: (Outgoing | Uint8Array)[]): void {
    const all = frames.map((frame) =>
      frame instanceof Uint8Array ? frame : encode("RelayFrame", frame),
    );
    setImmediate(() => {
      for (const bytes of all) {
        if (!this.ended) {
          this.#call(this.onmessage, { data: bytes.slice().buffer });
        }
      }
    });
  }

  end(code: number, reason: string): void {
    this.open = false;
    this.ended = { code, reason };
    this.#call(this.onclose, { code, reason });
  }

  /** The newest frame with that operation. */
  last<K extends keyof Incoming>(op: K): NonNullable<Incoming[K]> | undefined {
    return this.got.findLast((frame) => frame[op])?.[op] ?? undefined;
  }
}

/**
 * Opens a session for every tab that asks, and answers each request with an id.
 * `on` may answer first: then it returns true.
 */
export class Relay {
  readonly lines: Line[] = [];
  up = true;
  /** New connections get no answer, as behind a cut link. */
  silent = false;
  sessions = 100;
  pings = 0;
  welcomes = true;
  /** Lifetime of each token; 0: unlimited. */
  token_ms = 0;
  /** Whether it reports the lifetime of renewed tokens, too. */
  tells = true;
  /** Without features it acts like the first version. */
  features = 1;
  /** Ten times as many in a burst. */
  messages_per_second = 100;
  message_bytes?: number;
  /** The cluster's id in its welcome; relays up to 0.4.0 send none. */
  stream?: Uint8Array;
  on?: (line: Line, frame: Incoming) => boolean;

  get line(): Line {
    return this.lines.at(-1)!;
  }

  get socket(): WebSocketClass {
    // eslint-disable-next-line @typescript-eslint/no-this-alias
    const relay = this;
    return class extends Line {
      constructor(url: string) {
        super(relay, url);
      }
    } as unknown as WebSocketClass;
  }

  take(line: Line, frame: Incoming): void {
    const now = performance.now();
    line.paid = Math.max(line.paid, now) + 1000 / this.messages_per_second;
    if (line.paid > now + 10_000) {
      line.end(4004, "too many messages at once");
      return;
    }
    if (this.on?.(line, frame)) {
      return;
    }
    if (frame.hello && this.welcomes) {
      this.#welcome(line);
    }
    if (frame.token && this.tells) {
      this.#welcome(line, frame.id);
      return;
    }
    for (const open of frame.hello?.tabs ?? (frame.open ? [frame.open] : [])) {
      const session = open.session || ++this.sessions;
      const resumed = !!open.session;
      line.say({
        state: {
          tab: open.tab,
          session,
          device_role: 2,
          group_role: 2,
          resumed,
        },
      });
    }
    if (frame.id) {
      line.say({ re: frame.id });
    }
  }

  #welcome(line: Line, re = 0): void {
    const { features, token_ms, messages_per_second } = this;
    const { ns, sub } = userOf(line.last("hello")!.token);
    line.say({
      re,
      welcome: {
        features,
        namespace: ns,
        group: sub,
        device: "phone",
        token_ms: token_ms || 4294967295,
        relay: "r1",
        messages_per_second,
        message_bytes: this.message_bytes,
        stream: this.stream,
      },
    });
  }

  get #echoes(): number {
    return this.line.got.filter(({ echo }) => echo).length;
  }

  ping(right_ms = 0, next_ms = 2000): void {
    const seq = ++this.pings;
    this.line.say({ ping: { seq, echoes: this.#echoes, right_ms, next_ms } });
  }

  grant(level: number, epoch: number, right_ms = 5000, state = ""): void {
    const { line } = this;
    const hello = line.last("hello");
    const tab = line.last("open")?.tab ?? hello!.tabs[0].tab;
    line.say({
      grant: {
        tab,
        level,
        epoch,
        right_ms,
        echoes: this.#echoes,
        state: new TextEncoder().encode(state),
      },
    });
  }

  connect(
    options: Options = {},
    urls: string | string[] = ["ws://one", "ws://two"],
  ): Promise<Baton> {
    return connect(urls, {
      webSocket: this.socket,
      device: "phone",
      token: "secret",
      ...options,
    });
  }
}
