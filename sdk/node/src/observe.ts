import { now, sleep } from "./clock.js";
import type { Route } from "./route.js";
import type { Leader } from "./types.js";
import type { Fields } from "./wire.js";

/** A longer wait would save requests, but hide a silent relay for longer. */
const WAIT_MS = 5000;
/** A relay that has no place for a waiting request is asked this often. */
const POLL_MS = 1000;

/** Yields the scope's leader now, and whenever holder, epoch or value differ. */
export async function* observe<Value>(
  route: Route,
  scope: Fields,
): AsyncGenerator<Leader<Value>, void> {
  for (let last: string | undefined, waits = false; ;) {
    const wait: Fields = waits ? { seen: last, waitMs: WAIT_MS } : {};
    const attempt = { waitMs: waits ? WAIT_MS : 0, expects: '"seen"' };
    const fields = { ...scope, ...wait, value: true };
    const sent = now();
    let answer: Leader<Value> & { seen: string };
    try {
      answer = await route.post("/v1/leader", fields, attempt);
    } catch (error) {
      waits = false;
      await route.retry(error);
      continue;
    }
    const { seen, ...leader } = answer;
    if (seen != last) {
      last = seen;
      yield leader;
    } else if (waits) {
      await sleep(Math.max(sent + POLL_MS - now(), 0), route.signal);
    }
    waits = true;
  }
}
