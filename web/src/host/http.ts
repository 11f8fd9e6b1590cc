/* A WebSocket's stand-in that needs only POSTs: one at a time carries frames up,
 * and the answer to another brings them down (relay/edge/edge_link.h).
 *
 * Both directions count from the link's start. So each request can be repeated,
 * also after a balancer has passed it to the wrong relay. */
import { concat, fromUtf8 } from "../bytes.js";
import { StreamLimit } from "./stream-limit.js";
import type { WebSocketLike } from "../types.js";

const [CONNECTING, OPEN, CLOSED] = [0, 1, 3];
const ABNORMAL = 1006;
const TYPE = "application/x-baton";
const ELSEWHERE = 409;
/* A balancer's answers for a relay that is gone. Another link may lead to another. */
const GONE = [502, 503];
const MEANINGS: Record<string, string> = {
  405: ": a relay of 0.3.0 has no fallback",
  [ELSEWHERE]: ": the requests reach the wrong relay",
};
/* Enough for a balancer that knows no links, with a few relays behind it. */
const TRIES = 32;
/* After so many requests without a miss, the balancer knows links. If it changes
 * its choice, a new link is faster than many tries. */
const STICKY_HITS = 8;
const FEW_TRIES = 5;
const HEAD_BYTES = 4;
const CLOSE_BIT = 2 ** 31;
const ID_DIGITS = 16;
/* Of one write. A browser finishes a closing page's requests up to 64 KiB. */
const BATCH_BYTES = 60_000;
const BATCH_FRAMES = 256;
/* A stream begins at once, unless a proxy holds it back. It gets this time, and
 * twice that of the open. */
const STREAM_MS = 300;
/* A link that may not stream gives the relay this time to add records to an
 * answer. If none come, it frees the connection, and pauses. */
const SHORT_POLL_MS = 50;
const PAUSE_MS = 200;
const CLOSE_MS = 5_000;

export interface Closed {
  code: number;
  reason: string;
}

const viewOf = ({ buffer, byteOffset }: Uint8Array): DataView =>
  new DataView(buffer, byteOffset);

export class HttpSocket implements WebSocketLike {
  /** A proxy on this network passes an answer on only when it's complete. */
  static polls = false;
  binaryType = "arraybuffer";
  bufferedAmount = 0;
  readyState = CONNECTING;
  onopen: (() => void) | null = null;
  onmessage: ((event: { data: ArrayBufferLike }) => void) | null = null;
  onclose: ((event: Closed) => void) | null = null;

  readonly #url: URL;
  /** A balancer can choose the relay by this. */
  #link = "";
  #hits = 0;
  #id = "";
  #secret?: Uint8Array;
  /** Records that the relay hasn't confirmed, and the number of the first. */
  readonly #records: Uint8Array[] = [];
  #written = 0;
  #writing?: AbortController;
  /** Bytes of the records that have arrived. */
  #read = 0;
  #reading = new AbortController();
  #hasStreamed = false;
  #limit?: StreamLimit;

  constructor(url: string) {
    this.#url = new URL(url.replace("ws", "http"));
    this.#run().catch((error) => this.#fail(error));
  }

  send(data: ArrayBuffer): void {
    if (this.readyState != OPEN) {
      return;
    }
    const record = concat([new Uint8Array(HEAD_BYTES), new Uint8Array(data)]);
    viewOf(record).setUint32(0, data.byteLength);
    this.#records.push(record);
    this.bufferedAmount += record.length;
    if (!this.#writing) {
      const { signal } = (this.#writing = new AbortController());
      // Later, so that the frames of this moment share a request.
      queueMicrotask(() => {
        this.#write(signal).catch((error) => this.#fail(error));
      });
    }
  }

  /** The page may end now, so one request has all that isn't confirmed. */
  close(): void {
    const opened = this.readyState == OPEN;
    this.readyState = CLOSED;
    this.#reading.abort();
    this.#writing?.abort();
    if (opened) {
      this.#limit?.close();
      // If it fails, the relay finds the link silent.
      this.#write(AbortSignal.timeout(CLOSE_MS), true).catch(() => undefined);
    }
  }

  #end(closed: Closed): void {
    if (this.readyState != CLOSED) {
      this.#records.length = 0;
      this.close();
      this.onclose?.(closed);
    }
  }

  #fail(error: unknown): void {
    this.#end({ code: ABNORMAL, reason: String(error) });
  }

  /** Resolves with undefined if no answer came. */
  #fetch(step: string, init: RequestInit): Promise<Response | undefined> {
    if (step == "open") {
      this.#link = Math.random().toString(36).slice(2);
    }
    const { origin, pathname, search } = this.#url;
    const query = `${search ? `${search}&` : "?"}link=${this.#link}&step=${step}`;
    return fetch(origin + pathname + query, {
      method: "POST",
      credentials: "include",
      redirect: "error",
      referrer: "",
      ...init,
    }).catch(() => undefined);
  }

  /**
   * Repeats a request that reached another relay, and one that failed. After a
   * failure, the next attempt must succeed: the link's relay may be gone.
   */
  async #post(
    step: string,
    init: RequestInit,
    failed?: boolean,
  ): Promise<Response> {
    const opens = step == "open";
    const most = opens || this.#hits >= STICKY_HITS ? FEW_TRIES : TRIES;
    for (let tries = 1; ; tries++) {
      init.signal!.throwIfAborted();
      const answer = await this.#fetch(step, init);
      if (answer?.ok && answer.headers.get("content-type") == TYPE) {
        this.#hits += tries == 1 || opens || failed ? 1 : -Infinity;
        return answer;
      }
      answer?.body?.cancel().catch(() => undefined);
      const { status = "no answer" } = answer ?? {};
      const missed = status == ELSEWHERE || (opens && GONE.includes(+status));
      if (failed || tries == most || (opens && !missed)) {
        throw new Error(`HTTP gives ${status}${MEANINGS[status] ?? ""}`);
      }
      failed = !missed;
      init.keepalive &&= missed; // the app may have used the room for those
    }
  }

  // --- up ---

  async #write(signal: AbortSignal, closes?: boolean): Promise<void> {
    const records = this.#records;
    do {
      let [n, bytes] = [0, 0];
      while (
        n < Math.min(records.length, BATCH_FRAMES) &&
        (!n || bytes + records[n].length <= BATCH_BYTES)
      ) {
        bytes += records[n++].length;
      }
      const step = closes && n == records.length ? "close" : "write";
      const body = concat([this.#secret!, ...records.slice(0, n)]);
      const init = { body, signal, keepalive: closes };
      await this.#post(`${step}.${this.#id}.${this.#written}`, init);
      signal.throwIfAborted();
      records.splice(0, n);
      this.#written += n;
      this.bufferedAmount -= bytes;
    } while (records.length);
    this.#writing = undefined;
  }

  // --- down ---

  async #run(): Promise<void> {
    const began = performance.now();
    const { signal } = this.#reading;
    await this.#take(await this.#post("open", { signal }));
    if (this.readyState == CONNECTING) {
      throw new Error("the answer isn't a relay's");
    }
    if (this.readyState == OPEN) {
      await this.#readAll(STREAM_MS + 2 * (performance.now() - began));
    }
  }

  /** `patience`: an answer begins within this time, unless a proxy holds it back. */
  async #readAll(patience: number): Promise<void> {
    let streams = false;
    let failed = false;
    this.#limit = new StreamLimit(
      this.#url.origin,
      () => streams && this.#reading.abort(),
    );
    while (this.readyState == OPEN) {
      const before = this.#read;
      streams = this.#limit.acquire();
      failed = !(await this.#listen(streams, patience, failed));
      if (!streams && this.#read == before) {
        await new Promise((go) => setTimeout(go, PAUSE_MS));
      }
    }
  }

  /** Reads one answer, as a stream or a short poll. False: it was cut off. */
  async #listen(
    streams: boolean,
    patience: number,
    failed: boolean,
  ): Promise<boolean> {
    const reading = (this.#reading = new AbortController());
    const { signal } = reading;
    const step = streams && !HttpSocket.polls ? "read" : "poll";
    const giveUp = () => {
      HttpSocket.polls ||= streams;
      reading.abort();
    };
    const isTimed = !streams || (step == "read" && !this.#hasStreamed);
    let timer = isTimed ? setTimeout(giveUp, patience) : undefined;
    let bytes = 0;
    const arrived = (more: number) => {
      clearTimeout(timer);
      this.#hasStreamed ||= streams;
      bytes += more;
      // Each answer begins with an empty record. A poll with more ends by itself.
      if (!streams && bytes <= HEAD_BYTES) {
        timer = setTimeout(giveUp, SHORT_POLL_MS);
      }
    };
    let answer: Response | undefined;
    try {
      const init = { body: concat([this.#secret!]), signal };
      answer = await this.#post(
        `${step}.${this.#id}.${this.#read}`,
        init,
        failed,
      );
      await this.#take(answer, arrived);
      return true;
    } catch (error) {
      if (!answer && !signal.aborted) {
        throw error;
      }
      return signal.aborted;
    } finally {
      clearTimeout(timer);
    }
  }

  /** Takes an answer's whole records as they arrive. */
  async #take(
    answer: Response,
    arrived?: (bytes: number) => void,
  ): Promise<void> {
    const reader = answer.body!.getReader();
    let rest = new Uint8Array();
    for (let part; !(part = await reader.read()).done;) {
      arrived?.(part.value.length);
      rest = concat([rest, part.value]);
      while (rest.length >= HEAD_BYTES && this.readyState != CLOSED) {
        const head = viewOf(rest).getUint32(0);
        const end = HEAD_BYTES + (head % CLOSE_BIT);
        if (rest.length < end) {
          break;
        }
        this.#record(head, rest.slice(HEAD_BYTES, end));
        rest = rest.subarray(end);
      }
    }
  }

  #record(head: number, data: Uint8Array): void {
    if (head >= CLOSE_BIT) {
      const code = viewOf(data).getUint16(0);
      this.#end({ code, reason: fromUtf8(data.subarray(2)) });
    } else if (this.readyState == CONNECTING) {
      this.#id = fromUtf8(data.subarray(0, ID_DIGITS));
      this.#secret = data.subarray(ID_DIGITS);
      this.readyState = OPEN;
      this.onopen?.();
    } else if (head) {
      this.#read += HEAD_BYTES + head;
      this.onmessage?.({ data: data.buffer });
    }
  }
}
