/* Exact timers for hidden pages that lead without a SharedWorker.
 * Browsers run a hidden page's own timers once a second or less often; those of
 * a worker aren't throttled. If the page's policy forbids a worker, `works`
 * stays false, and the timeout of Atomics.waitAsync() takes its place. Chromium
 * doesn't throttle that either, but no standard promises it. */
import { hidden } from "../tab/lifecycle.js";

const SCRIPT =
  "postMessage(0);let t=[];onmessage=({data:[i,m]})=>{clearTimeout(t[i]);t[i]=setTimeout(postMessage,m,i)}";

/* null: refused; the policy would report each further attempt */
let worker: Worker | null | undefined;
let works = false;
let ids = 0;
const acts = new Map<number, () => void>();

type WaitAsync = (
  cell: Int32Array,
  index: number,
  value: number,
  ms: number,
) => { value: unknown };

let cell: Int32Array | undefined;

/** Never resolves if the browser lacks the means. */
function waitWithoutWorker(ms: number): Promise<unknown> {
  try {
    // A page without cross-origin isolation has no other shared memory.
    const pages = { initial: 1, maximum: 1, shared: true };
    cell ??= new Int32Array(new WebAssembly.Memory(pages).buffer);
    const { waitAsync } = Atomics as unknown as { waitAsync: WaitAsync };
    return Promise.resolve(waitAsync(cell, 0, 0, Math.max(ms, 1)).value);
  } catch {
    return new Promise(() => {});
  }
}

function start(): Worker | null {
  try {
    const started = new Worker(URL.createObjectURL(new Blob([SCRIPT])));
    started.onmessage = ({ data }: { data: number }) => {
      works = true;
      const act = acts.get(data);
      acts.delete(data);
      act?.();
    };
    return started;
  } catch {
    return null;
  }
}

export class Alarm {
  readonly #id = ++ids;
  readonly #act: () => void;
  #wait?: Promise<unknown>;

  constructor(act: () => void) {
    this.#act = act;
  }

  get works(): boolean {
    return works;
  }

  /** Replaces the last time. The alarm may fire early, and is gone then. */
  set(ms: number): void {
    if (worker === undefined && globalThis.Worker) {
      worker = start();
    }
    if (worker) {
      acts.set(this.#id, this.#act);
      worker.postMessage([this.#id, ms]);
    }
    this.#wait = undefined;
    if (!works && globalThis.Worker && hidden()) {
      const wait = (this.#wait = waitWithoutWorker(ms));
      void wait.then(() => wait == this.#wait && this.#act());
    }
  }
}
