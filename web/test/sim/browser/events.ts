/* Events and abort signals. Those of Node.js are slow, use real timers, and end
 * the process if a listener throws. */

/** Makes it an unhandled rejection of the current task, which the run records. */
export function reportError(error: unknown): void {
  void Promise.reject(error);
}

export class SimEvent {
  target?: SimEventTarget;
  defaultPrevented = false;
  cancelBubble = false;

  constructor(
    readonly type: string,
    fields?: object,
  ) {
    Object.assign(this, fields);
  }

  preventDefault(): void {
    this.defaultPrevented = true;
  }

  stopPropagation(): void {
    this.cancelBubble = true;
  }
}

export type Listener = (event: SimEvent) => void;
interface ListenerOptions {
  once?: boolean;
  signal?: SimAbortSignal;
}

export class SimEventTarget {
  #listeners: ({ type: string; listener: Listener } & ListenerOptions)[] = [];

  addEventListener(
    type: string,
    listener: Listener,
    { once, signal }: ListenerOptions = {},
  ): void {
    this.removeEventListener(type, listener);
    this.#listeners.push({ type, listener, once, signal });
  }

  removeEventListener(type: string, listener: Listener): void {
    this.#listeners = this.#listeners.filter(
      (entry) => entry.type != type || entry.listener != listener,
    );
  }

  /** `owner` has the handlers, such as `onmessage`. False: a listener threw. */
  dispatchEvent(event: SimEvent, owner: object = this): boolean {
    event.target ??= this;
    const handler = (owner as Record<string, Listener | null>)[
      `on${event.type}`
    ];
    let returned = !handler || this.#call(handler, event);
    for (const entry of this.#listeners) {
      if (
        entry.type == event.type &&
        !entry.signal?.aborted &&
        this.#listeners.includes(entry)
      ) {
        if (entry.once) {
          this.removeEventListener(entry.type, entry.listener);
        }
        returned = this.#call(entry.listener, event) && returned;
      }
    }
    return returned;
  }

  fire(type: string, fields?: object): boolean {
    return this.dispatchEvent(new SimEvent(type, fields));
  }

  #call(listener: Listener, event: SimEvent): boolean {
    try {
      listener.call(this, event);
      return true;
    } catch (error) {
      reportError(error);
      return false;
    }
  }
}

/* One for all signals, because a stack trace takes long. */
const ABORTED = new DOMException("The operation was aborted", "AbortError");

export class SimAbortSignal extends SimEventTarget {
  aborted = false;
  reason: unknown;

  static abort(reason?: unknown): SimAbortSignal {
    const controller = new SimAbortController();
    controller.abort(reason);
    return controller.signal;
  }

  static any(signals: SimAbortSignal[]): SimAbortSignal {
    const controller = new SimAbortController();
    for (const signal of signals) {
      signal.addEventListener("abort", () => controller.abort(signal.reason));
    }
    return signals.find(({ aborted }) => aborted) ?? controller.signal;
  }

  throwIfAborted(): void {
    if (this.aborted) {
      throw this.reason;
    }
  }
}

export class SimAbortController {
  readonly signal = new SimAbortSignal();

  abort(reason: unknown = ABORTED): void {
    if (!this.signal.aborted) {
      this.signal.aborted = true;
      this.signal.reason = reason;
      this.signal.fire("abort");
    }
  }
}
