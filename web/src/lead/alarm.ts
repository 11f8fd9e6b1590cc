/* Exact timers for hidden pages that lead without a SharedWorker.
 * Browsers run a hidden page's own timers once a second or less often; those of
 * a worker aren't throttled. If the page's policy forbids a worker, `works`
 * stays false. */
const SCRIPT =
  "postMessage(0);let t=[];onmessage=({data:[i,m]})=>{clearTimeout(t[i]);t[i]=setTimeout(postMessage,m,i)}";

/* null: refused; the policy would report each further attempt */
let worker: Worker | null | undefined;
let works = false;
let ids = 0;
const acts = new Map<number, () => void>();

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
  }
}
