/* The judgement of a slow way to the relay. */
import assert from "node:assert/strict";
import { test, type TestContext } from "node:test";

import { Path } from "../../src/host/path.js";
import type { RelayFrame } from "../../src/wire/wire.js";

/** Pings come at these times, and each echo takes `upMs`. True: the device looks for a faster relay. */
function moves(t: TestContext, times: number[], upMs: number): boolean {
  const path = new Path(2);
  let now = 0;
  t.mock.method(performance, "now", () => now);
  return times.some((at) => {
    now = at;
    const echoes = times.filter((sent) => sent + upMs <= at).length;
    const trouble = path.judge({ ping: { echoes } } as RelayFrame, 0);
    path.sent({ echo: { tabs: [1] } });
    return trouble == "slow";
  });
}

/* A relay adds a ping when an echo arrives for a right that is nearly over. */
const PAIRS = Array.from({ length: 10 }, (_, n) => [
  1600 * n,
  1600 * n + 1500,
]).flat();

test("extra pings don't hide that the regular ones are late", (t) =>
  assert.ok(moves(t, PAIRS, 1600)));

test("extra pings on a working link move nothing", (t) =>
  assert.ok(!moves(t, PAIRS, 300)));
