/* The option `failover`, and the long rights that it brings. */
import assert from "node:assert/strict";
import { test } from "node:test";

import type { Tab } from "../../src/tab/tab.js";
import type { Term } from "../../src/types.js";
import { pass, settle } from "../kit.js";
import { baton, open, relay, useRelay } from "../page.js";

useRelay();

test("an older relay's answer causes one warning", async (t) => {
  const warn = t.mock.method(console, "warn", () => undefined);
  await open({ failover: 60_000 });
  relay.line.end(1006, "");
  await pass(1000);
  assert.equal(relay.line.last("hello")!.tabs[0].failover_ms, 60_000);
  assert.equal(warn.mock.callCount(), 1);
  assert.match(`${warn.mock.calls[0].arguments[0]}`, /needs a newer relay/);
});

test("a value outside its range is refused", async () => {
  for (const failover of [60, 120_001, NaN, "1m" as never]) {
    await assert.rejects(relay.connect({ failover }), { status: "INVALID" });
  }
});

test("a grant that crosses an open doesn't count from that open", async () => {
  await open();
  const terms: Term[] = [];
  baton.lead("user", (term) => void terms.push(term));
  relay.ping(0, 27_000);
  await settle();
  await pass(20_000, 1000);
  relay.on = () => true;
  (baton as unknown as Tab).wakeNow();
  await settle();
  const { tab, session } = relay.line.last("open")!;
  relay.line.say({ state: { tab, session } });
  relay.grant(2, 7, 50_000);
  await settle();
  assert.equal(terms.length, 1);
  assert.ok(terms[0].right() <= 30_000, `${terms[0].right()} ms`);
});
