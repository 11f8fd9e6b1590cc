// Accepts scans, and serves the queue's metrics.
import { json } from "node:stream/consumers";

import { openDatabase } from "./database.mjs";

export const database = openDatabase();

const SHARES = [0.5, 0.95, 0.99];
const SUBMIT = `INSERT INTO scans (input, priority)
  SELECT job - 'priority', coalesce((job->>'priority')::integer, 0)
  FROM jsonb_array_elements($1) AS job`;
const STATUSES = `SELECT status, count(id)
  FROM unnest('{waiting,running,done,failed}'::text[]) AS status
  LEFT JOIN scans USING (status) GROUP BY status`;
const TIMES = `SELECT count(took), coalesce(sum(took), 0) AS sum,
    percentile_disc($1::float8[]) WITHIN GROUP (ORDER BY took)
      FILTER (WHERE ended > now() - interval '10 minutes') AS recent
  FROM attempts, date_part('epoch', ended - began) AS took`;
const ERRORS = `SELECT to_json(error)::text AS type, count(*) FROM attempts
  WHERE error IS NOT NULL GROUP BY error`;

async function* metrics() {
  for (const { status, count } of await database.rows(STATUSES)) {
    yield `# TYPE scans_${status} gauge\nscans_${status} ${count}`;
  }
  const [{ count, sum, recent }] = await database.rows(TIMES, SHARES);
  yield "# TYPE scan_seconds summary";
  for (const [at, share] of SHARES.entries()) {
    yield `scan_seconds{quantile="${share}"} ${recent?.[at] ?? NaN}`;
  }
  yield `scan_seconds_sum ${sum}\nscan_seconds_count ${count}`;
  yield "# TYPE scan_errors_total counter";
  for (const { type, count } of await database.rows(ERRORS)) {
    yield `scan_errors_total{type=${type}} ${count}`;
  }
}

export default async function answer(request, response) {
  if (request.url === "/api/metrics") {
    response.setHeader("Content-Type", "text/plain; version=0.0.4");
    for await (const lines of metrics()) response.write(`${lines}\n`);
    return response.end();
  }
  if (request.url !== "/api/submit") return response.writeHead(404).end();
  try {
    const jobs = (await json(request))?.jobs ?? null;
    await database.rows(SUBMIT, JSON.stringify(jobs));
    response.writeHead(204).end();
  } catch (error) {
    // PostgreSQL's codes for bad data begin with 22.
    const isBad = error instanceof SyntaxError || /^22/.test(error.code);
    response.writeHead(isBad ? 400 : 503).end(error.message);
  }
}
