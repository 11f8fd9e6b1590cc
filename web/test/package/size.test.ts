import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";

/* A page loads one of these files, and nothing later.
 * The one import() is in host/released.ts, for pages of earlier releases. */
for (const [name, imports] of [
  ["client.js", 1],
  ["whole.js", 0],
] as const) {
  const file = readFileSync(`build/web/${name}`, "utf8");

  test(`${name} has the code of all calls`, () => {
    assert.equal(file.match(/\bimport\b ?[({*"]/g)?.length ?? 0, imports);
  });
}
