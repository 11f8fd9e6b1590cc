// One HTTP request and its answer, with a limit for the relay's silence.
import type { ClientRequest, IncomingMessage } from "node:http";

import { now } from "./clock.js";
import { reset } from "./reset.js";

export interface Limits {
  limitMs: number;
  /** The longest silence after each piece. Without it, `limitMs` covers all. */
  nextMs?: number;
  signal?: AbortSignal;
}

export class Exchange {
  /** The relay's address, once the request has a connection. */
  address?: string;
  /** The HTTP status, once the answer has begun. */
  code = 0;
  timedOut = false;
  readonly #request: ClientRequest;
  readonly #sent = now();
  #ended?: number;
  #timer?: NodeJS.Timeout;
  readonly #abort = () => reset(this.#request, "aborted");

  /** Sends the request. Call `text` or `pieces` at once, and `end` afterwards. */
  constructor(
    request: ClientRequest,
    body: string | undefined,
    readonly limits: Limits,
  ) {
    this.#request = request;
    limits.signal?.addEventListener("abort", this.#abort);
    request.on("socket", (socket) => {
      this.address = socket.remoteAddress;
      if (socket.connecting) {
        socket.once("connect", () => (this.address = socket.remoteAddress));
      }
    });
    request.end(body);
    this.#allow(limits.limitMs);
  }

  /** The time so far, or until `end`. */
  get tookMs(): number {
    return (this.#ended ?? now()) - this.#sent;
  }

  /** True if this process was paused. A watch's GET may last for any time. */
  get wePaused(): boolean {
    const isPost = this.#request.method == "POST";
    return isPost && this.tookMs > 1.5 * this.limits.limitMs;
  }

  /** Returns the whole body. Events cost much less CPU time than an iterator. */
  text(): Promise<string> {
    const { nextMs } = this.limits;
    return new Promise((resolve, reject) =>
      this.#onAnswer(reject, (answer) => {
        const pieces: Buffer[] = [];
        answer.on("data", (piece: Buffer) => {
          pieces.push(piece);
          if (nextMs && this.code == 200 && !answer.complete) {
            this.#allow(nextMs);
          }
        });
        answer.on("end", () => resolve(Buffer.concat(pieces).toString()));
        answer.on("error", reject);
      }),
    );
  }

  /** Yields the body as it arrives. */
  async *pieces(): AsyncGenerator<string, void> {
    const { nextMs } = this.limits;
    const answer = await new Promise<IncomingMessage>((resolve, reject) =>
      this.#onAnswer(reject, resolve),
    );
    for await (const piece of answer.setEncoding("utf8")) {
      if (nextMs && this.code == 200) {
        clearTimeout(this.#timer); // a slow reader is no silent relay
        yield piece;
        this.#allow(nextMs);
      } else {
        yield piece;
      }
    }
  }

  end(): void {
    clearTimeout(this.#timer);
    this.limits.signal?.removeEventListener("abort", this.#abort);
    this.#ended = now();
  }

  #onAnswer(
    fail: (error: Error) => void,
    read: (answer: IncomingMessage) => void,
  ): void {
    this.#request.on("error", fail).on("response", (answer) => {
      this.code = answer.statusCode!;
      read(answer);
    });
  }

  #allow(silenceMs: number): void {
    const giveUp = () => {
      this.timedOut = true;
      reset(this.#request, "timeout");
    };
    // After a blocked loop, timers fire before a waiting answer is read.
    const late = (): void => void (this.#timer = setTimeout(giveUp, 1));
    clearTimeout(this.#timer);
    this.#timer = setTimeout(late, silenceMs);
  }
}
