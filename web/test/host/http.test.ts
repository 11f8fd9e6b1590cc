/* An HTTP link behind a balancer that chooses the relay by the link's name. */
import assert from "node:assert/strict";
import { test, type TestContext } from "node:test";

import { HttpSocket } from "../../src/host/http.js";

/** The balancer first gives these statuses. Returns the outcome, and the names tried. */
async function open(t: TestContext, statuses: number[]) {
  const names = new Set<string | null>();
  t.mock.method(globalThis, "fetch", async (url: string) => {
    names.add(new URL(url).searchParams.get("link"));
    return new Response(Uint8Array.of(0, 0, 0, 48, ...Buffer.alloc(48, "a")), {
      status: statuses.shift() ?? 200,
      headers: { "content-type": "application/x-baton" },
    });
  });
  const link = new HttpSocket("ws://one/ws");
  const outcome = await new Promise((resolve) => {
    link.onclose = ({ reason }) => resolve(reason);
    link.onopen = () => {
      link.close();
      resolve("open");
    };
  });
  return [outcome, names.size];
}

test("a link takes another name at once if its relay is gone or stops", async (t) =>
  assert.deepEqual(await open(t, [503, 502, 409]), ["open", 4]));

test("a link gives up soon if all relays are gone", async (t) =>
  assert.deepEqual(await open(t, Array(40).fill(503)), [
    "Error: HTTP gives 503",
    5,
  ]));

test("a link doesn't repeat an open that is refused", async (t) =>
  assert.deepEqual(await open(t, [403]), ["Error: HTTP gives 403", 1]));
