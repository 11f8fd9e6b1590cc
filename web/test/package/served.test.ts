/* The files that relays serve. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";

import { NETWORK } from "./network.js";

const read = (name: string) => readFileSync(`build/web/${name}`, "utf8");

/* A page loads one of these files, and nothing later.
 * The one import() is in host/released.ts, for pages of earlier releases. */
for (const [name, imports] of [
  ["client.js", 1],
  ["whole.js", 0],
] as const) {
  test(`${name} has the code of all calls`, () => {
    const found = read(name).match(/\bimport\b ?[({*"]/g);
    assert.equal(found?.length ?? 0, imports);
  });
}

test("local-client.js has no network code", () => {
  assert.equal(NETWORK.exec(read("local-client.js"))?.[0], undefined);
  assert.ok(NETWORK.test(read("client.js")));
});
