/* The option deviceKey. tests/cluster/relay_proof_test.py tests the relay. */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { test } from "node:test";

import { toUtf8 } from "../../src/bytes.js";
import { keyPairOf } from "../../src/trust/keys.js";
import type { DeviceKey } from "../../src/types.js";
import { pass, tokenOf, until } from "../kit.js";
import { baton, open, relay, useRelay } from "../page.js";

useRelay();

const ECDSA = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" };
const hash = (text: string) =>
  createHash("sha256").update(text).digest("base64url");

let given: DeviceKey[] = [];
const token = (key: DeviceKey) => {
  given.push(key);
  return tokenOf("alice", { cnf: { jkt: key.jkt } });
};

const proofs = () =>
  relay.line.got.flatMap(({ proof }) => proof ?? []) as Record<
    "key" | "signature",
    Uint8Array<ArrayBuffer>
  >[];

/** Challenges the tab, and checks its answer. */
async function proves(nonce: string, sent: string): Promise<void> {
  const [scheme, token] = sent.split(" ");
  const before = proofs().length;
  assert.equal(scheme, "DPoP");
  relay.line.say({ challenge: { nonce } });
  await until(() => proofs()[before]);
  const { key, signature } = proofs()[before];
  const shown = await crypto.subtle.importKey("raw", key, ECDSA, true, [
    "verify",
  ]);
  const text = toUtf8(`baton-proof\n${hash(token)}\n${nonce}`) as BufferSource;
  assert.ok(await crypto.subtle.verify(ECDSA, shown, signature, text));
  const { x, y } = await crypto.subtle.exportKey("jwk", shown);
  const jwk = `{"crv":"P-256","kty":"EC","x":"${x}","y":"${y}"}`;
  assert.equal(given.at(-1)!.jkt, hash(jwk));
}

test("each token gets one proof, by a key that can't be exported", async () => {
  relay.token_ms = 100_000;
  await open({ deviceKey: true, token });
  await proves("first", relay.line.last("hello")!.token);
  await pass(81_000, 500);
  await proves("second", relay.line.last("token")!.token);
  assert.equal(proofs().length, 2);
  const { privateKey } = given[0].keyPair;
  await assert.rejects(crypto.subtle.exportKey("jwk", privateKey));
});

test("without storage, a device keeps its key until a sign-out", async () => {
  const jktOf = async (device: string) => {
    await baton?.close();
    await open({ deviceKey: true, token, device });
    return given.at(-1)!.jkt;
  };
  const other = await jktOf("other");
  const first = await jktOf("phone");
  assert.notEqual(first, other);
  assert.equal(await jktOf("phone"), first);
  const out = baton.signOut();
  await pass(1_000);
  await out;
  assert.notEqual(await jktOf("phone"), first);
});

test("slow storage doesn't give the device another key", async (t) => {
  Object.assign(globalThis, { indexedDB: { open: () => ({}) } });
  t.after(() => Reflect.deleteProperty(globalThis, "indexedDB"));
  const refused = assert.rejects(keyPairOf("phone"), { status: "UNAVAILABLE" });
  await pass(11_000);
  await refused;
});

test("an app can give its own pair", async () => {
  const pairOf = (namedCurve: string) =>
    crypto.subtle.generateKey({ name: "ECDSA", namedCurve }, false, ["sign"]);
  const deviceKey = await pairOf("P-256");
  given = [];
  await open({ deviceKey, token });
  assert.equal(given[0].keyPair, deviceKey);
  await proves("nonce", relay.line.last("hello")!.token);
  await assert.rejects(relay.connect({ deviceKey: await pairOf("P-384") }), {
    status: "INVALID",
  });
});

test("an older relay is named as the reason", async () => {
  relay.on = (line) => {
    const reason =
      "the token is malformed, or of a kind that isn't accepted here: expected a header of JSON in base64url";
    setImmediate(() => line.end(4101, reason));
    return true;
  };
  const refused = assert.rejects(relay.connect({ deviceKey: true, token }), {
    message: "this relay is too old for deviceKey: upgrade baton-relay",
  });
  await until(() => relay.lines.length);
  await pass(4_000);
  await refused;
});
