/* The file of @baton/client/local. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";

const NETWORK =
  /WebSocket|WebTransport|EventSource|XMLHttpRequest|RTCPeer|SharedWorker|sendBeacon|\bfetch\b|\bimport\b ?[({*]|TabFrame/;

const file = readFileSync("build/web/local-client.js", "utf8");

test("it has no network code", () => {
  assert.equal(NETWORK.exec(file)?.[0], undefined);
  assert.ok(NETWORK.test(readFileSync("build/web/client.js", "utf8")));
});
