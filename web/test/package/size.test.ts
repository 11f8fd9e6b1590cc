import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { gzipSync } from "node:zlib";

/* A page loads one of these files, and nothing later. */
const BYTES_MAX = 76 * 1024;

/* The one import() is in host/released.ts, for pages of earlier releases. */
for (const [name, imports] of [
  ["client.js", 1],
  ["whole.js", 0],
] as const) {
  const file = readFileSync(`build/web/${name}`, "utf8");

  test(`${name} is small`, (t) => {
    const { length } = gzipSync(file, { level: 9 });
    t.diagnostic(`${name}: ${file.length} bytes, ${length} gzipped`);
    assert.ok(length <= BYTES_MAX, `${length} bytes gzipped`);
  });

  test(`${name} has the code of all calls`, () => {
    assert.equal(file.match(/\bimport\b ?[({*"]/g)?.length ?? 0, imports);
  });
}
