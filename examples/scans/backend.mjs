// The queue, the results and their metrics. In your app these are tables of a
// database, and each route is one transaction.
import { json } from "node:stream/consumers";

const OVERDUE_MS = 10_000; // longer than any scan
const waiting = []; // by priority, then by age
const running = new Map(); // slot -> its job
const epochs = new Map(); // slot or "scheduler" -> the newest epoch seen
const errors = {};
export const results = [];
let lastId = 0;

function enqueue(...jobs) {
  waiting.push(...jobs);
  waiting.sort((a, b) => b.priority - a.priority || a.id - b.id);
}

function giveBack(slot) {
  if (running.has(slot)) enqueue(running.get(slot));
  running.delete(slot);
}

const routes = {
  submit: ({ jobs }) =>
    enqueue(...jobs.map((job) => ({ priority: 0, ...job, id: ++lastId }))),
  take({ slot }) {
    giveBack(slot); // the job that the slot's previous holder didn't finish
    const job = waiting.shift();
    if (job) running.set(slot, { ...job, since: Date.now() });
    return job;
  },
  finish({ slot, id, worker, error }) {
    const job = running.get(slot);
    if (job?.id !== id) return; // a repeat, or the job was given back
    running.delete(slot);
    results.push({ ...job, slot, worker, error, ms: Date.now() - job.since });
    if (error) errors[error] = (errors[error] ?? 0) + 1;
  },
  // A dead worker's slot gets no new holder if no worker waits.
  sweep() {
    for (const [slot, { since }] of running) {
      if (Date.now() - since > OVERDUE_MS) giveBack(slot);
    }
    return { depth: waiting.length + running.size };
  },
};

function metrics() {
  const all = results.map(({ ms }) => ms / 1000);
  const recent = all.slice(-1000).sort((a, b) => a - b);
  const at = (share) => recent[Math.ceil(share * recent.length) - 1] ?? NaN;
  return [
    `# TYPE scans_waiting gauge\nscans_waiting ${waiting.length}`,
    `# TYPE scans_running gauge\nscans_running ${running.size}`,
    "# TYPE scan_seconds summary",
    ...[0.5, 0.95, 0.99].map((q) => `scan_seconds{quantile="${q}"} ${at(q)}`),
    `scan_seconds_sum ${all.reduce((sum, one) => sum + one, 0)}`,
    `scan_seconds_count ${results.length}\n# TYPE scan_errors_total counter`,
    ...Object.entries(errors).map(
      ([type, n]) => `scan_errors_total{type=${JSON.stringify(type)}} ${n}`,
    ),
  ].join("\n");
}

export default async function answer(request, response) {
  if (request.url === "/api/metrics") {
    response.setHeader("Content-Type", "text/plain; version=0.0.4");
    return response.end(`${metrics()}\n`);
  }
  try {
    const body = await json(request);
    // The fence: a former holder that doesn't know it yet changes nothing.
    if (body.epoch < epochs.get(body.slot)) throw new Error("stale epoch");
    epochs.set(body.slot, body.epoch);
    const route = routes[request.url.slice("/api/".length)];
    response.end(JSON.stringify(route(body) ?? null));
  } catch (error) {
    response.writeHead(400).end(error.message);
  }
}
