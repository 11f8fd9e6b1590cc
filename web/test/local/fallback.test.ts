/* lead() with `local`, while a relay has lost its cluster. */
import assert from "node:assert/strict";
import { test } from "node:test";

import { Hold, platform } from "../../src/local/platform.js";
import type { Term } from "../../src/types.js";
import { LEVEL_DEVICE } from "../../src/wire/wire.js";
import { pass } from "../kit.js";
import { baton, relay, use, useRelay } from "../page.js";

const { locks } = platform();
Object.defineProperty(globalThis, "navigator", { value: { locks } });
useRelay();

test("a tab leads without the cluster, but never beside another holder of the guard", async () => {
  const terms: Term[] = [];
  const running = async () => {
    for (let step = 0; step < 8; step++) {
      await pass(100);
    }
    return terms.filter((term) => term.right()).map(({ epoch }) => epoch);
  };
  use(await relay.connect({}, "ws://one"));
  baton.lead("device", (term) => terms.push(term), { local: true });
  relay.line.say({ cluster: { stale: true, age_ms: 0 } });
  assert.deepEqual(await running(), [-1]);

  const { held } = await locks.query();
  const guard = held!.find(({ name }) => name!.endsWith("/local"))!.name!;
  const other = new Hold(locks, guard, "steal");
  const taken = await locks.query();
  taken.held!.find(({ name }) => name == guard)!.clientId = "an older page";
  assert.deepEqual(await running(), []);
  other.release();
  assert.deepEqual(await running(), [-1]);

  relay.line.say({ cluster: { stale: false, age_ms: 0 } });
  relay.grant(LEVEL_DEVICE, 7);
  assert.deepEqual(await running(), [7]);
});
