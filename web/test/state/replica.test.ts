import assert from "node:assert/strict";
import { test } from "node:test";

import { Replica } from "../../src/state/replica.js";
import { idAfter, markConfirmed, type Write } from "../../src/state/write.js";

const updateOf = (page: number, id: number, order: number) =>
  ({ page, id, order, key: "k", kind: "update", state: "unsent" }) as Write;

test("an update stays passed when another value replaces its page's later one", () => {
  const [own, other] = [2 ** 40, 2 ** 50];
  const replica = new Replica("alice");
  const earlier = updateOf(own, idAfter(own), 1);
  const foreign = updateOf(other, idAfter(other), 2);
  const later = updateOf(own, idAfter(earlier.id), 3);
  [earlier, foreign, later].forEach((write) => replica.insert(write));
  assert.ok(!replica.isPassedByItsPage(earlier, "pc"));

  markConfirmed(later, 0);
  assert.deepEqual(replica.finish(own), [later]);
  assert.ok(replica.isPassedByItsPage(earlier, "pc"));
  assert.ok(!replica.isPassedByItsPage(foreign, "pc"));
});
