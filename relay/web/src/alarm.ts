/* Exact timers for hidden pages. Browsers run a hidden page's own timers once a
 * second or less often; those of a worker aren't throttled. Without a worker
 * (in Node, or if the page's policy forbids it), isLate() stays true. */
let worker: Worker | undefined;
let refused = false; // each further attempt would cause a report
let works = false;
let ids = 0;
const acts = new Map<number, () => void>();

export const isLate = (): boolean => !works;

/**
 * Each user of alarms has an id with one alarm; a new one replaces the old one.
 * An alarm may ring early, and is gone then.
 */
export const alarmId = (): number => ++ids;

export function alarm(id: number, ms: number, then: () => void): void {
  if (refused || !globalThis.Worker) {
    return;
  }
  try {
    worker ??= new Worker(
      URL.createObjectURL(
        new Blob([
          "postMessage(0);let t=[];onmessage=({data:[i,m]})=>{clearTimeout(t[i]);t[i]=setTimeout(postMessage,m,i)}",
        ]),
      ),
    );
    worker.onmessage = ({ data }: { data: number }) => {
      works = true;
      const act = acts.get(data);
      acts.delete(data);
      act?.();
    };
    acts.set(id, then);
    worker.postMessage([id, ms]);
  } catch {
    refused = true; // the page's own timers remain
  }
}
