/* Encryption without waiting, compared with Web Crypto's. */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { test } from "node:test";

import { Keystreams } from "../../src/crypt/keystreams.js";
import { until } from "./hub.js";

const name = "AES-GCM";
const keyOf = (length: number) =>
  crypto.subtle.generateKey({ name, length }, false, ["encrypt"]);

test("a pad gives the bytes of AES-GCM, for each length", async () => {
  const lengths = [0, 1, 15, 16, 17, 31, 32, 1024, 1025, 16_384, 131_072];
  for (const more of [0, 1, 15, 16, 17, 300]) {
    const key = await keyOf(more % 2 ? 128 : 256);
    const pads = await Keystreams.of(key);
    for (const length of lengths) {
      const [plain, additionalData] = [randomBytes(length), randomBytes(more)];
      const sealed = pads.seal(plain, additionalData)!;
      const how = { name, iv: sealed.slice(0, 12), additionalData };
      const wanted = await crypto.subtle.encrypt(how, key, plain);
      assert.ok(Buffer.from(wanted).equals(sealed.subarray(12)), `${length}`);
    }
  }
});

test("a pad serves once, and a new one replaces it", async () => {
  const pads = await Keystreams.of(await keyOf(256));
  const nonces: string[] = [];
  const seal = (bytes: number) => {
    const sealed = pads.seal(new Uint8Array(bytes), new Uint8Array());
    return sealed && nonces.push(`${sealed.subarray(0, 12)}`);
  };
  assert.ok(!seal(131_073));
  for (const [bytes, n] of [
    [131_072, 2],
    [16_384, 8],
    [1, 32],
  ]) {
    const served = Array.from({ length: 50 }, () => seal(bytes));
    assert.equal(served.filter(Boolean).length, n);
  }
  await until(() => seal(131_072));
  assert.equal(new Set(nonces).size, 43);
});
